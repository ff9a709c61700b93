#include "fs/fuse/frontend_call.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/assert.h"
#include "base/clock.h"
#include "fs/fuse/frontend_reply.h"
#include "fs/fuse/lock_queue.h"
#include "fs/fuse/refused_pages.h"
#include "fs/fuse/system/interruption.h"

enum { SIGNAL_CHECKS_MAX = 32 }; /* per tick */

struct call *call_new(struct frontend *f, fuse_req_t fuse, size_t name_room)
{
    struct call *c = calloc(1, sizeof(*c) + name_room);
    if (!c) {
        fuse_reply_err(fuse, ENOMEM);
        return NULL;
    }
    c->frontend = f;
    c->fuse = fuse;
    c->caller = fuse_req_ctx(fuse)->pid;
    atomic_init(&c->refs, 2);
    frontend_ref(f);
    return c;
}

struct call *call_new_read(const struct read_op *op)
{
    struct call *c = call_new(fuse_req_userdata(op->fuse), op->fuse, op->name_size + 1);
    if (!c)
        return NULL;
    c->u.read = *op;
    c->u.read.name = c->name;
    if (op->name_size > 0)
        memcpy(c->name, op->name, op->name_size);
    return c;
}

/* ---- unlocks, which come after what was abandoned ---- */

void call_submit(struct call *c)
{
    struct frontend_backend *backend = &c->frontend->config.backend;
    request_set_wait(&c->request, WAIT_NONE);
    if (c->is_lock || c->is_certain)
        lock_queue_submit(c->frontend, c->u.lock.ino, &c->request, c->is_certain);
    else
        backend->submit(backend->context, &c->request);
}

void call_submit_unlock(struct call *c)
{
    struct frontend *f = c->frontend;
    pthread_mutex_lock(&f->calls.lock);
    bool has_to_wait = f->calls.abandoned > 0;
    if (has_to_wait) {
        LL_APPEND2(f->calls.unlocks, c, later);
        request_set_wait(&c->request, WAIT_ABANDONED);
    }
    pthread_mutex_unlock(&f->calls.lock);
    if (!has_to_wait)
        call_submit(c);
}

struct request_early call_descriptor(uint64_t ino, uint64_t handle)
{
    return (struct request_early){.handle = handle, .ino = handle_is_writable(handle) ? ino : 0};
}

int call_descriptor_error(const struct frontend *f, uint64_t ino, uint64_t handle)
{
    return refusals_descriptor_error(f->config.refusals, call_descriptor(ino, handle).ino, handle);
}

uint64_t calls_last_returned(const struct frontend *f)
{
    return f->config.layer ? write_buffer_last_returned(f->config.layer) : 0;
}

bool calls_are_unconfirmed(const struct frontend *f, uint64_t last_returned)
{
    return f->config.layer && write_buffer_is_unconfirmed(f->config.layer, last_returned);
}

int call_unlock_error(const struct call *c)
{
    if (calls_are_unconfirmed(c->frontend, c->u.lock.last_returned))
        return EIO;
    return c->op == FS_LOCK_LEAVE ? call_descriptor_error(c->frontend, c->u.lock.ino, c->u.lock.as.handle)
                                  : 0;
}

void unlocks_hold(struct call_lists *l)
{
    LOCK_UNTIL_RETURN(l);
    l->abandoned++;
}

void unlocks_let_go(struct call_lists *l)
{
    struct call *c = NULL;
    pthread_mutex_lock(&l->lock);
    ASSERT(l->abandoned > 0);
    if (--l->abandoned == 0) {
        c = l->unlocks;
        l->unlocks = NULL;
    }
    pthread_mutex_unlock(&l->lock);
    while (c) {
        struct call *later = c->later; /* it may end at once */
        c->later = NULL;
        call_submit(c);
        c = later;
    }
}

static void release_unlocks(struct call *c)
{
    if (atomic_exchange(&c->holds_unlocks, false))
        unlocks_let_go(&c->frontend->calls);
}

void call_on_applied(struct call *c)
{
    atomic_store(&c->is_applied, true);
    release_unlocks(c);
}

/* The file of a lock request or a change; 0 if it has none. */
static uint64_t file_of(const struct call *c)
{
    return c->is_lock ? c->u.lock.ino : c->op ? c->u.change.ino : 0;
}

static void hold_unlocks_for(struct call *c)
{
    if (file_of(c))
        lock_queue_hold(c->frontend, file_of(c));
    if (c->is_lock)
        return;
    unlocks_hold(&c->frontend->calls);
    atomic_store(&c->holds_unlocks, true);
    if (atomic_load(&c->is_applied))
        release_unlocks(c);
}

void call_unref(struct call *c)
{
    if (atomic_fetch_sub(&c->refs, 1) != 1)
        return;
    struct frontend *f = c->frontend;
    if (c->is_abandoned && file_of(c))
        lock_queue_release(f, file_of(c));
    release_unlocks(c);
    if (c->is_lock && c->u.lock.change) { /* it never began */
        atomic_store(&c->u.lock.change->refs, 1);
        call_unref(c->u.lock.change);
    }
    free(c->request.bytes);
    free(c);
    frontend_unref(f);
}

void call_leave_open(struct call *c)
{
    LOCK_UNTIL_RETURN(&c->frontend->calls);
    c->awaits_gate = true;
}

/* ---- lists ---- */

static void list_remove_locked(struct call *c)
{
    ASSERT(c->list);
    DL_DELETE(*c->list, c);
    c->list = NULL;
}

static void list_add_locked(struct call *c, struct call **list)
{
    if (c->since_ns == 0) /* under the lock: except for restarted reads, in order of time */
        c->since_ns = clock_now_ns();
    DL_APPEND(*list, c);
    c->list = list;
}

void call_move_locked(struct call *c, struct call **list)
{
    list_remove_locked(c);
    c->since_ns = 0;
    list_add_locked(c, list);
}

bool call_claim_locked(struct call *c)
{
    if (!atomic_exchange(&c->is_claimable, false))
        return false;
    list_remove_locked(c);
    return true;
}

static bool claim(struct call *c)
{
    LOCK_UNTIL_RETURN(&c->frontend->calls);
    return call_claim_locked(c);
}

/* After this no interrupt callback runs or will run; it waits for one that does. Not from within
 * it, nor under a lock that it takes. */
void call_disarm(struct call *c)
{
    fuse_req_interrupt_func(c->fuse, NULL, NULL);
}

bool call_claim(struct call *c)
{
    if (!claim(c))
        return false;
    call_disarm(c);
    uint32_t refs = atomic_fetch_sub(&c->refs, 1);
    ASSERT(refs > 1);
    return true;
}

/* The early reply and the outcome can come in either order. The later one withdraws the loss. */
static void withdraw_loss(struct call *c)
{
    if (atomic_exchange(&c->u.change.may_withdraw, true))
        lost_pages_withdraw(&c->frontend->lost_pages, c->u.change.ino, c->u.change.loss);
}

void call_note_refusal(struct call *c, int error, bool is_fenced)
{
    if (!c->fence.is_writeback)
        return;
    c->u.change.loss = refused_pages_add(
        c->frontend, (struct refused_writeback){c->u.change.ino, c->fence.handle, c->u.change.offset,
                                                c->u.change.size, error, is_fenced});
    withdraw_loss(c);
}

void call_note_late_success(struct call *c)
{
    if (c->fence.is_writeback)
        withdraw_loss(c);
}

/* Claimed, and out of the list. Taken back before the answer: what its caller then does anew must
 * not meet it. An unlock is not taken back; a lock that is queued the node has ended already. */
static void answer_early(struct call *c, int error)
{
    struct frontend_backend *backend = &c->frontend->config.backend;
    call_note_refusal(c, error, false);
    if (c->is_lock && c->u.lock.epoch) {
        c->u.lock.abandoned(c, c->u.lock.epoch);
    } else if (!c->is_certain) {
        c->is_abandoned = c->request.complete != NULL;
        if (c->is_abandoned)
            hold_unlocks_for(c);
        backend->cancel(backend->context, &c->request);
    }
    fuse_reply_err(c->fuse, c->is_certain ? call_unlock_error(c) : error);
    call_unref(c);
}

static enum interrupted_call kind_of(const struct call *c)
{
    if (c->is_lock && (c->u.lock.as.flags & FS_LOCK_WAIT))
        return INTERRUPTED_LOCK_WAIT;
    return c->is_text || (!c->op && c->u.read.reply) ? INTERRUPTED_READ : INTERRUPTED_CHANGE;
}

/* The errno with which a signal ends @c without waiting for a tick, or 0. */
static int immediate_error(const struct call *c)
{
    if (!atomic_load(&c->interrupted) || c->is_certain)
        return 0;
    return interruption_error(c->caller, kind_of(c), 0);
}

/* From libfuse, which holds the request's lock: either a worker that read INTERRUPT, which also
 * holds a reference to the request; or fuse_req_interrupt_func() itself, which does not: an answer,
 * and with it the end of the request, would pull the lock away from under it. Therefore a call is
 * claimable only after that function has returned. */
static void on_interrupt(fuse_req_t fuse, void *context)
{
    struct call *c = context;
    ASSERT(c->fuse == fuse);
    atomic_store(&c->interrupted,
                 true); /* before the look: a signal that comes later is the tick's */
    int error = immediate_error(c);
    if (error && claim(c))
        answer_early(c, error);
}

void call_complete(struct call *c, int error)
{
    if (call_claim(c))
        fuse_reply_err(c->fuse, error);
    call_unref(c);
}

void call_discard(struct call *c, int error)
{
    fuse_reply_err(c->fuse, error);
    call_unref(c);
    call_unref(c);
}

bool call_wait(struct call *c)
{
    struct frontend *f = c->frontend;
    pthread_mutex_lock(&f->calls.lock);
    list_add_locked(c, &f->calls.waiting);
    pthread_mutex_unlock(&f->calls.lock);
    fuse_req_interrupt_func(c->fuse, on_interrupt, c);
    atomic_store(&c->is_claimable, true);
    /* on_interrupt() and frontend_stop() first set their flag, and then claim: either they or these
     * checks find the call. */
    int error = immediate_error(c);
    if (error)
        call_complete(c, error);
    else if (atomic_load(&f->stopping) && !c->is_certain)
        call_complete(c, EIO);
    else
        return true;
    return false;
}

/* Returns the errno that ends @c now, or 0. */
typedef int due_error_fn(struct call *c, uint64_t now_ns, uint64_t limit_ns);

static void answer_due(struct call_lists *l, due_error_fn *due_error, uint64_t now_ns,
                       uint64_t limit_ns)
{
    struct call *claimed = NULL, *c, *after;
    pthread_mutex_lock(&l->lock);
    struct call *lists[] = {l->waiting, l->queued};
    for (size_t i = 0; i < ARRAY_COUNT(lists); i++) {
        DL_FOREACH_SAFE(lists[i], c, after)
        {
            int error = due_error(c, now_ns, limit_ns);
            if (error && call_claim_locked(c)) {
                c->early_error = error;
                DL_APPEND(claimed, c);
            }
        }
    }
    pthread_mutex_unlock(&l->lock);
    DL_FOREACH_SAFE(claimed, c, after)
    {
        call_disarm(c);
        answer_early(c, c->early_error);
    }
}

void calls_fail_matching(struct call_lists *l, bool (*matches)(const struct call *c, const void *context),
                         const void *context)
{
    struct call *claimed = NULL, *c, *after;
    pthread_mutex_lock(&l->lock);
    DL_FOREACH_SAFE(l->waiting, c, after)
    {
        if (matches(c, context) && call_claim_locked(c))
            DL_APPEND(claimed, c);
    }
    pthread_mutex_unlock(&l->lock);
    DL_FOREACH_SAFE(claimed, c, after)
    {
        call_disarm(c);
        answer_early(c, EIO);
    }
}

/* Always 0 for a queued lock. It waits for another process, not for a majority; and after a signal
 * locks_interrupt() tells its caller whether it has the lock. Also for a granted lock, because its
 * owner's previous lock could not be restored. */
static uint64_t waited_ns(const struct call *c, uint64_t now_ns)
{
    if (c->is_lock && atomic_load(&c->request.wait.reason) == WAIT_PAGES)
        return 0;
    return c->list != &c->frontend->calls.queued && now_ns >= c->since_ns ? now_ns - c->since_ns : 0;
}

static int timeout_error(struct call *c, uint64_t now_ns, uint64_t timeo_ns)
{
    if (timeo_ns == 0)
        return EIO;
    if (waited_ns(c, now_ns) < timeo_ns)
        return 0;
    c->frontend->calls.timed_out_ns = now_ns;
    return EIO;
}

void calls_fail(struct call_lists *l, uint64_t now_ns, uint64_t timeo_ns)
{
    answer_due(l, timeout_error, now_ns, timeo_ns);
}

static int overdue_change_error(struct call *c, uint64_t now_ns, uint64_t limit_ns)
{
    bool is_change = (c->op || c->is_sync) && !c->fence.is_writeback;
    return is_change && waited_ns(c, now_ns) >= limit_ns ? EIO : 0;
}

void calls_fail_changes(struct call_lists *l, uint64_t now_ns, uint64_t limit_ns)
{
    answer_due(l, overdue_change_error, now_ns, limit_ns);
}

/* The kernel sends INTERRUPT once: what comes after a harmless signal is for us to see. */
static int signal_error(struct call *c, uint64_t now_ns, uint64_t close_patience_ns)
{
    struct call_lists *l = &c->frontend->calls;
    const uint64_t waited = waited_ns(c, now_ns);
    bool is_interrupted = atomic_load(&c->interrupted);
    if (!(is_interrupted || (c->is_close && waited >= close_patience_ns)) ||
        c->signal_round == l->signal_round || l->signal_checks_left == 0)
        return 0;
    c->signal_round = l->signal_round;
    l->signal_checks_left--;
    if (is_interrupted)
        return interruption_error(c->caller, kind_of(c), waited);
    return interruption_is_killed(c->caller) ? EINTR : 0;
}

/* Each check reads /proc under the lock. With many interrupted calls, a round over all of them
 * therefore takes several ticks. */
void calls_interrupt(struct call_lists *l, uint64_t now_ns)
{
    l->signal_round += l->signal_checks_left > 0 || l->signal_round == 0;
    l->signal_checks_left = SIGNAL_CHECKS_MAX;
    answer_due(l, signal_error, now_ns, INTERRUPT_PATIENCE_NS);
}

void calls_view(struct call_lists *l, struct frontend_view *view)
{
    uint64_t now_ns = clock_now_ns();
    LOCK_UNTIL_RETURN(l);
    view->timed_out_ns = l->timed_out_ns;
    for (const struct call *c = l->waiting; c; c = c->next) {
        view->interrupted += atomic_load(&c->interrupted);
        view->waiting += !c->is_text;
        if (!c->is_text && now_ns > c->since_ns + view->oldest_ns)
            view->oldest_ns = now_ns - c->since_ns;
    }
}

static void describe(const struct call *c, struct frontend_wait *out)
{
    const struct wait_state *wait = &c->request.wait;
    *out = (struct frontend_wait){
        .thread = c->caller, .since_ns = c->since_ns, .reason = atomic_load(&wait->reason)};
    out->generation = atomic_load(&wait->generation);
    out->slot = atomic_load(&wait->slot);
    out->epoch = atomic_load(&wait->epoch);
    out->sequence = atomic_load(&wait->sequence);
    bool has_command = c->op && wait_is_in_node(out->reason);
    if (c->is_lock || c->is_certain) {
        out->what = has_command ? fs_op_name(c->op) : c->is_lock ? "lock" : "unlock";
        out->ino = c->u.lock.ino;
        out->lock = c->u.lock.as;
    } else if (!c->op) {
        out->what = c->u.read.what ? c->u.read.what : "read";
        out->ino = c->u.read.ino;
        if (strcmp(out->what, "lookup") == 0) /* another name is no file's */
            memcpy(out->name, c->name, c->u.read.name_size);
    } else if (has_command) {
        out->what = fs_op_name(c->op);
        out->ino = c->u.change.parent ? c->u.change.parent : c->u.change.ino;
        memcpy(out->name, c->name, strlen(c->name));
    } else {
        out->ino = c->u.change.ino;
    }
}

uint32_t frontend_waits(struct frontend *f, struct frontend_wait *list, uint32_t room)
{
    uint32_t count = 0;
    LOCK_UNTIL_RETURN(&f->calls);
    for (const struct call *c = f->calls.waiting; c; c = c->next)
        if (!c->is_text && count++ < room)
            describe(c, &list[count - 1]);
    for (const struct call *c = f->calls.queued; c; c = c->next)
        if (count++ < room)
            describe(c, &list[count - 1]);
    return count;
}

void calls_restart_reads(struct frontend *f, bool (*is_due)(const struct call *c, uint64_t now_ns),
                         uint64_t now_ns, void (*serve)(const struct read_op *op))
{
    struct call *claimed = NULL, *c, *next;
    pthread_mutex_lock(&f->calls.lock);
    DL_FOREACH_SAFE(f->calls.waiting, c, next)
    {
        if (is_due(c, now_ns) && call_claim_locked(c))
            DL_APPEND(claimed, c);
    }
    pthread_mutex_unlock(&f->calls.lock);
    DL_FOREACH_SAFE(claimed, c, next)
    {
        call_disarm(c);
        f->config.backend.cancel(f->config.backend.context, &c->request);
        c->u.read.since_ns = c->since_ns; /* for timeo */
        serve(&c->u.read);
        call_unref(c);
    }
}
