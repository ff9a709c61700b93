#include "cli/common/snapshot_pair.h"

#include <errno.h>
#include <string.h>

#include "base/text/advice.h"
#include "base/text/complain.h"
#include "fs/tree_snapshot.h"

static bool pack_snapshot(struct buffer *params, const char *key, const char *name)
{
    if (name && !tree_snapshot_is_name(name, strlen(name))) {
        complain("'%s' is not a snapshot name; see %s", name, COMMAND("snapshot list"));
        return false;
    }
    pack_key_text(params, key, name);
    return true;
}

int snapshot_pair_pack(struct buffer *params, const char *old, const char *new)
{
    pack_map(params, 2);
    return pack_snapshot(params, "old", old) && pack_snapshot(params, "new", new) ? 0 : -EINVAL;
}
