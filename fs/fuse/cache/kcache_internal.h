/* fs/fuse/cache/kcache_internal.h: the state shared by the files that implement kcache.h. The
 * functions declared here require the mutex. */
#ifndef FS_KCACHE_INTERNAL_H
#define FS_KCACHE_INTERNAL_H

#include <stdatomic.h>
#include <sys/stat.h>

#include "base/assert.h"
#include "base/scoped_lock.h"
#include "fs/fuse/cache/dentries.h"
#include "fs/fuse/cache/kcache.h"

#define DENTRY_NS (KCACHE_TIMEOUT_NS + 100 * NS_PER_MS) /* no dentry or block lasts longer */
#define BUSY_NS   (1 * NS_PER_S) /* a changed directory grants nothing for this long */
static_assert(DENTRY_NS < RECORD_NS, "a dentry must expire before its record is reused");

/* The attributes last reported to the kernel for an inode. */
struct report {
    uint64_t slot;       /* of the inode's last change; 0 if there was no report */
    uint64_t since_ns;   /* of the first reply with this slot */
    pid_t thread;        /* that received the last reply */
    uint32_t count;      /* consecutive replies to that thread */
    bool is_invalidated; /* the kernel may discard the first reply after an invalidation */
    bool is_received;    /* the kernel is known to have the attributes */
    bool is_current;     /* only this host's write-behind changes to entries have happened since */
};

struct cached_inode {
    uint64_t ino;
    XXH128_hash_t key; /* of the name by which it was looked up */
    uint64_t recorded_ns;
    bool is_granted;      /* stays set after the timeout, since a reply may be processed late */
    uint32_t open_grants; /* begun and not ended */
    uint32_t invalidations;
    uint32_t misses; /* requests that have needed its name since that was last recorded */
    struct report report;
    uint64_t pages_slot; /* the kernel's pages are no older than this; 0 if unknown */
    uint64_t listed_ns;
};

/* Recent changes in all directories that share a hash bucket. */
struct activity {
    uint64_t busy_until_ns; /* nothing is granted before this time */
    uint64_t changed_ns;    /* when an entry was last added or removed */
    pid_t changed_by;       /* the thread that did so by write-behind; otherwise 0 */
};

/* One reason to withhold a directory's attributes. No block has an effect after `until_ns`. */
struct block {
    struct block *prev, *next;
    enum block_kind {
        BLOCK_COMMAND,      /* ends with a notification after the command in `slot` is applied */
        BLOCK_WRITE_BEHIND, /* ends with the next GETATTR of `thread`, or with a notification */
        BLOCK_CLAIM,        /* ends with a revalidation after the claim in `slot` */
        BLOCK_TIMED,        /* ends only at `until_ns` */
    } kind;
    uint64_t id, dir, slot, until_ns;
    uint64_t ino;          /* the cached target of `name`; 0 if negative or unknown */
    pid_t thread;          /* whose next GETATTR ends the block; 0: none */
    bool is_own, is_alias; /* see struct kcache_change and kcache_invalidate_alias() */
    bool is_stale;         /* the notification must invalidate `name` */
    bool is_listed;        /* BLOCK_CLAIM: the kernel has cached the listing */
    bool is_due, is_sent;  /* the state of the notification */
    uint32_t size;
    char name[];
};

struct kcache {
    pthread_mutex_t lock;
    struct dentries dentries;
    struct cached_inode inodes[CACHE_SETS][CACHE_WAYS];
    struct activity activity[CACHE_BUCKETS];
    uint64_t acl_ns; /* when the kernel last received an ACL */
    struct block *blocks;
    uint32_t block_count;
    uint64_t last_block_id;
    uint64_t all_blocked_until_ns;
    _Atomic bool has_blocks; /* if false, no directory is blocked; read without the mutex */
};

static inline bool is_cached(const struct dentry *d, uint64_t now_ns)
{
    return d && is_within(d->granted_ns, DENTRY_NS, now_ns);
}

/* A special mode changes the result of may_linkat() or xattr_permission() in the kernel. */
static inline bool is_special(uint32_t mode)
{
    bool is_setgid = (mode & S_ISGID) && (mode & S_IXGRP);
    return S_ISDIR(mode) ? mode & S_ISVTX : S_ISREG(mode) && ((mode & S_ISUID) || is_setgid);
}

static inline struct activity *activity_of(struct kcache *c, uint64_t dir)
{
    return &c->activity[hash_ino(dir) % CACHE_BUCKETS];
}

static inline bool is_busy(struct kcache *c, uint64_t dir, uint64_t now_ns)
{
    return now_ns < activity_of(c, dir)->busy_until_ns;
}

static inline bool is_changing(struct kcache *c, uint64_t dir, uint64_t now_ns)
{
    return is_within(activity_of(c, dir)->changed_ns, BUSY_NS, now_ns);
}

static inline void extend(uint64_t *until_ns, uint64_t ns)
{
    if (*until_ns < ns)
        *until_ns = ns;
}

struct cached_inode *kcache_find_inode(struct kcache *c, uint64_t ino);
/* Find or create the record of @ino. Returns NULL if the table is full. */
struct cached_inode *kcache_put_inode(struct kcache *c, uint64_t ino, uint64_t now_ns);

/* Invalidate the attributes of an inode that may lose its name, and grant none until its next
 * lookup. */
void invalidate_unlinked(struct kcache *c, uint64_t ino, struct kcache_invalidation *stale);
/* Stop tracking the cached listing of @dir. Returns true if there was one. */
bool listings_invalidate(struct kcache *c, uint64_t dir);

/* Add a copy of @block, for @name if it is not NULL. Without room, block all directories. */
void gate_add(struct kcache *c, struct block block, const char *name, uint64_t now_ns);
void gate_remove(struct kcache *c, struct block *block);
void gate_block_all(struct kcache *c, uint64_t until_ns);
/* Block the parent of @d until @d expires. */
void gate_until_expiry(struct kcache *c, struct dentry *d, uint64_t now_ns);
struct block *gate_find(struct kcache *c, enum block_kind kind, uint64_t dir);
bool gate_is_blocked(struct kcache *c, uint64_t dir, uint64_t now_ns);
/* Whether another host is changing @name, and the kernel has not been notified yet. */
bool gate_has_remote_change(struct kcache *c, const struct touched_name *name);
struct block *gate_next_due(struct kcache *c);

#endif
