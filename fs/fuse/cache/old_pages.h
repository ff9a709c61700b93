/* fs/fuse/cache/old_pages.h: whether the kernel's cached pages of one file may lack a change.
 *
 * The daemon sees each READ that fills a page, but no eviction, so the state errs towards having
 * pages. A page that is filled during a drop is current, and counts as filled after it.
 *
 * Pure. All zeros is a file without pages. Other modules may read the fields. */
#ifndef FS_FUSE_CACHE_OLD_PAGES_H
#define FS_FUSE_CACHE_OLD_PAGES_H

#include "fs/attr.h"

/* Only a drop lowers the age. */
enum page_age {
    AGE_NO_PAGES,
    AGE_AS_REPORTED, /* every page is at least as new as `size` and `mtime_ns` */
    AGE_WRITTEN,     /* this host has also made direct writes, each of which drops its range */
    AGE_STALE,       /* the data has changed, possibly without a new size or mtime */
};

struct old_pages {
    uint64_t size, mtime_ns;
    uint64_t mapped_size;                /* filled through O_RDWR descriptors */
    uint64_t own_mtime_ns, own_ctime_ns; /* after this host's last change; 0: the kernel has them */
    uint64_t own_slot;                   /* the changes up to it may precede that one */
    uint32_t undropped;                  /* direct writes whose range is still to be dropped */
    enum page_age age;
    bool is_dropping;
};

/* Some page, other than those of a running drop, may be older than @attr. */
bool old_pages_lack(const struct old_pages *p, const struct fs_attr *attr);
/* Includes the pages of a running drop. */
bool old_pages_exist(const struct old_pages *p);
/* Only changes of this host have led to @attr, and the pages have them all. */
bool old_pages_have_own_changes(const struct old_pages *p, const struct fs_attr *attr,
                                uint64_t announced_slot);

void old_pages_on_fill(struct old_pages *p);
void old_pages_on_fault(struct old_pages *p, uint64_t size);
void old_pages_on_unmapped(struct old_pages *p);
void old_pages_on_evicted(struct old_pages *p);
void old_pages_on_change(struct old_pages *p);
/* The pages were dropped for @attr, or needed no drop. */
void old_pages_on_current(struct old_pages *p, const struct fs_attr *attr);
/* The kernel has probably accepted a reply with @attr. */
void old_pages_on_accepted(struct old_pages *p, const struct fs_attr *attr);
void old_pages_on_own_change(struct old_pages *p, const struct fs_attr *attr, uint64_t slot);

/* From a direct write until the drop of its range. */
void old_pages_begin_write(struct old_pages *p);
void old_pages_end_write(struct old_pages *p, bool is_dropped);
void old_pages_begin_drop(struct old_pages *p);
void old_pages_end_drop(struct old_pages *p);

#endif
