/* fs/attr.h: what stat shows, in one struct; times in nanoseconds since 1970. */
#ifndef FS_ATTR_H
#define FS_ATTR_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/stat.h>

#define FS_ROOT_INO UINT64_C(1)

struct fs_attr {
    uint64_t ino;
    uint64_t size;   /* bytes */
    uint64_t blocks; /* of 512 bytes */
    uint64_t atime_ns, mtime_ns, ctime_ns, btime_ns;
    uint32_t mode; /* type and permissions */
    uint32_t nlink;
    uint32_t uid, gid;
    uint32_t rdev;
    uint32_t mark; /* migrate/old_marks.h; not part of an encoded outcome */
    uint64_t slot; /* of the last change; known of what was read from a store alone */
};
_Static_assert(sizeof(struct fs_attr) == 88, "it is part of the takeover state");

static inline bool fs_attr_is_sparse(const struct fs_attr *a)
{
    return S_ISREG(a->mode) && a->blocks * 512 < a->size;
}

/* The atime is at least a day old. */
static inline bool fs_attr_atime_is_old(const struct fs_attr *a, uint64_t now_ns)
{
    const int64_t day_ns = INT64_C(86400) * 1000000000;
    return (int64_t)a->atime_ns <= (int64_t)now_ns - day_ns;
}

/* relatime: the atime is no later than the last change, or a day old. */
static inline bool fs_attr_atime_is_due(const struct fs_attr *a, uint64_t now_ns)
{
    int64_t atime = (int64_t)a->atime_ns;
    return atime <= (int64_t)a->mtime_ns || atime <= (int64_t)a->ctime_ns ||
           fs_attr_atime_is_old(a, now_ns);
}

#endif
