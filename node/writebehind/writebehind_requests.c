/* The path of one request. It is executed in the write buffer and waits for confirmation, or it
 * waits until earlier changes are applied and is then submitted as a synchronous change.
 *
 * Each function that moves a request runs under the lock and returns a struct step. perform_step()
 * then replies or submits, without the lock. */
#include "node/writebehind/writebehind_internal.h"

#include <errno.h>
#include <stdlib.h>

#include <utlist.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/debug_assert.h"
#include "base/fault.h"
#include "fs/doubted_sizes.h"
#include "fs/store/inode.h"
#include "fs/writebehind/dependencies.h"

/* A change can need the old bytes of its first and its last chunk. After more misses, or after a
 * failed fetch, it is synchronous, which needs no bytes. */
enum { FETCHES_MAX = 2 };

struct step {
    enum {
        STEP_WAIT,   /* the request is in one of the lists */
        STEP_END,    /* with `error`, or with the outcome in the request */
        STEP_SUBMIT, /* as a synchronous change */
        STEP_FETCH,  /* the chunk in r->fetch, and then start again */
        STEP_ASK,    /* whether the write appends, and then await its barrier */
    } kind;
    int error;
};

static struct step end_with(int error)
{
    return (struct step){STEP_END, error};
}

static void take_out(struct request *r)
{
    if (r->passing.list)
        DL_DELETE2(*r->passing.list, r, passing.prev, passing.next);
    r->passing.list = NULL;
    request_set_wait(r, WAIT_NONE);
}

/* A request that already waits for @reason keeps its place. */
static struct step wait_for(struct writebehind *w, struct request *r, enum wait_reason reason)
{
    struct request **list = reason == WAIT_CONFIRMATION ? &w->unconfirmed
                            : reason == WAIT_BARRIER    ? &w->behind
                                                        : &w->waiting;
    if (r->passing.list != list) {
        take_out(r);
        DL_APPEND2(*list, r, passing.prev, passing.next);
        r->passing.list = list;
        r->passing.has_waited = true;
        request_set_wait(r, reason);
        writebehind_send_held(w);
    }
    return (struct step){STEP_WAIT, 0};
}

/* A stopped mount still releases its locks. */
static bool is_refused(struct writebehind *w, const struct request *r)
{
    struct fs_command c;
    if (w->is_closed)
        return true;
    if (!atomic_load(&w->is_stopped))
        return false;
    if (!r->bytes || fs_command_decode(r->bytes, r->size, &c) < 0)
        return true;
    return c.op != FS_UNLOCK && c.op != FS_LOCK_LEAVE && c.op != FS_LOCK_DROP &&
           c.op != FS_LOCK_CANCEL && c.op != FS_LOCK_STANDS;
}

/* ---- write-behind ---- */

static bool is_without_effect(const struct fs_outcome *outcome)
{
    return outcome->error || outcome->verdict == FS_LOCK_REFUSED;
}

/* Commits @c, the change of @r, which is applied to the buffer, and submits it. 0 or -errno. */
static int commit(struct writebehind *w, const struct request *r, struct fs_command c,
                  uint64_t time_ns)
{
    DEBUG_ASSERT(!atomic_load(&w->is_stopped)); /* no change is applied over a lost one */
    size_t room = r->size + 64;
    uint8_t *bytes = malloc(room);
    ASSERT(bytes);
    if (r->early.role == EARLY_ALLOWED) { /* if it becomes late, its caller may have exited */
        c.has_service = true;
        c.service = r->early.service;
    }
    size_t size = fs_ahead_encode(bytes, room, time_ns, &c);
    ASSERT(size > 0);
    int rc = r->call ? write_buffer_keep_outcome(w->buffer, r->call, &r->passing.outcome) : 0;
    if (rc)
        write_buffer_abort(w->buffer);
    else
        rc = write_buffer_commit(w->buffer, bytes, size);
    free(bytes);
    if (rc)
        return rc;
    struct claimer_effects out = {.count = 0};
    uint64_t now_ns = clock_now_ns();
    bool may_hold = r->early.role == EARLY_ALLOWED && !r->passing.expects_fsync;
    claimer_on_buffered(&w->claimer, (uint32_t)size, may_hold, now_ns, &out);
    ASSERT(w->claimer.queue.last == write_buffer_extent(w->buffer).last);
    w->made_ns[w->claimer.queue.last % CLAIMER_QUEUE_MAX] = now_ns;
    w->totals.changes_total++;
    w->totals.bytes_total += size;
    if (r->passing.expects_fsync)
        (void)writebehind_request_sync(w, claimer_barrier(&w->claimer));
    writebehind_perform(w, &out);
    return 0;
}

/* Executes @r in the transaction that the buffer has begun, and ends that. False: @r has no outcome
 * and must be synchronous, unless r->fetch names a chunk that it lacks. */
static bool execute(struct writebehind *w, struct store *on, struct request *r,
                    const struct fs_command *c)
{
    const struct touched touched = touched_by(c);
    struct fs_outcome *outcome = &r->passing.outcome;
    uint64_t time_ns = writebehind_next_time(w);
    int rc = write_buffer_apply(on, time_ns, r->bytes, r->size, outcome);
    if (rc == -EREMOTE && r->passing.fetches < FETCHES_MAX && r->fetch.error == 0)
        r->fetch.span = write_buffer_missing(w->buffer, c->ino);
    if (rc || is_without_effect(outcome)) {
        write_buffer_abort(w->buffer);
        return rc == 0 && outcome->error != ERESTART;
    }
    atomic_fetch_add(&w->changes, 1);
    if (r->precede)
        r->precede(r, &touched);
    rc = commit(w, r, *c, time_ns);
    atomic_fetch_add(&w->changes, 1);
    r->passing.is_buffered = rc == 0;
    return rc == 0;
}

/* The outcome of @r, an error included, is valid only if the changes before it are applied. */
static struct step await_confirmation(struct writebehind *w, struct request *r)
{
    if (w->is_closed)
        return end_with(-EIO);
    if (claimer_is_unconfirmed(&w->claimer, r->passing.barrier) && !writebehind_return_early(w, r))
        return wait_for(w, r, WAIT_CONFIRMATION);
    if (r->early.role == EARLY_CLOSE) /* its changes may have become late, and been refused */
        (void)writebehind_fails(w, r);
    r->was_ahead = true;
    return end_with(0);
}

void writebehind_run_again(struct writebehind *w, uint64_t generation, uint64_t number)
{
    struct request *r, *next, *later = w->waiting;
    w->waiting = NULL; /* these requests came first */
    DL_FOREACH_SAFE2(w->unconfirmed, r, next, passing.next)
    {
        if (r->passing.barrier.generation != generation || r->passing.barrier.number < number)
            continue;
        r->passing.is_buffered = false;
        wait_for(w, r, WAIT_BUFFER);
    }
    DL_CONCAT2(w->waiting, later, passing.prev, passing.next);
}

/* A request that is bound to a session may be executed only while that session lasts. */
static bool is_in_session(const struct writebehind *w, const struct request *r)
{
    uint64_t epoch;
    return r->epoch == 0 || (write_buffer_epoch(w->buffer, &epoch) == 0 && epoch == r->epoch);
}

static enum claimer_path choose(struct writebehind *w, const struct claimer_inodes *inodes)
{
    struct reads *reads = w->edges.reads;
    enum claimer_path path = claimer_choose(&w->claimer, reads_may_begin(reads), inodes);
    if (path != CLAIMER_WRITE_BEHIND || !reads_hold_changes(reads))
        return path;
    atomic_store(&w->waits_for_reads, true);
    /* The last of those reads may have woken the loop before the flag was set. */
    return reads_hold_changes(reads) ? CLAIMER_WAIT : path;
}

/* @write could be an append to an earlier end of its file. */
static bool needs_examination(struct store *on, const struct request *r,
                              const struct fs_command *write)
{
    struct inode inode;
    return r->append.examine && doubted_sizes_has(r->append.doubted, write->ino) &&
           (inode_get(on, write->ino, &inode) < 0 || inode.attr.size != write->offset);
}

/* Fills in @d, unless the buffer cannot begin a change. */
static enum claimer_path try_write_behind(struct writebehind *w, struct request *r,
                                          const struct fs_command *c, struct dependencies *d)
{
    struct store *on;
    if (!atomic_load(&w->is_allowed) || atomic_load(&w->is_stopped) || !w->time.is_known ||
        r->is_durable || !claimer_has_generation(&w->claimer) ||
        write_buffer_begin(w->buffer, &on) < 0)
        return CLAIMER_SYNCHRONOUS;
    *d = dependencies_find(on, on->txn, c, write_buffer_extent(w->buffer).generation);
    enum claimer_path path =
        d->is_claimed && is_in_session(w, r) ? choose(w, &d->inodes) : CLAIMER_SYNCHRONOUS;
    if (path == CLAIMER_WRITE_BEHIND && needs_examination(on, r, c))
        path = CLAIMER_SYNCHRONOUS;
    if (path != CLAIMER_WRITE_BEHIND) {
        write_buffer_abort(w->buffer);
        return path;
    }
    return execute(w, on, r, c) ? CLAIMER_WRITE_BEHIND : CLAIMER_SYNCHRONOUS;
}

/* ---- synchronous changes and fsync ---- */

static struct step await_chosen(struct writebehind *w, struct request *r)
{
    if (early_sync_covers(&w->early_sync, r->passing.barrier))
        return end_with(0);
    if (writebehind_request_sync(w, r->passing.barrier))
        writebehind_send(w, &(struct fs_command){.op = FS_FORGET, .flags = FS_ASKS_SYNC});
    return wait_for(w, r, WAIT_BARRIER);
}

/* A late change may have been refused while @r waited. */
static struct step pass_barrier(struct writebehind *w, struct request *r)
{
    if (writebehind_fails(w, r)) {
        r->was_ahead = true;
        return end_with(0);
    }
    return r->bytes ? (struct step){STEP_SUBMIT, 0} : end_with(0);
}

static struct step await_barrier(struct writebehind *w, struct request *r)
{
    if (is_refused(w, r))
        return end_with(-EIO);
    if (!claimer_is_queued(&w->claimer, r->passing.barrier))
        return pass_barrier(w, r);
    if (r->passing.barrier.number > w->claimer.queue.sent) /* before the request for a sync */
        writebehind_send_held(w);
    if (writebehind_awaits_chosen(w, r))
        return await_chosen(w, r);
    struct claimer_effects out = {.count = 0};
    claimer_hurry(&w->claimer, r->passing.barrier, &out);
    writebehind_perform(w, &out);
    return wait_for(w, r, WAIT_BARRIER);
}

static struct step begin_synchronous(struct writebehind *w, struct request *r,
                                     const struct dependencies *d)
{
    r->passing.barrier = claimer_begin(&w->claimer, &r->passing.synchronous, &d->inodes);
    r->passing.dir = d->is_claim_useless ? 0 : d->dir;
    r->passing.file = d->dir && !r->is_durable ? d->file : 0;
    return r->append.examine ? (struct step){STEP_ASK, 0} : await_barrier(w, r);
}

/* Without the lock. This precedes the barrier, so that it normally delays only a FUSE worker. */
static struct step examine(struct writebehind *w, struct request *r)
{
    r->append.examine(r);
    LOCK_UNTIL_RETURN(w);
    return r->cancelled ? end_with(-ECANCELED) : await_barrier(w, r);
}

static void on_synchronous_end(struct request *r, int error, const struct fs_outcome *outcome)
{
    struct writebehind *w = r->passing.writebehind;
    /* A lock that has to wait shows that this host does not use the file alone. */
    bool may_claim = error == 0 && !is_without_effect(outcome) &&
                     outcome->verdict != FS_LOCK_QUEUED && atomic_load(&w->is_allowed);
    struct claimer_effects out = {.count = 0};
    pthread_mutex_lock(&w->lock);
    if (error == 0 &&
        !r->was_ahead) /* an inherited result may come from an old slot that is replayed */
        writebehind_note_time(w, !r->passing.is_inherited);
    may_claim &= !w->is_removal_due;
    claimer_end(&w->claimer, &r->passing.synchronous, may_claim ? r->passing.dir : 0,
                clock_now_ns(), &out);
    if (may_claim && r->passing.file)
        claimer_on_written(&w->claimer, r->passing.file, r->passing.dir, clock_now_ns(), &out);
    writebehind_perform(w, &out);
    pthread_mutex_unlock(&w->lock);
    r->passing.intercept = NULL;
    r->complete(r, error, outcome);
}

static void on_submitted_end(struct request *r, int error, const struct fs_outcome *outcome)
{
    struct writebehind *w = r->passing.writebehind;
    on_synchronous_end(r, error, outcome);
    writebehind_continue(w);
}

/* ---- steps ---- */

/* A write that an fsync will follow starts the sync itself: it asks for one, or it is synchronous.
 * True: the latter. Behind queued changes, a synchronous write would wait for the disks twice. */
static bool anticipate_fsync(struct writebehind *w, struct request *r, const struct fs_command *c)
{
    if (c->op != FS_WRITE || r->passing.has_waited ||
        !synced_files_on_write(&w->synced_files, c->ino))
        return false;
    r->passing.expects_fsync = c->data_size <= EARLY_SYNC_WRITE_MAX && writebehind_syncs_early(w);
    return !r->passing.expects_fsync && write_buffer_is_empty(w->buffer);
}

static struct step start(struct writebehind *w, struct request *r)
{
    struct fs_command c;
    struct dependencies d = {.dir = 0};
    if (r->cancelled)
        return end_with(-ECANCELED);
    if (is_refused(w, r))
        return end_with(-EIO);
    if (write_buffer_extent(w->buffer).former_node) /* it is not known yet whether any is lost */
        return wait_for(w, r, WAIT_BUFFER);
    if (writebehind_fails(w, r)) {
        r->was_ahead = true;
        return end_with(0);
    }
    if (r->early.role == EARLY_CLOSE) {
        const struct claimer_queue *q = &w->claimer.queue;
        r->passing.barrier = (struct barrier_position){q->generation, q->returned};
        return await_confirmation(w, r);
    }
    if (!r->bytes) {
        synced_files_on_fsync(&w->synced_files, r->synced_ino);
        early_sync_on_fsync(&w->early_sync);
        r->passing.barrier = claimer_barrier(&w->claimer);
        r->passing.outcome = (struct fs_outcome){.error = 0};
        return await_barrier(w, r);
    }
    if (fs_command_decode(r->bytes, r->size, &c) < 0)
        return end_with(-EBADMSG);
    if (anticipate_fsync(w, r, &c)) {
        d = dependencies_find_in_store(w->edges.store, &c);
        d.dir = 0; /* no reason to claim it */
        return begin_synchronous(w, r, &d);
    }
    switch (try_write_behind(w, r, &c, &d)) {
    case CLAIMER_WRITE_BEHIND:
        writebehind_follow_walk(w, d.visited, false);
        r->passing.barrier = claimer_barrier(&w->claimer);
        return await_confirmation(w, r);
    case CLAIMER_WAIT:
        return wait_for(w, r, WAIT_BUFFER);
    case CLAIMER_SYNCHRONOUS:
        break;
    }
    if (r->fetch.span.count > 0)
        return (struct step){STEP_FETCH, 0};
    if (!d.dir)
        d = dependencies_find_in_store(w->edges.store, &c);
    if (!r->is_durable)
        writebehind_follow_walk(w, d.visited, true);
    return begin_synchronous(w, r, &d);
}

static void reply(struct writebehind *w, struct request *r, int error)
{
    const struct fs_outcome outcome = r->passing.outcome; /* complete() may free @r */
    uint64_t call = r->passing.is_buffered ? r->call : 0;
    if (call)
        (void)FAULT_STEP("answer", "ahead");
    r->complete(r, error, error ? NULL : &outcome);
    if (call)
        write_buffer_on_replied(w->buffer, call);
}

static void perform_step(struct writebehind *w, struct request *r, struct step step)
{
    if (step.kind == STEP_ASK)
        step = examine(w, r);
    if (step.kind == STEP_SUBMIT) {
        r->passing.intercept = on_submitted_end;
        clients_submit(w->edges.clients, r);
    } else if (step.kind == STEP_FETCH) {
        r->fetch.purpose = FETCH_FOR_WRITE;
        w->edges.fetch(w->edges.context, r);
    } else if (step.kind == STEP_END && r->passing.synchronous.is_registered) {
        const struct fs_outcome refusal = r->passing.outcome; /* complete() may free @r */
        ASSERT(step.error < 0 || refusal.error);
        on_synchronous_end(r, step.error, step.error ? NULL : &refusal);
    } else if (step.kind == STEP_END) {
        reply(w, r, step.error);
    }
}

/* The first request of @list that @retry lets continue. It is taken out of the list. */
static struct request *take_from(struct writebehind *w, struct request *list,
                                 struct step (*retry)(struct writebehind *w, struct request *r),
                                 struct step *step)
{
    struct request *r, *next;
    DL_FOREACH_SAFE2(list, r, next, passing.next)
    {
        *step = retry(w, r);
        if (step->kind != STEP_WAIT) {
            take_out(r);
            return r;
        }
    }
    return NULL;
}

/* Only barriers can continue while no change can be buffered. */
static struct step start_without_room(struct writebehind *w, struct request *r)
{
    return r->bytes ? (struct step){STEP_WAIT, 0} : start(w, r);
}

static struct request *take_next(struct writebehind *w, struct step *step)
{
    static const struct claimer_inodes none;
    struct request *r = take_from(w, w->unconfirmed, await_confirmation, step);
    if (r)
        return r;
    const struct claimer_queue *q = &w->claimer.queue;
    if (reads_hold_changes(w->edges.reads) &&
        q->confirmed + claimer_count_returned(&w->claimer) == q->last)
        reads_on_confirmed(w->edges.reads);
    r = take_from(w, w->behind, await_barrier, step);
    if (r || !w->waiting)
        return r;
    /* While no change at all can be buffered, each attempt would only cost a transaction. */
    bool is_full = !w->is_closed && choose(w, &none) == CLAIMER_WAIT;
    return take_from(w, w->waiting, is_full ? start_without_room : start, step);
}

void writebehind_continue(struct writebehind *w)
{
    struct request *r;
    do {
        struct step step = {STEP_WAIT, 0};
        pthread_mutex_lock(&w->lock);
        r = take_next(w, &step);
        pthread_mutex_unlock(&w->lock);
        if (r)
            perform_step(w, r, step);
    } while (r);
}

/* ---- from the mount ---- */

/* The previous daemon gave @r a sequence number, after its barrier was clear. If that command is
 * refused, @r gets a new number, and is then in flight while changes are buffered again. */
static struct step resume_synchronous(struct writebehind *w, struct request *r)
{
    struct fs_command c;
    if (fs_command_decode(r->bytes, r->size, &c) < 0)
        return end_with(-EBADMSG);
    const struct dependencies d = dependencies_find_in_store(w->edges.store, &c);
    r->passing.is_inherited = true;
    r->passing.barrier = claimer_begin(&w->claimer, &r->passing.synchronous, &d.inodes);
    return (struct step){STEP_SUBMIT, 0};
}

void writebehind_submit(struct writebehind *w, struct request *r)
{
    pthread_mutex_lock(&w->lock);
    r->passing = (struct passing){.writebehind = w};
    struct passing *p = &r->passing;
    struct step step;
    if (r->call && clients_has_heir(w->edges.clients, r->call)) {
        step = resume_synchronous(w, r);
    } else {
        p->is_buffered = write_buffer_find_outcome(w->buffer, r->call, &p->outcome, &p->barrier);
        step = p->is_buffered ? await_confirmation(w, r) : start(w, r);
    }
    pthread_mutex_unlock(&w->lock);
    perform_step(w, r, step);
}

void writebehind_on_fetched(struct writebehind *w, struct request *r)
{
    pthread_mutex_lock(&w->lock);
    r->fetch.span.count = 0;
    r->passing.fetches++;
    r->passing.has_waited = true;
    struct step step = start(w, r);
    pthread_mutex_unlock(&w->lock);
    perform_step(w, r, step);
}

bool writebehind_has_call(struct writebehind *w, uint64_t call)
{
    struct passing p;
    pthread_mutex_lock(&w->lock);
    bool has = clients_has_heir(w->edges.clients, call) ||
               write_buffer_find_outcome(w->buffer, call, &p.outcome, &p.barrier);
    pthread_mutex_unlock(&w->lock);
    return has;
}

/* A buffered change cannot be withdrawn: its request ends once it is confirmed or discarded. */
void writebehind_cancel(struct writebehind *w, struct request *r)
{
    pthread_mutex_lock(&w->lock);
    bool waits = r->passing.list && !r->passing.is_buffered;
    if (waits)
        take_out(r);
    r->cancelled = true;
    pthread_mutex_unlock(&w->lock);
    if (!waits) {
        clients_cancel(w->edges.clients, r);
        return;
    }
    perform_step(w, r, end_with(-ECANCELED));
}
