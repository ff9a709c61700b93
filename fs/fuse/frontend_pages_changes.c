/* fs/fuse/frontend_pages_changes.c: withholds the reply to a change of this host until the pages
 * that lack the change are dropped. */
#include "fs/fuse/frontend_pages_internal.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <time.h>

#include "fs/fuse/cache/kernel_inodes.h"

#define RAISE_WAIT_NS (500 * NS_PER_MS)

/* ---- drops ---- */

static void drop_range(struct frontend *f, const struct job *job)
{
    kernel_drop_pages(&f->inodes, job->call->u.change.ino, job->from, job->to - job->from);
}

/* Older kernels write back a copy of a page, and a drop does not wait for a copy that was made
 * before it. Such a writeback must still receive the change, and must not be resent without it. */
static void await_writebacks(struct frontend *f, const struct job *job)
{
    struct overlap *o = &job->call->overlap;
    if (f->kernel.copies_writeback && open_files_may_map(f->open_files, o->ino))
        f->caches.dropper.await_queue(f);
    while (!overlaps_on_dropped(&f->caches.overlaps, o) && !atomic_load(&f->stopping))
        nanosleep(&(struct timespec){.tv_nsec = QUIET_POLL_NS}, NULL);
}

static void drop_for_zeroing(struct frontend *f, const struct job *job)
{
    drop_range(f, job);
    await_writebacks(f, job);
}

static void drop_for_write(struct frontend *f, const struct job *job)
{
    struct fs_attr written = job->outcome.attr;
    written.size = job->to; /* the pages beyond the write were not dropped */
    drop_range(f, job);
    await_writebacks(f, job);
    extend_size(f, &written, job->call->epoch);
    pages_end_write(f->caches.pages, written.ino, true);
}

/* ---- kept outcomes ---- */

enum { HELD_MAX = KEPT_HELD_MAX + KEPT_MORE_HELD_MAX };
static_assert(HELD_MAX > (int)WORK_THREADS_MAX, "blocked files must leave room for the others");

static struct takeover_held *held_at(const struct frontend *f, size_t i)
{
    return i < KEPT_HELD_MAX ? &f->config.held[i] : &f->config.more_held[i - KEPT_HELD_MAX];
}

/* The outcomes that the previous daemon held stay in place until all its requests are resent. */
static bool may_replace(const struct takeover_held *kept, const struct call *c)
{
    uint64_t call = atomic_load(&kept->call);
    return !c->u.change.is_resent || call == 0 || call == c->request.call;
}

/* The node forgets an outcome when its request completes. If the daemon were killed before the
 * reply, the next one would apply the resent request again. False: there is no room. */
static bool keep_outcome(struct frontend *f, struct job *job)
{
    if (!f->config.held || !f->kernel.can_repeat)
        return true;
    for (size_t i = 0; i < HELD_MAX; i++) {
        struct takeover_held *kept = held_at(f, i);
        if (!may_replace(kept, job->call) ||
            atomic_exchange(&f->caches.dropper.is_held_used[i], true))
            continue;
        job->is_used = &f->caches.dropper.is_held_used[i];
        job->current_pages = f->config.current_pages ? &f->config.current_pages[i] : NULL;
        if (atomic_load(&kept->call) == job->call->request.call)
            return true;
        atomic_store(&kept->call, 0);
        if (job->current_pages)
            *job->current_pages = (struct current_pages){0};
        kept->outcome = job->outcome;
        atomic_store(&kept->call, job->call->request.call);
        return true;
    }
    return false;
}

const struct fs_outcome *held_outcome(const struct frontend *f, uint64_t call)
{
    for (size_t i = 0; f->config.held && i < HELD_MAX; i++) {
        if (atomic_load(&held_at(f, i)->call) == call)
            return &held_at(f, i)->outcome;
    }
    return NULL;
}

/* ---- replies ---- */

/* A truncation blocks writeback until its reply, so a notification that waits for a modified page
 * cannot end. But it has raised the size by then. */
static void await_raise(struct frontend *f, const struct job *job)
{
    uint64_t ino = job->outcome.attr.ino, until_ns = clock_now_ns() + RAISE_WAIT_NS;
    while (pages_is_raising(f->caches.pages, ino) &&
           (clock_now_ns() < until_ns || !pages_may_be_dirty(f->caches.pages, ino)))
        nanosleep(&(struct timespec){.tv_nsec = NS_PER_MS}, NULL);
}

/* The writeback of a mapping could undo the direct change @c, unless its reply waits for a drop. */
static bool is_exposed(const struct frontend *f, const struct call *c)
{
    const struct overlap *o = &c->overlap;
    return (o->kind == OVERLAP_ZEROING || (o->kind == OVERLAP_DIRECT_WRITE && o->bytes)) &&
           open_files_may_map(f->open_files, o->ino);
}

/* Fills in the drop that the reply to a change must wait for. False: there is none. */
static bool plan_drop(struct frontend *f, const struct call *c, struct job *job)
{
    const struct fs_attr *attr = &job->outcome.attr;
    switch (c->u.change.pages) {
    case CHANGE_WRITES_DIRECT:
        job->drop = drop_for_write;
        job->from =
            c->u.change.offset < job->outcome.offset ? c->u.change.offset : job->outcome.offset;
        job->to = job->outcome.offset + c->u.change.size;
        job->ends_write = pages_on_write(f->caches.pages, attr->ino, &job->from);
        return job->ends_write;
    case CHANGE_ZEROES:
        job->drop = drop_for_zeroing;
        job->from = c->overlap.from;
        job->to = c->overlap.to;
        return pages_may_be_dirty(f->caches.pages, attr->ino) && is_exposed(f, c);
    case CHANGE_SETS_ATTRIBUTES:
        job->drop = drop_for_reply;
        return pages_on_reply(f->caches.pages, attr, c->epoch, PAGES_FOR_SETATTR, c->caller,
                              clock_now_ns()) == PAGES_DROP_FIRST;
    case CHANGE_TRUNCATES:
        pages_on_truncate(f->caches.pages, attr, c->request.result_slot);
        job->drop = await_raise;
        return pages_is_raising(f->caches.pages, attr->ino);
    case CHANGE_WRITES_CACHED:
    case CHANGE_WRITES_BACK:
    case CHANGE_KEEPS_PAGES:
        break;
    }
    return false;
}

/* The kernel drops the range of a truncation, fallocate or copy only after the reply, and a
 * concurrent read can undo a cached write. */
static bool leaves_old_pages(const struct call *c)
{
    if (c->u.change.pages == CHANGE_KEEPS_PAGES)
        return c->op == FS_WRITE || c->op == FS_FALLOCATE || c->op == FS_COPY ||
               c->op == FS_SNAPSHOT_COPY;
    return c->u.change.pages == CHANGE_TRUNCATES || c->u.change.pages == CHANGE_WRITES_CACHED ||
           c->u.change.pages == CHANGE_ZEROES;
}

/* With write-behind, an outcome can precede the announcement of committed changes. */
static void record_change(struct frontend *f, const struct call *c, const struct fs_attr *attr)
{
    uint64_t slot = c->request.was_ahead ? store_applied(f->config.store) : 0;
    if (c->op == FS_CREATE && (c->u.change.open_flags & O_TRUNC)) /* the file may have existed */
        pages_on_truncate(f->caches.pages, attr, c->request.result_slot);
    if (c->op == FS_WRITE)
        pages_on_written(f->caches.pages, attr, c->epoch, c->u.change.offset + c->u.change.size);
    pages_on_own_change(f->caches.pages, attr, !leaves_old_pages(c), slot);
}

/* Submits the job's `postponed_drop`, unless the daemon is pausing. */
static bool submit_unless_paused(struct frontend *f, struct job *job)
{
    struct job next = *job;
    frontend_ref(f);                               /* another thread can end the call immediately */
    atomic_fetch_add(&f->caches.dropper.count, 1); /* delays a pause until the job is counted */
    bool waits = is_left_open(f, job->call);
    next.drop = waits ? wait_to_retry : job->postponed_drop;
    next.continues = waits ? submit_unless_paused : NULL;
    submit_job(job->outcome.attr.ino, next);
    atomic_fetch_sub(&f->caches.dropper.count, 1);
    frontend_unref(f);
    return true;
}

/* The kernel unlocks written pages before it sends the request, so they can be dropped and refilled
 * with the old data. Unlike after a direct write, the kernel does not drop them again. */
static bool hold_cached_write(struct frontend *f, struct job *job)
{
    const struct call *c = job->call;
    job->from = c->u.change.offset;
    job->to = job->from + c->u.change.size;
    if (job->outcome.offset != job->from || !atomic_load(&c->is_claimable))
        return false; /* the caller drops all pages */
    if (!pages_on_cached_write(f->caches.pages, c->u.change.ino))
        return false;
    job->postponed_drop = drop_range;
    if (c->u.change.locks_no_page && keep_outcome(f, job))
        return submit_unless_paused(f, job);
    pages_refresh_at_lock(f->caches.pages, c->u.change.ino);
    return false;
}

static void on_applied(struct frontend *f, const struct job *job)
{
    struct overlap *o = &job->call->overlap;
    uint64_t offset = job->call->op == FS_WRITE ? job->outcome.offset : o->from;
    if (o->kind != OVERLAP_NONE)
        resume_overlaps(overlaps_on_applied(&f->caches.overlaps, o, offset, job->current_pages));
}

/* The outcome is kept before other requests depend on it, because the next daemon needs it for
 * them too. Without room for it, a crash would repeat the change, which is the smaller risk. */
static bool hold_exposed(struct frontend *f, struct job *job)
{
    (void)keep_outcome(f, job);
    on_applied(f, job);
    job->postponed_drop = job->drop;
    return submit_unless_paused(f, job);
}

bool hold_change(struct call *c, const struct fs_outcome *outcome, resume_fn *resume)
{
    struct frontend *f = c->frontend;
    struct job job = {.resume = resume, .call = c, .outcome = *outcome};
    if (!S_ISREG(outcome->attr.mode))
        return false;
    bool drops = plan_drop(f, c, &job);
    record_change(f, c, &outcome->attr);
    if (!drops && c->u.change.met_pages && f->kernel.copies_writeback) {
        job.drop = await_writebacks; /* another drop has removed the pages meanwhile */
        drops = true;
    }
    if (drops && is_exposed(f, c))
        return hold_exposed(f, &job);
    on_applied(f, &job);
    if (c->u.change.pages == CHANGE_WRITES_CACHED)
        return hold_cached_write(f, &job);
    if (!drops)
        return false;
    bool may_notify = !c->u.change.is_resent && (!f->kernel.maps_direct || may_drop(f));
    if (!(may_notify || job.drop == await_raise) || !keep_outcome(f, &job)) {
        if (job.ends_write)
            pages_end_write(f->caches.pages, outcome->attr.ino, false);
        return false;
    }
    /* A truncation must not queue behind the drops of its file, which can wait for its reply. */
    submit_job(job.drop == await_raise ? ~outcome->attr.ino : outcome->attr.ino, job);
    return true;
}

void resume_overlaps(struct overlap *ready)
{
    for (struct overlap *next; ready; ready = next) {
        struct call *c = container_of(ready, struct call, overlap);
        next = ready->next_ready;
        if (!push_resume((struct job){.resume = c->on_turn, .call = c}))
            c->on_turn(c, NULL);
    }
}
