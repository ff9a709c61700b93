#include "fs/fuse/ops/exclusive.h"

#include "base/level.h"
#include "fs/store/read/quota_query.h"

bool exclusive_refuses(struct frontend *f, uint64_t ino)
{
    struct store_reader *reader = worker_self()->look.store;
    bool is_excluded = false;
    if (store_level(f->config.store) < LEVEL_EIGHTH || store_read_begin(reader) < 0)
        return false;
    int rc = store_quota_excludes(reader, ino, f->config.node_id, &is_excluded);
    store_read_end(reader);
    return rc == 0 && is_excluded;
}
