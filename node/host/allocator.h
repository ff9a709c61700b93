/* node/host/allocator.h: limits the freed memory that glibc's malloc() retains.
 *
 * Each arena stays near its peak size, and by default there are up to eight arenas for each
 * processor. The temporary threads of state transfers and backups use them in turn, and would leave
 * several MiB in each. Fixed thresholds also keep glibc from moving large blocks into the arenas.
 * musl needs none of this. */
#ifndef NODE_ALLOCATOR_H
#define NODE_ALLOCATOR_H

#include <malloc.h>
#include <stdint.h>

enum {
    ALLOCATOR_ARENAS = 4,
    ALLOCATOR_MMAP_BYTES = 2000000, /* above a write of 1 MiB, and below the buffers of 2 MiB */
    ALLOCATOR_TRIM_BYTES = 8000000, /* with 2 MB, large writes cause many more page faults */
    ALLOCATOR_RELEASE_MS = 60000,
};

/* Call before any thread is created. */
static inline void allocator_limit_retention(void)
{
#ifdef __GLIBC__
    (void)mallopt(M_ARENA_MAX, ALLOCATOR_ARENAS);
    (void)mallopt(M_MMAP_THRESHOLD, ALLOCATOR_MMAP_BYTES);
    (void)mallopt(M_TRIM_THRESHOLD, ALLOCATOR_TRIM_BYTES);
#endif
}

/* Returns the free pages between allocated blocks to the system, which free() never does. */
static inline void allocator_release(void)
{
#ifdef __GLIBC__
    (void)malloc_trim(0);
#endif
}

/* Returns the bytes that are allocated and not yet freed, or 0 if the C library cannot tell. */
static inline uint64_t allocator_bytes_in_use(void)
{
#if defined(__GLIBC__) && (__GLIBC__ > 2 || __GLIBC_MINOR__ >= 33)
    const struct mallinfo2 info = mallinfo2();
    return info.uordblks + info.hblkhd;
#else
    return 0;
#endif
}

#endif
