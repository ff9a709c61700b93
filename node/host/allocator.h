/* node/host/allocator.h: limits the freed memory that malloc() retains.
 *
 * After a large block has been freed, glibc takes later blocks of that size from the arena of the
 * calling thread, and lets each arena retain twice that size. There are up to eight arenas for each
 * processor. The temporary threads of state transfers and backups use them in turn, and would leave
 * several MiB in each. Fixed thresholds disable this adjustment. musl does not need them. */
#ifndef NODE_ALLOCATOR_H
#define NODE_ALLOCATOR_H

#include <malloc.h>

enum {
    ALLOCATOR_MMAP_BYTES = 2000000, /* above a write of 1 MiB, and below the buffers of 2 MiB */
    ALLOCATOR_TRIM_BYTES = 8000000, /* with 2 MB, large writes cause many more page faults */
};

static inline void allocator_limit_retention(void)
{
#ifdef M_MMAP_THRESHOLD
    (void)mallopt(M_MMAP_THRESHOLD, ALLOCATOR_MMAP_BYTES);
    (void)mallopt(M_TRIM_THRESHOLD, ALLOCATOR_TRIM_BYTES);
#endif
}

#endif
