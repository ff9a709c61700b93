/* fs/fuse/system/io_uring.h: keeps io_uring from returning wrong data on direct descriptors.
 *
 * Kernels from 6.13 on (fs/fuse/system/uring_probe.h) do not advance the offset of an io_uring
 * operation on a FOPEN_DIRECT_IO descriptor. A short read is continued at its original offset, and
 * operations at the file position repeat it, so writes overwrite each other. With O_DIRECT, older
 * kernels do the same.
 *
 * A process that has an io_uring instance therefore gets cached descriptors where it can. For the
 * remaining direct ones, the fault shows as a request at the offset of the previous request. Only
 * then is the caller examined in /proc. All functions are thread-safe. */
#ifndef FS_IO_URING_H
#define FS_IO_URING_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

enum { URING_HANDLES = 8191, URING_THREADS = 251 }; /* primes: handles are mostly even */

/* All zeros is the initial state. */
struct uring_guard {
    struct uring_last_io {
        _Atomic uint64_t handle, offset, missing;
    } last[URING_HANDLES];
    _Atomic uint64_t threads[URING_THREADS]; /* second << 34 | thread << 2 | rings << 1 | result */
};

/* The process of @thread, which opens a file with @flags, had an io_uring instance for files within
 * the last second. */
bool uring_is_used_by(struct uring_guard *g, pid_t thread, int flags, uint64_t now_ns);

/* A READ or WRITE on a direct descriptor. */
struct direct_io {
    uint64_t handle, ino, offset, size;
    pid_t thread;
    int flags; /* of the descriptor */
    bool is_read;
};
enum uring_verdict {
    URING_PROCEED,
    /* Probably the continuation of a short read. After EINTR, io_uring returns the bytes that it
     * has, and a program repeats a new read. io_uring itself would repeat it after EOPNOTSUPP. */
    URING_AT_END,
    URING_STUCK, /* it may be meant for a later offset: fail it */
};
enum uring_verdict uring_check(struct uring_guard *g, const struct direct_io *io);
/* The last READ through @handle is about to return @missing bytes fewer than requested. */
void uring_on_short_read(struct uring_guard *g, uint64_t handle, uint64_t missing);

#endif
