/* fs/fuse/cache/listings.c: tracks the age of the directory listings in the kernel. */
#include "fs/fuse/cache/kcache_internal.h"

/* The grants of a kept listing must last long enough for a program to stat each entry. */
enum kcache_listing kcache_on_opendir(struct kcache *c, uint64_t dir, uint64_t slot,
                                      uint64_t now_ns)
{
    LOCK_UNTIL_RETURN(c);
    if (is_busy(c, dir, now_ns) || is_changing(c, dir, now_ns))
        return LISTING_UNCACHED;
    const struct cached_inode *inode = kcache_find_inode(c, dir);
    bool keeps = inode && inode->pages_slot == slot &&
                 is_within(inode->listed_ns, KCACHE_TIMEOUT_NS / 2, now_ns);
    return keeps ? LISTING_KEPT : LISTING_RENEWED;
}

void kcache_on_pages_dropped(struct kcache *c, uint64_t ino, uint64_t slot)
{
    LOCK_UNTIL_RETURN(c);
    struct cached_inode *inode = kcache_find_inode(c, ino);
    if (inode)
        inode->pages_slot = slot;
}

bool kcache_tracks_listing(struct kcache *c, uint64_t dir)
{
    LOCK_UNTIL_RETURN(c);
    const struct cached_inode *inode = kcache_find_inode(c, dir);
    return inode && inode->pages_slot != 0;
}

void kcache_on_listed(struct kcache *c, uint64_t dir, uint64_t now_ns)
{
    LOCK_UNTIL_RETURN(c);
    struct cached_inode *inode = kcache_find_inode(c, dir);
    if (inode)
        inode->listed_ns = now_ns;
}

bool listings_invalidate(struct kcache *c, uint64_t dir)
{
    struct cached_inode *inode = kcache_find_inode(c, dir);
    bool was_tracked = inode && inode->pages_slot != 0;
    if (inode)
        inode->pages_slot = 0;
    return was_tracked;
}
