#include "fs/fuse/ops/cached_write.h"

#include <unistd.h>

#include "fs/fuse/sqlite/main_file.h"

static bool has_whole_page(struct frontend *f, struct look *look, uint64_t ino, uint64_t end)
{
    struct fs_attr attr;
    if (look_begin(look) < 0)
        return false;
    bool has = store_getattr(look->both, ino, &attr) == 0 &&
               ((end <= attr.size && !doubts_find(f->caches.doubts, ino, nullptr)) ||
                sqlite_is_main_file(look->both, &attr));
    look_end(look);
    return has;
}

/* The kernel can keep the last page of a cached write locked until the reply, if it is partly
 * written or the cached size ends within it. The size of a database is a multiple of a page. */
bool write_locks_no_page(const struct call *c, struct look *look)
{
    if (c->u.change.pages != CHANGE_WRITES_CACHED || !c->frontend->kernel.unlocks_written)
        return false;
    uint64_t page_size = (uint64_t)sysconf(_SC_PAGESIZE);
    uint64_t end = c->u.change.offset + c->u.change.size;
    if (end % page_size != 0 || c->u.change.size < page_size)
        return false;
    return has_whole_page(c->frontend, look, c->u.change.ino, end);
}
