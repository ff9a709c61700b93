/* fs/fuse/tables/overlaps.h: keeps the writeback of a mapping from undoing other changes.
 *
 * A direct write bypasses the page cache. While it is in progress, a mapping can modify a page that
 * still has the bytes from before the write, and the kernel writes that page back whole. This table
 * lists the requests in progress by their byte ranges, and applies these rules to those that
 * overlap (docs/internals/kernel-cache.md):
 *
 * 1. A writeback and another change take effect in the order of their arrival.
 * 2. From the success of a direct change until its pages are dropped, a writeback receives that
 *    change's bytes, except in the pages that were filled after the change.
 * 3. A READ that fills pages is repeated if it was concurrent with a write. It is therefore known
 *    whether a page has the write.
 * 4. A direct READ returns only after the drop, because its caller may then store into the same
 *    bytes, and rule 2 would undo that store. It also waits for the drop of another host's change
 *    (fs/fuse/ops/changed_bytes.h).
 *
 * No request that holds a page waits for a drop. All functions are thread-safe, and none blocks. */
#ifndef FS_FUSE_TABLES_OVERLAPS_H
#define FS_FUSE_TABLES_OVERLAPS_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>

#include "base/limits.h"

enum overlap_kind {
    OVERLAP_NONE,
    OVERLAP_DIRECT_WRITE,
    OVERLAP_ZEROING, /* fallocate; the kernel zeroes the range again after the reply */
    OVERLAP_CACHED_WRITE,
    OVERLAP_WRITEBACK,
    OVERLAP_FILL,
    OVERLAP_DIRECT_READ,
    OVERLAP_FOREIGN, /* another host's change that the pages may lack */
};

enum overlap_state {
    OVERLAP_UNLISTED,
    OVERLAP_WAITING,
    OVERLAP_SUBMITTED,
    OVERLAP_APPLIED,
};

/* Every page size of Linux is a multiple of this. */
enum { OVERLAP_PAGE = 4096, OVERLAP_PAGES_MAX = WRITE_SIZE_MAX / OVERLAP_PAGE + 1 };

/* The pages that cannot lack a direct write, counted from its first one. This is a part of the
 * takeover state. */
struct current_pages {
    _Atomic uint8_t bits[OVERLAP_PAGES_MAX / 8 + 1];
};

struct overlap {
    enum overlap_kind kind;
    uint64_t ino, from, to;
    /* The data of a writeback, which this table changes. For another write, a copy of its data, or
     * NULL if the file has no pages that need it. */
    uint8_t *bytes;
    uint8_t *command;        /* of a writeback that was masked: the memory that has `bytes` */
    atomic_bool is_compared; /* a writeback that does not need the bases of its pages any more */
    bool is_inherited;       /* the previous daemon has submitted it, so nothing may precede it */

    /* Set by the table. */
    enum overlap_state state;
    uint64_t serial; /* of its success */
    bool is_merged;  /* a writeback that has received the bytes of another change */
    bool is_dropped;
    struct current_pages *current, own_current;
    struct overlap *prev, *next;
    struct overlap *next_ready;
};

enum { OVERLAP_BUCKETS = 61 };

struct overlaps {
    pthread_mutex_t lock;
    struct overlap *buckets[OVERLAP_BUCKETS]; /* by inode number, in the order of arrival */
    _Atomic uint32_t counts[OVERLAP_BUCKETS]; /* while one is 0, reads do not take the lock */
    _Atomic uint64_t serial;
    atomic_bool is_resuming;
    atomic_bool holds_writebacks; /* set it before the first request; inherited ones are exempt */
};

/* @resumes: the kernel is about to resend requests, in any order. Only the changes that the
 * previous daemon has submitted, other than writebacks, may begin before overlaps_on_resumed(). */
void overlaps_init(struct overlaps *t, bool resumes);
void overlaps_deinit(struct overlaps *t);

/* Returns true if @o may continue immediately. Otherwise a later call will return it. A read that
 * may continue is not listed any more. */
bool overlaps_add(struct overlaps *t, struct overlap *o);
/* Lists an OVERLAP_FOREIGN, which waits for nothing. */
void overlaps_add_foreign(struct overlaps *t, struct overlap *o);
/* Sets the copy of a listed write, before it is submitted. */
void overlaps_set_bytes(struct overlaps *t, struct overlap *o, uint8_t *bytes);
/* These return the entries that may now continue, linked by `next_ready`. */
struct overlap *overlaps_on_resumed(struct overlaps *t);
struct overlap *overlaps_release_writebacks(struct overlaps *t);
/* The change @o has taken effect at @offset. @kept is the memory for its pages, which the previous
 * daemon may have filled; or NULL. */
struct overlap *overlaps_on_applied(struct overlaps *t, struct overlap *o, uint64_t offset,
                                    struct current_pages *kept);
struct overlap *overlaps_remove(struct overlaps *t, struct overlap *o);
/* The kernel has no page from before the change @o any more. False: a writeback in progress may
 * have received its bytes, and would need them again if it were resent. Repeat the call then. */
bool overlaps_on_dropped(struct overlaps *t, struct overlap *o);
/* A listed writeback of @ino lacks `is_compared`. */
bool overlaps_have_uncompared(struct overlaps *t, uint64_t ino);

/* A request for @ino may be listed. */
static inline bool overlaps_may_have(const struct overlaps *t, uint64_t ino)
{
    return t->counts[ino % OVERLAP_BUCKETS] > 0;
}

/* Get this number before the data of a fill is read. */
uint64_t overlaps_serial(const struct overlaps *t);
/* The data of @fill, which is not listed, is about to be sent. False: do not send it. Add @fill,
 * and then read the data again. */
bool overlaps_admit_fill(struct overlaps *t, const struct overlap *fill, uint64_t serial);
/* The direct read @read, which is not listed, would have to wait if it were added. */
bool overlaps_delay_read(struct overlaps *t, const struct overlap *read);

#endif
