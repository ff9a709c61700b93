#include "fs/fuse/system/io_uring.h"

#include <fcntl.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <uthash.h>

#include "base/limits.h"
#include "base/privileges.h"
#include "base/scoped_lock.h"
#include "fs/fuse/system/caller.h"
#include "fs/fuse/system/caller_memory.h"
#include "fs/fuse/system/process.h"

#define NO_OFFSET UINT64_MAX

struct uring_descriptor {
    UT_hash_handle hh;
    uint64_t handle;
    uint64_t last_offset;
    /* The latest short read. A worker continues it, possibly after other requests of the ring. */
    uint64_t short_offset, missing;
};

void uring_guard_init(struct uring_guard *g)
{
    *g = (struct uring_guard){0};
    pthread_mutex_init(&g->lock, NULL);
}

void uring_guard_deinit(struct uring_guard *g)
{
    struct uring_descriptor *d = g->descriptors;
    HASH_CLEAR(hh, g->descriptors);
    for (struct uring_descriptor *next; d; d = next) {
        next = d->hh.next;
        free(d);
    }
    pthread_mutex_destroy(&g->lock);
}

/* Keeps the result in @results under the number @id, until the current second ends. */
static bool search(_Atomic uint64_t results[URING_THREADS], pid_t id, pid_t thread,
                   enum caller_rings rings, uint64_t now_ns)
{
    _Atomic uint64_t *entry = &results[(uint32_t)id % URING_THREADS];
    uint64_t key = now_ns / NS_PER_S << 35 | (uint64_t)(uint32_t)id << 3 | rings << 1;
    uint64_t known = atomic_load(entry);
    if ((known & ~UINT64_C(1)) != key) {
        known = key | caller_has_io_uring(thread, rings);
        atomic_store(entry, known);
    }
    return known & 1;
}

/* With O_DIRECT, uring_check() would not expose a ring that the search has missed. The complete
 * search is slow in a large process, so all threads of a process share it. */
bool uring_is_used_by(struct uring_guard *g, pid_t thread, int flags, uint64_t now_ns)
{
    if (!(flags & O_DIRECT))
        return search(g->threads, thread, thread, RINGS_FOR_FILES, now_ns);
    return search(g->threads, thread, thread, RINGS_ALL, now_ns) ||
           search(g->processes, caller_process_id(thread), thread, RINGS_ANYWHERE, now_ns);
}

static bool has_uring_on_stack(pid_t thread)
{
    uint64_t before = privileges_raise(PRIVILEGE(CAP_SYS_ADMIN));
    char *stack = caller_read_file(thread, "stack");
    privileges_restore(before);
    bool has_uring = stack && (strstr(stack, " io_read+") || strstr(stack, " io_write+"));
    free(stack);
    return has_uring;
}

static bool may_be_in_uring(const struct direct_io *io)
{
    uint64_t offset;
    enum caller_io kind = caller_io_kind(io->thread, &offset);
    if (kind == CALLER_IO_ORDINARY && offset == io->offset)
        return false;
    /* The submitting thread issues a linked operation as it leaves any system call, even a read()
     * of an eventfd. Only the stack shows that. */
    if (kind == CALLER_IO_URING || has_uring_on_stack(io->thread))
        return true;
    if (kind == CALLER_IO_ORDINARY)
        return false;
    /* The stack may be hidden. If the system call is hidden too, counting the rings that look like
     * libuv's would fail the ordinary calls of Node.js. */
    return process_is_io_worker(io->thread) ||
           caller_has_io_uring(io->thread, kind == CALLER_IO_UNKNOWN ? RINGS_FOR_FILES : RINGS_ALL);
}

static struct uring_descriptor *find(const struct uring_guard *g, uint64_t handle)
{
    struct uring_descriptor *d;
    HASH_FIND(hh, g->descriptors, &handle, sizeof handle, d);
    return d;
}

/* Records @io, and returns the verdict that it would get as an operation of io_uring. */
static enum uring_verdict record(struct uring_guard *g, const struct direct_io *io)
{
    LOCK_UNTIL_RETURN(g);
    struct uring_descriptor *d = find(g, io->handle);
    if (!d) {
        d = malloc(sizeof *d);
        if (!d) /* the next request could not be checked */
            return URING_STUCK;
        *d = (struct uring_descriptor){
            .handle = io->handle, .last_offset = NO_OFFSET, .short_offset = NO_OFFSET};
        HASH_ADD(hh, g->descriptors, handle, sizeof d->handle, d);
    }
    enum uring_verdict verdict = io->offset == d->last_offset ? URING_STUCK : URING_PROCEED;
    d->last_offset = io->offset;
    if (io->offset == d->short_offset) {
        d->short_offset = NO_OFFSET;
        if (io->is_read && io->size == d->missing)
            verdict = URING_AT_END;
    }
    return verdict;
}

enum uring_verdict uring_check(struct uring_guard *g, const struct direct_io *io)
{
    enum uring_verdict verdict = record(g, io);
    /* Programs with O_DIRECT often repeat the first block, so they cannot be refused. */
    if (verdict == URING_STUCK && (io->flags & O_DIRECT))
        return URING_PROCEED;
    if (verdict == URING_PROCEED || !may_be_in_uring(io))
        return URING_PROCEED;
    if (verdict == URING_STUCK &&
        !caller_may_be_at(io->thread, io->ino, io->flags, io->offset, &g->refused_fd))
        return URING_PROCEED;
    return verdict;
}

void uring_on_short_read(struct uring_guard *g, uint64_t handle, uint64_t offset, uint64_t missing)
{
    LOCK_UNTIL_RETURN(g);
    struct uring_descriptor *d = find(g, handle);
    if (d) {
        d->short_offset = offset;
        d->missing = missing;
    }
}

void uring_on_release(struct uring_guard *g, uint64_t handle)
{
    LOCK_UNTIL_RETURN(g);
    struct uring_descriptor *d = find(g, handle);
    if (d) {
        HASH_DEL(g->descriptors, d);
        free(d);
    }
}
