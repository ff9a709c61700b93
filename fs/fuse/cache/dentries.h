/* fs/fuse/cache/dentries.h: records of the names recently reported to the kernel, in a
 * set-associative table indexed by name, by directory and by inode. The caller locks. */
#ifndef FS_DENTRIES_H
#define FS_DENTRIES_H

#include <stddef.h>
#include <stdint.h>
#include <xxhash.h>

#include "base/limits.h"
#include "fs/touched.h"

enum { CACHE_SETS = 8192, CACHE_WAYS = 8, CACHE_BUCKETS = 4096 };
#define DENTRIES_TEXT_MAX (4 * MIB) /* total size of the recorded names */
/* Records outlive grants, because a timeout starts only when the requesting process runs again. */
#define RECORD_NS (2 * NS_PER_S)

struct dentry {
    XXH128_hash_t key;    /* of the parent and the name */
    uint64_t parent, ino; /* ino is 0 for a negative dentry */
    uint64_t recorded_ns;
    uint64_t granted_ns;        /* 0 if never granted, or invalidated since */
    uint64_t gated_ns;          /* the granted_ns whose expiry a timed block already waits for */
    uint64_t special_ns;        /* when the kernel was last given a special mode for the inode */
    uint32_t uid, gid, mode;    /* of the inode, at the last grant */
    uint32_t size;              /* of the name */
    char *name;                 /* not terminated; NULL in a free record */
    struct dentry *prev, *next; /* in the bucket of `parent` */
    struct dentry *prev_by_ino, *next_by_ino; /* in the bucket of `ino` */
};

struct dentries {
    struct dentry sets[CACHE_SETS][CACHE_WAYS];
    struct dentry *by_parent[CACHE_BUCKETS], *by_ino[CACHE_BUCKETS];
    size_t text_size;
};

static inline uint64_t hash_ino(uint64_t ino)
{
    return ino * UINT64_C(0x9e3779b97f4a7c15) >> 32;
}

/* Whether the time @ns (0 for never) is less than @span_ns ago. Threads read the clock before they
 * take the mutex, so @ns may be later than @now_ns. */
static inline bool is_within(uint64_t ns, uint64_t span_ns, uint64_t now_ns)
{
    return ns != 0 && now_ns < ns + span_ns;
}

void dentries_deinit(struct dentries *t);
struct dentry *dentries_get(struct dentries *t, XXH128_hash_t key);
struct dentry *dentries_find(struct dentries *t, const struct touched_name *name);
/* Record that @name refers to @ino. Returns NULL if the table is full. A rename cannot refuse to
 * cache its new name, so only @is_rename may use the last free records of a set. */
struct dentry *dentries_put(struct dentries *t, const struct touched_name *name, uint64_t ino,
                            bool is_rename, uint64_t now_ns);
/* Iterate over the records in a directory, or of an inode. @last is NULL at the start. */
struct dentry *dentries_next_in(struct dentries *t, uint64_t parent, struct dentry *last);
struct dentry *dentries_next_of(struct dentries *t, uint64_t ino, struct dentry *last);

#endif
