/* fs/fuse/cache/descriptor.h: decides how a new descriptor of a regular file is served.
 *
 * A cached descriptor is faster, but only a direct one (FOPEN_DIRECT_IO) has atomic writes, and
 * exact reads while the file grows: the kernel finds the last page before it loads the size, and a
 * reader that is preempted in between copies NUL bytes. The choice is made at open, and lasts until
 * the descriptor is closed. Pure. */
#ifndef FS_FUSE_CACHE_DESCRIPTOR_H
#define FS_FUSE_CACHE_DESCRIPTOR_H

enum descriptor_fact {
    OPEN_READS = 1 << 0,
    OPEN_WRITES = 1 << 1,
    OPEN_APPENDS = 1 << 2,
    OPEN_O_DIRECT = 1 << 3,
    OPEN_EXECUTES = 1 << 4,
    OPTION_CACHE_NONE = 1 << 5,
    OPTION_CACHE_PAGES = 1 << 6,
    OPTION_PARALLEL = 1 << 7,
    KERNEL_MAPS_DIRECT = 1 << 8,   /* a direct descriptor can be mapped as shared (Linux 6.6) */
    KERNEL_ORDERS_WRITES = 1 << 9, /* parallel writes exclude the writeback of mappings (6.9) */
    KERNEL_LOSES_OFFSET = 1 << 10, /* fs/fuse/system/io_uring.h */
    FILE_IN_SNAPSHOT = 1 << 11,
    FILE_IN_STALE_VIEW = 1 << 12,
    FILE_IS_ELF = 1 << 13,
    FILE_HAS_LOST_PAGES = 1 << 14, /* fs/fuse/tables/lost_pages.h */
    OPENER_USES_URING = 1 << 15,
    DESCRIPTOR_ALL_FACTS = (1 << 16) - 1,
};

enum descriptor_mode {
    DESCRIPTOR_CACHED,
    DESCRIPTOR_DIRECT,
    DESCRIPTOR_PARALLEL, /* direct, with FOPEN_PARALLEL_DIRECT_WRITES */
};

enum descriptor_mode descriptor_decide(unsigned facts);

/* A fact that costs a query of /proc or a read of the file is examined only if this returns true.
 */
static inline bool descriptor_depends_on(unsigned facts, enum descriptor_fact fact)
{
    return descriptor_decide(facts | fact) != descriptor_decide(facts);
}

#endif
