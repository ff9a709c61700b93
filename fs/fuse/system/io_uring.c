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
#include "fs/fuse/system/uring_queue.h"

constexpr size_t RECENT_MAX = 8;
constexpr size_t SHORT_READS_MAX = 16;
/* The kernel splits a read into parts of up to 256 pages. A smaller request is the last part. */
constexpr uint64_t PART_SIZE_MIN = WRITE_SIZE_MAX / 2;

/* A read that has reached the end of the file. The kernel continues it at its first byte, which is
 * between `first` and `last`, possibly after other requests and in another thread. */
struct short_read {
    uint64_t first, last;
    uint64_t missing; /* of its last part; 0: no such read */
};

struct uring_descriptor {
    UT_hash_handle hh;
    uint64_t handle;
    uint64_t requests, recent[RECENT_MAX]; /* their number, and the latest offsets */
    uint64_t short_count;
    struct short_read short_reads[SHORT_READS_MAX];
    bool has_lost_short_read; /* so that any request may be a continuation */
    bool has_uring_read;
    uint64_t parts_start, parts_end; /* of the latest adjacent requests that may be one read */
    pid_t final_thread;              /* the kernel will not continue its current read */
    int fd;                          /* its number in a submission entry, or -1 */
};

/* What the earlier requests of its descriptor say about a request. */
struct history {
    bool is_first, repeats_previous, repeats_recent, has_lost_short_read;
    bool follows_part; /* it may belong to the same read */
    bool may_continue; /* a short read */
    int fd;            /* as in struct uring_descriptor */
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

static bool may_be_in_uring(const struct direct_io *io, enum caller_io kind, uint64_t offset)
{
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

/* A worker may block, so unlike the submitting thread it accepts a short read. */
static bool is_blocking_worker(pid_t thread)
{
    char *name = process_is_io_worker(thread) ? caller_read_file(thread, "comm") : nullptr;
    bool is_worker = name && strncmp(name, "iou-wrk", strlen("iou-wrk")) == 0;
    free(name);
    return is_worker;
}

/* ---- the history of a descriptor ---- */

static struct uring_descriptor *find(const struct uring_guard *g, uint64_t handle)
{
    struct uring_descriptor *d;
    HASH_FIND(hh, g->descriptors, &handle, sizeof handle, d);
    return d;
}

static bool is_part(const struct direct_io *io)
{
    return io->is_read && io->size >= PART_SIZE_MIN;
}

static struct short_read *find_continued(struct uring_descriptor *d, const struct direct_io *io)
{
    for (struct short_read *r = d->short_reads; r < d->short_reads + SHORT_READS_MAX; r++)
        if (r->missing > 0 && r->first <= io->offset && io->offset <= r->last &&
            (io->size == r->missing || is_part(io)))
            return r;
    return nullptr;
}

/* Records @io. Returns false without memory. */
static bool record(struct uring_guard *g, const struct direct_io *io, struct history *h)
{
    LOCK_UNTIL_RETURN(g);
    struct uring_descriptor *d = find(g, io->handle);
    if (!d) {
        d = malloc(sizeof *d);
        if (!d)
            return false;
        *d = (struct uring_descriptor){.handle = io->handle, .fd = -1};
        HASH_ADD(hh, g->descriptors, handle, sizeof d->handle, d);
    }
    *h = (struct history){.is_first = d->requests == 0, .fd = d->fd};
    h->repeats_previous = !h->is_first && d->recent[(d->requests - 1) % RECENT_MAX] == io->offset;
    for (size_t i = 0; i < RECENT_MAX && i < d->requests; i++)
        h->repeats_recent |= d->recent[i] == io->offset;
    h->follows_part = io->offset > 0 && io->offset == d->parts_end;
    h->has_lost_short_read = d->has_lost_short_read;
    h->may_continue = io->is_read && find_continued(d, io);
    d->recent[d->requests++ % RECENT_MAX] = io->offset;
    if (d->final_thread == io->thread)
        d->final_thread = 0;
    return true;
}

static void record_final(struct uring_guard *g, const struct direct_io *io)
{
    LOCK_UNTIL_RETURN(g);
    struct uring_descriptor *d = find(g, io->handle);
    if (!d)
        return;
    d->final_thread = io->thread;
    d->has_lost_short_read &= d->has_uring_read;
}

static void record_uring_read(struct uring_guard *g, const struct direct_io *io,
                              enum uring_verdict verdict, int fd)
{
    LOCK_UNTIL_RETURN(g);
    struct uring_descriptor *d = find(g, io->handle);
    if (!d)
        return;
    struct short_read *continued = verdict == URING_AT_END ? find_continued(d, io) : nullptr;
    if (continued)
        continued->missing = 0;
    d->has_uring_read = true;
    if (fd >= 0)
        d->fd = fd;
    if (verdict != URING_PROCEED || !is_part(io))
        return;
    if (io->offset != d->parts_end)
        d->parts_start = io->offset;
    d->parts_end = io->offset + io->size;
}

void uring_on_short_read(struct uring_guard *g, const struct direct_io *io, uint64_t size)
{
    LOCK_UNTIL_RETURN(g);
    struct uring_descriptor *d = find(g, io->handle);
    if (!d || (io->thread != 0 && d->final_thread == io->thread))
        return;
    bool follows_part =
        d->parts_start < io->offset && io->offset + (is_part(io) ? io->size : 0) == d->parts_end;
    if (size > 0 || follows_part) {
        struct short_read *r = &d->short_reads[d->short_count++ % SHORT_READS_MAX];
        d->has_lost_short_read |= r->missing > 0;
        *r = (struct short_read){.first = follows_part ? d->parts_start : io->offset,
                                 .last = io->offset,
                                 .missing = io->size - size};
    }
    d->parts_end = 0;
}

/* ---- verdicts ---- */

static bool may_be_at_position(struct uring_guard *g, const struct direct_io *io)
{
    return caller_may_be_at(io->thread, io->ino, io->flags, io->offset, &g->refused_fd);
}

/* Programs with O_DIRECT often repeat the first block, so a repetition alone is no reason. */
static enum uring_verdict judge_repetition(struct uring_guard *g, const struct direct_io *io)
{
    return !(io->flags & O_DIRECT) && may_be_at_position(g, io) ? URING_STUCK : URING_PROCEED;
}

/* @io comes from io_uring. Sets @fd to its descriptor, if an entry names it. */
static enum uring_verdict judge_read(struct uring_guard *g, const struct direct_io *io,
                                     const struct history *h, int *fd)
{
    struct uring_reads reads;
    uring_queue_find(io->thread, io->ino, io->offset, &reads);
    if (reads.count == 0 && h->follows_part) /* an error would cause a continuation */
        return URING_PROCEED;
    const struct uring_read *origin = nullptr; /* the newest entry that would begin with @io */
    bool has_longer = false;
    for (const struct uring_read *r = reads.at; r < reads.at + reads.count; r++) {
        bool begins = r->size == 0 || r->size == io->size || (r->size > io->size && is_part(io));
        has_longer |= r->size == 0 || r->size > io->size;
        if (begins && !origin && (r->fd >= 0 || !r->is_at_position || may_be_at_position(g, io)))
            origin = r;
    }
    if (origin ? h->may_continue && has_longer : h->may_continue || has_longer)
        return URING_AT_END;
    if (origin) {
        *fd = origin->fd;
        return origin->is_at_position ? URING_STUCK : URING_PROCEED;
    }
    return h->repeats_recent ? judge_repetition(g, io) : URING_PROCEED;
}

static bool is_suspect(const struct direct_io *io, const struct history *h)
{
    uint64_t position;
    return h->repeats_recent || h->may_continue || h->has_lost_short_read || is_part(io) ||
           (h->fd >= 0 && caller_position(io->thread, h->fd, io->ino, &position) &&
            position == io->offset);
}

static enum uring_verdict check_read(struct uring_guard *g, const struct direct_io *io,
                                     const struct history *h)
{
    bool is_thorough = is_suspect(io, h);
    if (!is_thorough && !h->is_first)
        return URING_PROCEED;
    uint64_t offset;
    enum caller_io kind = caller_io_kind(io->thread, &offset);
    if (!is_thorough && (kind == CALLER_IO_ORDINARY || kind == CALLER_IO_UNKNOWN))
        return URING_PROCEED; /* the stack would slow down every reader of small files */
    bool is_uring = may_be_in_uring(io, kind, offset);
    if (is_uring ? is_blocking_worker(io->thread) : kind == CALLER_IO_ORDINARY)
        record_final(g, io);
    if (!is_uring)
        return URING_PROCEED;
    int fd = -1;
    enum uring_verdict verdict = judge_read(g, io, h, &fd);
    record_uring_read(g, io, verdict, fd);
    return verdict;
}

enum uring_verdict uring_check(struct uring_guard *g, const struct direct_io *io)
{
    struct history h;
    if (!record(g, io, &h)) /* the next request could not be checked */
        h = (struct history){.repeats_previous = true, .repeats_recent = true, .fd = -1};
    if (io->is_read)
        return check_read(g, io, &h);
    if (!h.repeats_previous || io->flags & O_DIRECT)
        return URING_PROCEED;
    uint64_t offset;
    enum caller_io kind = caller_io_kind(io->thread, &offset);
    return may_be_in_uring(io, kind, offset) ? judge_repetition(g, io) : URING_PROCEED;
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
