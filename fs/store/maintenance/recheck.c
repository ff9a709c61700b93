#include "fs/store/maintenance/recheck.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "fs/store/environment.h"
#include "fs/store/reader.h"

struct recheck {
    struct store *store;
    const _Atomic bool *is_cancelled;
};

/* An import waits for all read transactions before it replaces the store. */
static bool must_stop(const void *context)
{
    const struct recheck *r = context;
    return atomic_load(r->is_cancelled) || atomic_load(&r->store->importing);
}

/* Fills both halves of @metas with the meta page of @reader's transaction. LMDB overwrites that
 * page during the second commit after it, so the copy is valid only if there was no commit. */
static int copy_meta(const struct store_reader *reader, int fd, uint8_t *metas)
{
    size_t size = reader->s->page_size, transaction = mdb_txn_id(reader->txn);
    MDB_envinfo info;
    if (pread(fd, metas, size, (off_t)(transaction % 2 * size)) != (ssize_t)size)
        return -EIO;
    memcpy(metas + size, metas, size);
    int rc = store_errno(mdb_env_info(reader->s->env, &info));
    return rc == 0 && info.me_last_txnid != transaction ? -EAGAIN : rc;
}

static int check_snapshot(const struct recheck *r, const struct store_reader *reader,
                          struct pages_found *found)
{
    struct pages_stop stop = {must_stop, r};
    struct meta meta;
    int fd = -1;
    uint8_t *metas = malloc(2 * (size_t)r->store->page_size);
    int rc = metas ? store_errno(mdb_env_get_fd(r->store->env, &fd)) : -ENOMEM;
    if (rc == 0)
        rc = copy_meta(reader, fd, metas);
    if (rc == 0)
        rc = environment_check_pages_until(r->store, fd, metas, &stop, found);
    free(metas);
    if (rc < 0)
        return rc;
    rc = store_meta_read(r->store, reader->txn, &meta);
    if (rc == 0)
        rc = environment_check_keys(&meta, found);
    if (rc == -EBADMSG)
        snprintf(found->problem, sizeof found->problem, "records are missing or unexpected");
    return rc;
}

int store_recheck(struct store *s, const _Atomic bool *is_cancelled, struct pages_found *found)
{
    const struct recheck r = {s, is_cancelled};
    int rc = -EAGAIN;
    while (rc == -EAGAIN) {
        struct store_reader *reader;
        if (must_stop(&r) || store_look(s, &reader) < 0)
            return -ECANCELED;
        rc = check_snapshot(&r, reader, found);
        store_look_end(reader);
    }
    return rc;
}
