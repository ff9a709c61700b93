#include "fs/fuse/system/io_uring.h"

#include <fcntl.h>
#include <stdatomic.h>

#include "base/limits.h"
#include "fs/fuse/system/caller.h"

bool uring_is_used_by(struct uring_guard *g, pid_t thread, int flags, uint64_t now_ns)
{
    /* With O_DIRECT, uring_check() would not expose a ring that was mistaken for libuv's. */
    enum caller_rings rings = flags & O_DIRECT ? RINGS_ALL : RINGS_FOR_FILES;
    _Atomic uint64_t *entry = &g->threads[(uint32_t)thread % URING_THREADS];
    uint64_t key = now_ns / NS_PER_S << 34 | (uint64_t)(uint32_t)thread << 2 | rings << 1;
    uint64_t known = atomic_load(entry);
    if ((known & ~UINT64_C(1)) != key) {
        known = key | caller_has_io_uring(thread, rings);
        atomic_store(entry, known);
    }
    return known & 1;
}

/* The system call exposes a ring that was mistaken for libuv's. If that call is unknown, counting
 * such rings would fail the ordinary calls of Node.js. */
static bool may_be_in_uring(pid_t thread)
{
    enum caller_io kind = caller_io_kind(thread);
    return kind != CALLER_IO_ORDINARY &&
           caller_has_io_uring(thread, kind == CALLER_IO_UNKNOWN ? RINGS_FOR_FILES : RINGS_ALL);
}

enum uring_verdict uring_check(struct uring_guard *g, const struct direct_io *io)
{
    struct uring_last_io *last = &g->last[io->handle % URING_HANDLES];
    bool is_same_handle = atomic_exchange(&last->handle, io->handle) == io->handle;
    bool is_same_offset = atomic_exchange(&last->offset, io->offset) == io->offset;
    uint64_t missing = atomic_exchange(&last->missing, 0);
    if (!is_same_handle || !is_same_offset || !may_be_in_uring(io->thread))
        return URING_PROCEED;
    if (io->is_read && missing == io->size)
        return URING_AT_END;
    /* Programs with O_DIRECT often repeat the first block, so they cannot be refused. */
    return !(io->flags & O_DIRECT) && caller_may_be_at(io->thread, io->ino, io->flags, io->offset)
               ? URING_STUCK
               : URING_PROCEED;
}

void uring_on_short_read(struct uring_guard *g, uint64_t handle, uint64_t missing)
{
    struct uring_last_io *last = &g->last[handle % URING_HANDLES];
    if (atomic_load(&last->handle) == handle)
        atomic_store(&last->missing, missing);
}
