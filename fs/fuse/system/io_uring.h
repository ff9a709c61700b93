/* fs/fuse/system/io_uring.h: keeps io_uring from returning wrong data on direct descriptors.
 *
 * Kernels from 6.13 on (fs/fuse/system/uring_probe.h) do not advance the offset of an io_uring
 * operation on a FOPEN_DIRECT_IO descriptor. A short read is continued at its original offset, and
 * operations at the file position repeat it, so writes overwrite each other. With O_DIRECT, older
 * kernels do the same.
 *
 * A process that has an io_uring instance therefore gets cached descriptors where it can. That
 * leaves the descriptors which are inherited or older than the instance. Their requests look like
 * any others, so the calling thread is examined in /proc:
 *
 * - A read at the file position fails, and so does the continuation of a short read, after which
 *   io_uring returns the bytes that it has. The submission entry tells both from a read with an
 *   explicit offset (fs/fuse/system/uring_queue.h).
 * - A write fails if it repeats the offset of the previous request, and that is the file position.
 *   So does a read whose entry is not found, if it repeats the offset of a recent request.
 *
 * An examination takes about as long as a small read. So a small read is examined only if it is the
 * first request of its descriptor, if it repeats an offset, or if io_uring has used the descriptor
 * before. All functions except the first two are thread-safe. */
#ifndef FS_IO_URING_H
#define FS_IO_URING_H

#include <pthread.h>
#include <stdint.h>
#include <sys/types.h>

enum { URING_THREADS = 251 };

struct uring_guard {
    pthread_mutex_t lock;
    struct uring_descriptor *descriptors; /* the open ones that have had a direct request */
    /* The descriptor number of the last refusal. io_uring repeats a refused read about 128 times,
     * which took 6 s with a search among 3,000 descriptors for each attempt. */
    _Atomic long refused_fd;
    /* The results of searches, as second << 35 | ID << 3 | rings << 1 | result. */
    _Atomic uint64_t threads[URING_THREADS], processes[URING_THREADS];
};

void uring_guard_init(struct uring_guard *g);
void uring_guard_deinit(struct uring_guard *g);

/* An io_uring instance for files was found in the process of @thread, which opens a file with
 * @flags. The result can be up to a second old. */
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
/* The READ @io is about to return only @size bytes. */
void uring_on_short_read(struct uring_guard *g, const struct direct_io *io, uint64_t size);
void uring_on_release(struct uring_guard *g, uint64_t handle);

#endif
