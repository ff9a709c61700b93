#include "fs/fuse/locks/exclusive.h"

#include "fs/store/read/quota_query.h"

bool exclusive_excludes(const struct frontend *f, struct store_reader *reader, uint64_t ino)
{
    bool is_excluded = false;
    return store_quota_excludes(reader, ino, f->config.node_id, &is_excluded) == 0 && is_excluded;
}

bool exclusive_refuses(struct frontend *f, uint64_t ino)
{
    struct store_reader *reader = worker_self()->look.store;
    if (store_read_begin(reader) < 0)
        return false;
    bool is_excluded = exclusive_excludes(f, reader, ino);
    store_read_end(reader);
    return is_excluded;
}
