#include "cli/backup/verify.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "backup/read/scratch.h"
#include "cli/offline/restore.h"

static int unpack(struct chain *chain, const char *parent, chain_progress *progress,
                  struct verification *out)
{
    struct scratch scratch;
    struct store *store;
    int rc = scratch_create(&scratch, parent);
    if (rc)
        return rc;
    rc = store_open(scratch.path, &store, out->error, sizeof out->error);
    if (rc == 0) {
        rc = restore_unpack(chain, store, progress, out->error, sizeof out->error);
        store_close(store);
    }
    scratch_release(&scratch);
    return rc;
}

int verify_chain(const char *const *names, size_t count, const char *scratch_parent,
                 chain_progress *progress, struct verification *out)
{
    const char *parent = scratch_parent ? scratch_parent : scratch_default_parent();
    struct chain *chain = &out->chain;
    int rc = 0;
    *out = (struct verification){.culprit = 0};
    for (size_t i = 0; rc == 0 && i < count; i++)
        rc = chain_add(chain, names[i], out->error, sizeof out->error);
    if (rc == 0)
        rc = unpack(chain, parent, progress, out);
    if (rc && !out->error[0])
        snprintf(out->error, sizeof out->error,
                 "cannot unpack it in %.512s: %s; %s with room for a copy of the files", parent,
                 strerror(-rc),
                 scratch_parent ? "the check needs a directory" : "set TMPDIR to a directory");
    while (out->culprit + 1 < count && names[out->culprit] != chain->current)
        out->culprit++;
    return rc;
}
