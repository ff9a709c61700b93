/* fs/fuse/cache/pages_internal.h: the state behind fs/fuse/cache/pages.h.
 *
 * All functions here need the table's lock. */
#ifndef FS_FUSE_CACHE_PAGES_INTERNAL_H
#define FS_FUSE_CACHE_PAGES_INTERNAL_H

#include <uthash.h>

#include "base/scoped_lock.h"
#include "fs/fuse/cache/kernel_size.h"
#include "fs/fuse/cache/old_pages.h"
#include "fs/fuse/cache/pages.h"
#include "fs/writebehind/write_buffer.h"

enum { CHANGED_FILES = 4096 };

/* What has dropped a file's pages since the last installation. */
enum last_drop {
    DROP_NONE,
    DROP_BY_SWEEP, /* and the file has not changed since */
    DROP_BY_DROPPER,
};

/* A file that is open or has cached pages. */
struct file {
    UT_hash_handle hh;
    uint64_t ino;
    struct old_pages pages;
    struct kernel_size size;

    /* Drops. */
    uint64_t due_ns;        /* of the queued one; 0: none */
    uint64_t dropped_slot;  /* a drop or a reply has conveyed the changes up to it */
    uint64_t unseen_change; /* the next lock must show it; 0: none */
    enum last_drop last_drop;
    bool is_polled;   /* a call of pages_poll() will follow */
    bool is_refilled; /* a READ may have filled pages since the last cached write */
    uint8_t raises;   /* between pages_begin_raise() and pages_end_raise() */

    /* The last stale reply, and the time by which the kernel has applied it. */
    uint64_t stale_size, stale_until_ns;
    uint64_t void_until_ns; /* the last invalidation may have voided replies to earlier requests */

    /* The last reply that no notification preceded. */
    uint32_t mode, uid, gid, nlink;
    bool needs_reply; /* the kernel may lack new permissions or a smaller size */

    /* Descriptors. */
    uint32_t readers, mappers; /* readable, and of these O_RDWR */
    uint32_t writers;          /* O_WRONLY */
    uint16_t mapper;           /* the service that opened all O_RDWR ones, or 0 */
    bool is_inherited;         /* others from before a takeover may be open */
    bool is_cached;            /* reads depend on the kernel's size */
    pid_t reader;              /* the last thread that read */
    uint64_t reader_ns, other_reader_ns;
};

struct page_table {
    pthread_mutex_t lock;
    struct file *files;
    size_t polled_count;
    struct inode_refs *refs; /* NULL unless a takeover is complete */
    bool is_takeover;
    _Atomic uint64_t epoch;
    uint64_t announced_slot;
    uint64_t changes;  /* the last unseen_change of any file */
    uint64_t changing; /* changing_bit() of the files that may have an unannounced change */
    uint32_t sweeps, settled_sweeps;
    struct pages_truncations *shared; /* NULL: there will be no next daemon */
    /* The files that have changed since their last assume_size(), by inode number. A collision
     * replaces the older one. */
    uint64_t changed[CHANGED_FILES];
};

/* NULL: @ino has no entry. */
struct file *pages_find_entry(const struct page_table *t, uint64_t ino);
/* Also adds a file that the kernel may hold from before a takeover, as open and cached. */
struct file *pages_find(struct page_table *t, uint64_t ino);
struct file *pages_find_or_add(struct page_table *t, uint64_t ino);
/* May free @f. */
void pages_remove_if_unused(struct page_table *t, struct file *f);
/* Records kernel_size.excess for the next daemon. */
void pages_share_excess(struct page_table *t, uint64_t ino, uint64_t excess);

static inline uint64_t changing_bit(uint64_t ino)
{
    return UINT64_C(1) << (ino % 64);
}

static inline bool is_open(const struct file *f)
{
    return f->readers > 0 || f->is_inherited;
}

static inline bool may_be_mapped(const struct file *f)
{
    return f->mappers > 0 || f->is_inherited;
}

static inline bool has_pages(const struct file *f)
{
    return f->pages.age != AGE_NO_PAGES;
}

static inline bool is_sweeping(const struct page_table *t)
{
    return t->settled_sweeps != t->sweeps;
}

static inline bool has_new_permissions(const struct file *f, const struct fs_attr *attr)
{
    return attr->mode != f->mode || attr->uid != f->uid || attr->gid != f->gid;
}

/* The file is mapped, and every change up to @attr is in its pages. An inherited file is excluded,
 * because the commands of the previous daemon have no outcome here. */
static inline bool has_current_mapping(const struct page_table *t, const struct file *f,
                                       const struct fs_attr *attr)
{
    return f->pages.mapped_size >= PAGES_MAPPED_MIN && !f->is_inherited &&
           old_pages_have_own_changes(&f->pages, attr, t->announced_slot);
}

static inline void set_polled(struct page_table *t, struct file *f, bool is_polled)
{
    t->polled_count = t->polled_count - f->is_polled + is_polled;
    f->is_polled = is_polled;
}

static inline void record_data(struct file *f, const struct fs_attr *attr, uint64_t epoch)
{
    kernel_size_on_current(&f->size, attr, epoch);
    old_pages_on_current(&f->pages, attr);
}

static inline void record_permissions(struct file *f, const struct fs_attr *attr)
{
    f->mode = attr->mode;
    f->uid = attr->uid;
    f->gid = attr->gid;
    f->nlink = attr->nlink;
}

static inline void record_drop(struct file *f, const struct fs_attr *attr)
{
    if (!write_buffer_is_slot(attr->slot) && attr->slot > f->dropped_slot)
        f->dropped_slot = attr->slot;
}

static inline void record_reader(struct file *f, pid_t thread, uint64_t now_ns)
{
    if (thread != f->reader)
        f->other_reader_ns = f->reader_ns;
    f->reader = thread;
    f->reader_ns = now_ns;
}

#endif
