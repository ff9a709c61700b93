#include "fs/fuse/locks/frontend_lock.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>

#include <utlist.h>

#include "base/assert.h"
#include "base/level.h"
#include "base/log.h"
#include "fs/fuse/frontend_call.h"
#include "fs/fuse/settle.h"
#include "fs/fuse/frontend_reply.h"
#include "fs/fuse/lock_queue.h"
#include "fs/fuse/buffered.h"
#include "fs/fuse/locks/database_guard.h"
#include "fs/fuse/locks/fencing.h"
#include "fs/fuse/locks/frontend_closes.h"
#include "fs/fuse/frontend_ops.h"
#include "fs/fuse/locks/host_memory.h"
#include "fs/fuse/locks/lock_request.h"
#include "fs/fuse/locks/lock_yield.h"
#include "fs/fuse/locks/lost_databases.h"
#include "fs/fuse/locks/refused_handles.h"
#include "fs/fuse/sqlite/format.h"
#include "fs/fuse/sqlite/locks.h"
#include "fs/fuse/sqlite/turns.h"
#include "fs/store/read/lock_query.h"

#define TRY_NS_MAX (1500 * NS_PER_MS) /* until a lock that may be closed is taken for held */
#define EXPIRY_S_MAX 5 /* after lock-timeout, until the session of a silent host has expired */

/* ---- commands that no caller waits for, such as an unlock after a process has exited ---- */

struct order;
/* @outcome is NULL if the node is stopping. */
typedef void ordered_fn(const struct order *o, const struct fs_outcome *outcome);

struct order {
    struct request request;
    struct frontend *frontend; /* NULL: it bypasses the lock queue, because the frontend is being freed */
    uint64_t ino;
    struct fs_lock lock;
    ordered_fn *done;
    struct order *next;
};

static void order_complete(struct request *request, int error, const struct fs_outcome *outcome)
{
    struct order *o = container_of(request, struct order, request);
    if (o->done)
        o->done(o, error ? NULL : outcome);
    if (o->frontend) {
        lock_queue_done(o->frontend, o->ino);
        frontend_unref(o->frontend);
    }
    free(o->request.bytes);
    free(o);
}

/* Puts @command in front of the list @next. */
static struct order *order_new(struct frontend *f, const struct fs_command *command,
                               ordered_fn *done, struct order *next)
{
    struct order *o = malloc(sizeof *o);
    ASSERT(o);
    *o = (struct order){{.complete = order_complete}, f, command->ino, command->lock, done, next};
    if (f)
        frontend_ref(f);
    int rc = request_encode(&o->request, command);
    ASSERT(rc == 0); /* it allocates a few hundred bytes */
    return o;
}

/* Not under calls.lock, because an order may complete immediately. */
static void orders_submit(struct frontend *f, struct order *list)
{
    for (struct order *next; list; list = next) {
        next = list->next;
        lock_queue_submit(f, list->ino, &list->request, false);
    }
}

static void order_lock(struct frontend *f, enum fs_op op, uint64_t ino, const struct fs_lock *l,
                       ordered_fn *done)
{
    const struct fs_command command = {.op = op, .ino = ino, .lock = *l};
    orders_submit(f, order_new(f, &command, done, NULL));
}

/* ---- locks ---- */

static struct locked_key key_of(const struct call *c)
{
    return locked_key_of(c->u.lock.ino, &c->u.lock.as);
}

static void on_given_back(const struct order *o, const struct fs_outcome *outcome)
{
    fencing_on_unlocked(o->frontend);
    if (outcome && outcome->verdict == FS_LOCK_NOTHING_LEFT)
        locked_nothing_left(o->frontend->locked, o->ino, o->lock.handle);
}

/* @l was, or may have been, granted after its caller had gone: the open file, which others may
 * still have (a shell whose child was killed), would keep it. Not where its owner knows of another
 * lock, which would go too. What is asked for later has a higher id, and stays. */
static void give_back(struct frontend *f, uint64_t ino, const struct fs_lock *l)
{
    if (!(l->flags & FS_LOCK_PROBE) && !locked_is_told(f->locked, locked_key_of(ino, l)))
        order_lock(f, FS_UNLOCK, ino, l, on_given_back);
}

static void on_gone(const struct order *o, const struct fs_outcome *outcome)
{
    if (outcome && outcome->verdict != FS_LOCK_CANCELLED) /* the cancel may have come too late */
        give_back(o->frontend, o->ino, &o->lock);
    lock_queue_release(o->frontend, o->ino);
}

/* Cancel a lock, queued in session @epoch, whose caller has gone. It may still be granted until
 * then: unlocks by the close have to come after that. */
static void abandon(struct call *c, uint64_t epoch)
{
    locked_answer(c->frontend->locked, key_of(c), epoch);
    lock_queue_hold(c->frontend, c->u.lock.ino);
    order_lock(c->frontend, FS_LOCK_CANCEL, c->u.lock.ino, &c->u.lock.as, on_gone);
}

/* Move @c to the queued locks. False: it was answered meanwhile. */
static bool queue_call(struct call *c, uint64_t epoch)
{
    struct frontend *f = c->frontend;
    LOCK_UNTIL_RETURN(&f->calls);
    if (!c->list)
        return false;
    c->u.lock.epoch = epoch;
    call_move_locked(c, &f->calls.queued);
    request_set_wait(&c->request, WAIT_LOCK);
    return true;
}

/* Records that the lock of @c was granted in session @epoch, or was refused with the errno @error.
 * It is taken back if another host shares memory by that file, or if its owner has lost the database
 * in the meantime. Returns the errno of the reply. */
static int record_verdict(const struct call *c, int error, uint64_t epoch)
{
    struct frontend *f = c->frontend;
    const struct fs_lock *l = &c->u.lock.as;
    if (!error && !(l->flags & FS_LOCK_PROBE) && database_guard_refuses_lock(f, c->u.lock.ino, l)) {
        locked_answer(f->locked, key_of(c), epoch);
        order_lock(f, FS_UNLOCK, c->u.lock.ino, l, on_given_back);
        return EIO;
    }
    bool is_elsewhere =
        !error && c->u.lock.is_memorys &&
        host_memory_is_elsewhere(f->config.store, f->config.node_id, c->u.lock.ino, l->start);
    locked_answer(f->locked, key_of(c), error ? 0 : epoch);
    if (!error && !is_elsewhere && !(l->flags & FS_LOCK_PROBE)) {
        locked_renew(f->locked, key_of(c), c->u.lock.revocations);
        refused_handles_remove(&f->fencing.refused_handles, 0,
                               (uint16_t)(l->flags >> FS_LOCK_SERVICE_SHIFT));
    }
    if (is_elsewhere)
        order_lock(f, FS_UNLOCK, c->u.lock.ino, l, on_given_back);
    return is_elsewhere ? EAGAIN : error;
}

static struct call *encode_lock(struct call *c)
{
    struct fs_command command = {.op = FS_LOCK,
                                 .ino = c->u.lock.ino,
                                 .lock = c->u.lock.as,
                                 .name = c->u.lock.unit,
                                 .name_size = (uint32_t)strlen(c->u.lock.unit)};
    if (store_level(c->frontend->config.store) >= LEVEL_LOST_LOCKS)
        command.device = c->frontend->device_minor;
    int rc = request_encode(&c->request, &command);
    ASSERT(rc == 0);
    c->fence.is_named = false;
    return c;
}

static void lock_complete(struct request *request, int error, const struct fs_outcome *outcome);

/* Ask for each queued lock (@repeats: of repeated calls) under its old id: the log queues or grants
 * an id only once. If its handle held a lock in a former session, the answer is EIO. */
static void ask_again(struct frontend *f, bool repeats)
{
    struct call *again = NULL, *c, *after;
    pthread_mutex_lock(&f->calls.lock);
    DL_FOREACH_SAFE(f->calls.queued, c, after)
    {
        if ((repeats && !c->u.lock.is_repeat) || c->u.lock.awaits_local)
            continue;
        call_move_locked(c, &f->calls.waiting);
        c->u.lock.is_repeat = false;
        c->u.lock.epoch = 0;
        c->u.lock.cancelling = false;
        c->request = (struct request){.complete = lock_complete, .awaits_terms = true};
        atomic_fetch_add(&c->refs, 1);
        c->later = again;
        again = c;
    }
    pthread_mutex_unlock(&f->calls.lock);
    while ((c = again)) {
        again = c->later;
        c->later = NULL;
        c->request.epoch =
            fencing_bind(f, locked_look(f->locked, c->u.lock.ino, c->u.lock.as.handle).epoch);
        fencing_submit(encode_lock(c));
    }
}

static void find_conflict(fuse_req_t fuse, uint64_t ino, const struct fs_lock *lock);

/* After a probe, any closed lock in its way has been released, and F_GETLK reads again. */
static void reply_lock(struct call *c, int error)
{
    struct call *change = c->u.lock.change;
    c->u.lock.change = NULL;
    if (change) {
        c->u.lock.on_verdict(change, error);
        return;
    }
    if (error == 0)
        locked_tell(c->frontend->locked, key_of(c));
    if (error == 0 && !(c->u.lock.as.flags & FS_LOCK_PROBE))
        sqlite_locks_on_granted(c->frontend, c->u.lock.ino, &c->u.lock.as);
    if (c->u.lock.as.flags & FS_LOCK_PROBE)
        find_conflict(c->fuse, c->u.lock.ino, &c->u.lock.as);
    else
        fuse_reply_err(c->fuse, error);
}

static int errno_of(int error, const struct fs_outcome *outcome)
{
    if (error < 0)
        return error == -ENOMEM ? ENOMEM : EIO;
    if (outcome->error)
        return outcome->error;
    return outcome->verdict == FS_LOCK_GRANTED ? 0 : EAGAIN;
}

static void reply_granted(struct call *c, const struct fs_outcome *refresh)
{
    bool is_awaited = call_claim(c);
    if (!is_awaited || refresh->error)
        give_back(c->frontend, c->u.lock.ino, &c->u.lock.as);
    if (is_awaited)
        reply_lock(c, refresh->error);
    call_unref(c);
}

/* Takes the node's reference to @c. A fatal signal can end the call while its reply is held. */
static void end_lock(struct call *c, int error, uint64_t epoch)
{
    bool guards_data = !c->u.lock.change && !(c->u.lock.as.flags & FS_LOCK_PROBE);
    if (sqlite_turns_must_yield(c, error)) {
        if (!error)
            order_lock(c->frontend, FS_UNLOCK, c->u.lock.ino, &c->u.lock.as, on_given_back);
        sqlite_turns_wait(c);
        return;
    }
    error = record_verdict(c, error, epoch);
    if (error) {
        if (call_claim(c))
            reply_lock(c, error);
        call_unref(c);
    } else if (!guards_data || !settle_holds_lock(c, reply_granted)) {
        reply_granted(c, &(struct fs_outcome){0});
    }
}

static void lock_complete(struct request *request, int error, const struct fs_outcome *outcome)
{
    struct call *c = container_of(request, struct call, request);
    lock_queue_done(c->frontend, c->u.lock.ino);
    if (fencing_on_result(c, error, &outcome))
        return;
    if (error == 0 && outcome->error == 0 && outcome->verdict == FS_LOCK_QUEUED) {
        if (!queue_call(c, outcome->epoch))
            abandon(c, outcome->epoch);
        else if (c->u.lock.is_repeat) /* queued long ago perhaps, and granted since */
            ask_again(c->frontend, true);
        call_unref(c);
    } else {
        end_lock(c, errno_of(error, outcome), error ? 0 : outcome->epoch);
    }
}

/* NULL: no memory, which @fuse was answered. */
static struct call *new_lock_call(fuse_req_t fuse, uint64_t ino, const struct fs_lock *lock)
{
    struct call *c = call_new(fuse_req_userdata(fuse), fuse, 0);
    if (!c)
        return NULL;
    c->op = FS_LOCK;
    c->is_lock = c->fence.applies = true;
    c->u.lock.as = *lock;
    c->u.lock.ino = ino;
    c->u.lock.abandoned = abandon;
    c->u.lock.patience_ns = TRY_NS_MAX;
    c->u.lock.revocations = locked_revocations(c->frontend->locked);
    c->request = (struct request){.complete = lock_complete, .awaits_terms = true};
    return c;
}

static void ask(fuse_req_t fuse, fuse_ino_t ino, const struct fs_lock *lock)
{
    struct frontend *f = fuse_req_userdata(fuse);
    struct locked_fence fence = locked_look(f->locked, ino, lock->handle);
    if (database_guard_refuses_lock(f, ino, lock)) {
        fuse_reply_err(fuse, EIO);
        return;
    }
    if (worker_refuses_change()) {
        fuse_reply_err(fuse, EROFS); /* after ENOLCK, some programs continue without the lock */
        return;
    }
    struct call *c = sqlite_locks_grant(fuse, ino, lock) ? NULL : new_lock_call(fuse, ino, lock);
    if (!c)
        return;
    c->u.lock.is_repeat = worker_self()->asked.is_repeat;
    c->u.lock.is_memorys =
        host_memory_is_asked(&worker_self()->look, c->caller, ino, lock, nullptr);
    c->request.call = call_number(f);
    fencing_name_owner(c);
    c->fence.number = c->u.lock.is_repeat ? 0 : c->request.call;
    c->request.epoch = fencing_bind(f, fence.epoch);
    struct locked_key key = key_of(c);
    const uid_t user = fuse_req_ctx(fuse)->uid; /* an interrupt can free @fuse once @c waits */
    if (locked_ask(f->locked, key) < 0)
        call_discard(c, ENOLCK);
    else if (!call_wait(c))
        locked_answer(f->locked, key, 0);
    else if (sqlite_locks_admit(encode_lock(c)) && sqlite_turns_admit(c, user))
        lock_yield_submit(c, &worker_self()->look);
}

/* The request has no call number, which identifies @change after a takeover. */
void locks_ask_before(struct call *change, uint64_t ino, const struct fs_lock *lock,
                      verdict_fn *on_verdict)
{
    struct frontend *f = change->frontend;
    struct membership m;
    struct call *c = new_lock_call(change->fuse, ino, lock);
    if (!c) {
        call_unref(change);
        call_unref(change);
        return;
    }
    store_membership(f->config.store, &m);
    c->u.lock.change = change;
    c->u.lock.on_verdict = on_verdict;
    c->u.lock.patience_ns = (membership_lock_timeout_s(&m) + EXPIRY_S_MAX) * NS_PER_S;
    c->u.lock.is_repeat = change->u.change.is_resent;
    c->fence.number = change->fence.number;
    fencing_name_owner(c);
    struct locked_key key = key_of(c);
    if (key.ino && locked_ask(f->locked, key) < 0)
        call_discard(c, ENOLCK);
    else if (call_wait(c))
        fencing_submit(encode_lock(c));
    else
        locked_answer(f->locked, key, 0);
}

/* ---- unlocks ---- */

static void unlock_complete(struct request *request, int error, const struct fs_outcome *outcome)
{
    struct call *c = container_of(request, struct call, request);
    lock_queue_done(c->frontend, c->u.lock.ino);
    fencing_on_unlocked(c->frontend);
    /* The lock may have been lost while the owner's unlock waited. */
    if (c->fuse && c->op == FS_UNLOCK)
        locked_give_up(c->frontend->locked, c->u.lock.ino, c->u.lock.as.owner,
                       sqlite_main_parts(&c->u.lock.as));
    if (error == 0 && outcome->verdict == FS_LOCK_NOTHING_LEFT)
        locked_nothing_left(c->frontend->locked, c->u.lock.ino, c->u.lock.as.handle);
    /* ENOLCK: one range would become two. At a stop all that is held ends. */
    call_complete(c, error == 0 && outcome->error ? outcome->error : call_unlock_error(c));
}

static void encode_unlock(struct call *c, enum fs_op op, uint64_t ino, const struct fs_lock *lock)
{
    c->op = op;
    c->is_certain = true;
    c->is_close = op == FS_LOCK_LEAVE;
    c->u.lock.last_returned = calls_last_returned(c->frontend);
    c->u.lock.as = *lock;
    c->u.lock.ino = ino;
    c->request.complete = unlock_complete;
    struct fs_command command = {.op = op, .ino = ino, .lock = *lock};
    int rc = request_encode(&c->request, &command);
    ASSERT(rc == 0);
}

/* An unlock is answered once others can have the lock: whoever hears that a file was closed finds
 * it free. Unless something @may_be_held, there is nothing to do. */
static void unlock(fuse_req_t fuse, enum fs_op op, fuse_ino_t ino, const struct fs_lock *lock,
                   bool may_be_held)
{
    struct frontend *f = fuse_req_userdata(fuse);
    if (!may_be_held) {
        fuse_reply_err(fuse, 0);
        return;
    }
    struct call *c = call_new(f, fuse, 0);
    ASSERT(c); /* it would hold the lock for ever */
    encode_unlock(c, op, ino, lock);
    c->request.call = call_number(f);
    bool waits = call_wait(c);
    ASSERT(waits);
    /* No program waits for a RELEASE, but the kernel has room for only BACKGROUND_MAX of them, its
     * readahead and its writeback together. The next daemon releases a lock without a descriptor. */
    if (op == FS_LOCK_DROP && lock_queue_is_long(f, ino) && call_claim(c))
        fuse_reply_err(fuse, 0);
    call_submit_unlock(c);
}

static uint64_t latest_waiting_call(struct frontend *f)
{
    uint64_t number = 0;
    LOCK_UNTIL_RETURN(&f->calls);
    for (const struct call *c = f->calls.waiting; c; c = c->next)
        number = c->fence.number > number ? c->fence.number : number;
    return number;
}

/* The call has no request of the kernel, so it never waits in a list, and cannot be claimed. */
static struct call *new_unlock(struct frontend *f, enum fs_op op, uint64_t ino,
                               const struct fs_lock *lock)
{
    struct call *c = calloc(1, sizeof *c);
    ASSERT(c);
    c->frontend = f;
    atomic_init(&c->refs, 1);
    frontend_ref(f);
    encode_unlock(c, op, ino, lock);
    return c;
}

static void unlock_record(struct frontend *f, uint64_t ino, const struct fs_lock *record)
{
    struct fs_lock lock = *record;
    lock.flags &= FS_LOCK_REQUEST_BITS;
    call_submit_unlock(new_unlock(f, FS_UNLOCK, ino, &lock));
}

void locks_follow_losses(struct frontend *f)
{
    lost_databases_follow(f, 0, unlock_record);
}

void locks_drop(struct frontend *f, uint64_t ino, uint64_t handle)
{
    const struct fs_lock lock = {.handle = handle, .id = latest_waiting_call(f)};
    fencing_on_lock_closed(f, ino, lock.id);
    if (locked_drop(f->locked, ino, handle))
        call_submit_unlock(new_unlock(f, FS_LOCK_DROP, ino, &lock));
}

static void on_flush(fuse_req_t fuse, fuse_ino_t ino, struct fuse_file_info *file)
{
    struct frontend *f = fuse_req_userdata(fuse);
    fencing_on_close(f, ino, file->lock_owner, 0);
    sqlite_locks_release(f, ino, &(struct fs_lock){.owner = file->lock_owner, .end = LOCK_END_MAX});
    /* A repeat: the daemon that read it first may have forgotten the lock, but not unlocked. */
    bool may_be_held =
        locked_leave(f->locked, ino, file->lock_owner) || worker_self()->asked.is_repeat;
    struct fs_lock lock = {.owner = file->lock_owner, .handle = file->fh, .id = call_number(f)};
    if (may_be_held)
        unlock(fuse, FS_LOCK_LEAVE, ino, &lock, true);
    else
        buffered_on_flush(fuse, ino, file->fh);
}

static void on_release(fuse_req_t fuse, fuse_ino_t ino, struct fuse_file_info *file)
{
    struct frontend *f = fuse_req_userdata(fuse);
    close_file(f, ino, file->fh, file->flags);
    fencing_on_close(f, ino, 0, file->fh);
    sqlite_locks_on_release(f, ino, file->fh);
    sqlite_turns_on_release(f, file->fh);
    bool may_be_held = locked_drop(f->locked, ino, file->fh) || worker_self()->asked.is_repeat;
    const struct fs_lock lock = {.handle = file->fh, .id = call_number(f)};
    unlock(fuse, FS_LOCK_DROP, ino, &lock, may_be_held);
}

/* ---- what the kernel asks ---- */

static void on_setlk(fuse_req_t fuse, fuse_ino_t ino, struct fuse_file_info *file,
                     struct flock *range, int sleeps)
{
    struct frontend *f = fuse_req_userdata(fuse);
    struct fs_lock lock = lock_request_of(f, file, range);
    lock.flags |= sleeps ? FS_LOCK_WAIT : FS_LOCK_TRY;
    if (range->l_type != F_UNLCK && lock_request_is_of_open_file(fuse, &lock))
        lock.flags |= FS_LOCK_OPEN_FILE;
    if (range->l_type != F_UNLCK)
        ask(fuse, ino, &lock);
    else if (sqlite_locks_release(f, ino, &lock))
        fuse_reply_err(fuse, 0);
    else
        unlock(fuse, FS_UNLOCK, ino, &lock, locked_has_owner(f->locked, ino, lock.owner));
}

static void on_flock(fuse_req_t fuse, fuse_ino_t ino, struct fuse_file_info *file, int op)
{
    struct frontend *f = fuse_req_userdata(fuse);
    struct fs_lock lock = {.handle = file->fh,
                           .id = call_number(f),
                           .end = LOCK_END_MAX,
                           .pid = (uint32_t)fuse_req_ctx(fuse)->pid,
                           .flags = FS_LOCK_FLOCK};
    if (op & LOCK_EX)
        lock.flags |= FS_LOCK_EXCLUSIVE;
    lock.flags |= op & LOCK_NB ? FS_LOCK_TRY : FS_LOCK_WAIT;
    if (!(op & LOCK_UN))
        ask(fuse, ino, &lock);
    else
        unlock(fuse, FS_UNLOCK, ino, &lock, locked_look(f->locked, ino, lock.handle).is_locked);
}

/* ---- looking ---- */

static void look_for_conflict(const struct read_op *op, struct store_reader *reader,
                              struct found *found)
{
    struct frontend *f = fuse_req_userdata(op->fuse);
    const struct lock asked = {.as = op->lock, .node = f->config.node_id};
    found->error = store_lock_conflict(reader, op->ino, &asked, &found->u.lock);
    sqlite_locks_find(f, op->ino, &op->lock, &found->u.lock);
}

/* The kernel sends RELEASE after close() has returned, so an OFD lock in the store may be closed
 * already. A probe waits until the host of the lock has reported its closes. It also revokes a
 * silent lock, because some programs only test for another host's lock before they start. */
static void probe(const struct read_op *op)
{
    struct fs_lock lock = op->lock;
    lock.flags |= FS_LOCK_TRY | FS_LOCK_PROBE;
    struct call *c = new_lock_call(op->fuse, op->ino, &lock);
    if (c && call_wait(c))
        fencing_submit(encode_lock(c));
}

/* The pid only where it is one of this host. */
static void reply_conflict(const struct read_op *op, const struct found *found)
{
    struct frontend *f = fuse_req_userdata(op->fuse);
    const struct lock *l = &found->u.lock;
    struct flock range = {.l_type = F_UNLCK, .l_whence = SEEK_SET};
    if ((lock_may_be_closed(l) || (l->as.flags & FS_LOCK_SILENT)) &&
        !(op->lock.flags & FS_LOCK_PROBE)) {
        probe(op);
        return;
    }
    if (l->node) {
        range.l_type = l->as.flags & FS_LOCK_EXCLUSIVE ? F_WRLCK : F_RDLCK;
        range.l_start = (off_t)l->as.start;
        range.l_len = l->as.end == LOCK_END_MAX ? 0 : (off_t)(l->as.end - l->as.start + 1);
        range.l_pid = l->node == f->config.node_id ? (pid_t)l->as.pid : 0;
    }
    fuse_reply_lock(op->fuse, &range);
}

static void find_conflict(fuse_req_t fuse, uint64_t ino, const struct fs_lock *lock)
{
    read_op_serve_later(&(struct read_op){look_for_conflict, reply_conflict, fuse, .what = "getlk",
                                          .ino = ino, .lock = *lock, .needs_quorum = true});
}

static void on_getlk(fuse_req_t fuse, fuse_ino_t ino, struct fuse_file_info *file,
                     struct flock *range)
{
    const struct fs_lock lock = lock_request_of(fuse_req_userdata(fuse), file, range);
    find_conflict(fuse, ino, &lock);
}

void frontend_lock_ops(struct fuse_lowlevel_ops *ops)
{
    ops->getlk = on_getlk;
    ops->setlk = on_setlk;
    ops->flock = on_flock;
    ops->flush = on_flush;
    ops->release = on_release;
}

/* ---- what the cluster tells ---- */

/* The first call in @list that asks for the lock @id, or NULL. Under calls.lock. */
static struct call *find_lock_call(struct call *list, uint64_t id)
{
    while (list && !(list->is_lock && list->u.lock.as.id == id))
        list = list->next;
    return list;
}

/* Undoes queue_call(), and returns the call with a reference. NULL: its caller has gone. */
static struct call *unqueue_call(struct frontend *f, uint64_t id, uint64_t *epoch)
{
    LOCK_UNTIL_RETURN(&f->calls);
    struct call *c = find_lock_call(f->calls.queued, id);
    if (!c || c->u.lock.awaits_local)
        return NULL;
    *epoch = c->u.lock.epoch;
    c->u.lock.epoch = 0;
    atomic_fetch_add(&c->refs, 1);
    call_move_locked(c, &f->calls.waiting);
    return c;
}

static void answer_queued(struct frontend *f, uint64_t id, int error)
{
    uint64_t epoch;
    struct call *c = unqueue_call(f, id, &epoch);
    if (c)
        end_lock(c, error, epoch);
}

/* Tell the others that this host has told of all that was closed here before @slot: the locks that
 * it still has of @ino stand. */
static void tell_stands(struct frontend *f, uint64_t ino, uint64_t slot)
{
    struct fs_command stands = {.op = FS_LOCK_STANDS, .ino = ino, .slot = slot};
    orders_submit(f, order_new(f, &stands, NULL, NULL));
}

void locks_confirm(struct frontend *f, uint64_t ino, uint64_t slot)
{
    closes_await(f, ino, slot, tell_stands);
}

void locks_on_change(struct frontend *f, const struct fs_change *change)
{
    if (change->kind == FS_LOCK_GIVEN)
        lock_yield_end(f, change->node, change->nonce);
    if (change->node != f->config.node_id)
        return;
    if (change->kind == FS_LOCK_GIVEN) {
        answer_queued(f, change->nonce, 0);
    } else if (change->kind == FS_LOCK_DENIED) {
        answer_queued(f, change->nonce, EAGAIN);
    } else if (change->kind == FS_LOCK_DOUBTED) {
        locks_confirm(f, change->ino, change->slot);
    } else if (change->kind == FS_LOCK_TAKEN_AWAY && change->nonce == 0) {
        fencing_on_mount_ended(f);
    } else if (change->kind == FS_LOCK_TAKEN_AWAY) {
        if (change->is_revoked)
            fencing_on_revoked(f, change->ino);
        log_event(LOG_WARN, "event=lock_broken ino=%lu", change->ino);
        locked_break(f->locked, change->ino, change->nonce,
                     change->is_revoked ? FS_LOCK_REVOKED : 0);
        lost_databases_follow(f, change->ino, unlock_record);
    } else {
        locked_lose(f->locked, change->nonce);
        ask_again(f, false);
    }
}

static void note_broken(void *context, uint64_t ino, const struct lock *l, bool is_held)
{
    const struct frontend *f = context;
    if (is_held && l->node == f->config.node_id && (l->as.flags & FS_LOCK_BROKEN))
        locked_break(f->locked, ino, l->as.handle, l->as.flags);
}

void locks_on_installed(struct frontend *f)
{
    struct store_reader *reader;
    if (store_look(f->config.store, &reader) == 0) {
        (void)store_locks(reader, note_broken, f);
        store_look_end(reader);
    }
    fencing_on_revoked(f, 0);
    fencing_on_mount_ended(f);
    locks_follow_losses(f);
    locked_lose(f->locked, fencing_freed_epoch(f));
    ask_again(f, false);
}

/* ---- signals ---- */

static void on_cancelled(const struct order *o, const struct fs_outcome *outcome)
{
    if (outcome && outcome->verdict == FS_LOCK_CANCELLED)
        answer_queued(o->frontend, o->lock.id, o->lock.flags & FS_LOCK_WAIT ? EINTR : EAGAIN);
    /* Else the lock was granted and is answered, or its session ended and it is asked for again. */
}

/* A lock that was not to wait has waited for long: the host that could say whether it is held does
 * not answer, and may be down. */
static bool is_overdue(const struct call *c, uint64_t now_ns)
{
    return !(c->u.lock.as.flags & FS_LOCK_WAIT) && now_ns > c->since_ns + c->u.lock.patience_ns;
}

void locks_interrupt(struct frontend *f)
{
    struct order *cancels = NULL;
    uint64_t now_ns = clock_now_ns();
    pthread_mutex_lock(&f->calls.lock);
    for (struct call *c = f->calls.queued; c; c = c->next) {
        /* A signal must not make a request fail that would not block, such as a PID lock. */
        bool is_interrupted = atomic_load(&c->interrupted) && (c->u.lock.as.flags & FS_LOCK_WAIT);
        if (c->u.lock.cancelling || c->u.lock.awaits_local ||
            !(is_interrupted || is_overdue(c, now_ns)))
            continue;
        c->u.lock.cancelling = true;
        struct fs_command cancel = {
            .op = FS_LOCK_CANCEL, .ino = c->u.lock.ino, .lock = c->u.lock.as};
        cancels = order_new(f, &cancel, on_cancelled, cancels);
    }
    pthread_mutex_unlock(&f->calls.lock);
    orders_submit(f, cancels);
}

void locks_end(struct frontend *f)
{
    struct locked_key key;
    while (locked_take(f->locked, &key)) {
        bool fences = store_level(f->config.store) >= LEVEL_LOST_LOCKS;
        const struct fs_command drop = {
            .op = FS_LOCK_DROP,
            .ino = key.ino,
            .lock = {.handle = key.handle, .flags = fences ? FS_LOCK_ENDED : 0}};
        f->config.backend.submit(f->config.backend.context,
                                 &order_new(NULL, &drop, NULL, NULL)->request);
    }
}

/* ---- of a former daemon ---- */

struct leftovers {
    struct frontend *frontend;
    bool is_only_broken;
    struct order *cancels;
    struct call *closes; /* linked by `later` */
};

/* The lock's owner knows that it has it, or waits for it. Who asked for it just now has an entry in
 * `locked` before the cluster hears of the lock. */
static bool is_known(struct frontend *f, uint64_t ino, const struct fs_lock *l, bool is_held)
{
    pthread_mutex_lock(&f->calls.lock);
    bool has_call =
        find_lock_call(f->calls.waiting, l->id) || find_lock_call(f->calls.queued, l->id);
    pthread_mutex_unlock(&f->calls.lock);
    return has_call || (is_held && locked_has(f->locked, locked_key_of(ino, l)));
}

/* A rejoin moves the records to a session that has no earlier life, so nothing else removes those
 * whose descriptors are gone. The end of a fence releases its own records. */
static void close_if_dead(struct leftovers *all, uint64_t ino, const struct lock *l)
{
    struct frontend *f = all->frontend;
    if (lock_is_fencing(l) || (l->as.flags & FS_LOCK_RELEASED) ||
        fencing_is_of_ended_mount(f, ino, l) || locked_has(f->locked, locked_key_of(ino, &l->as)))
        return;
    struct fs_lock lock = l->as;
    lock.flags &= FS_LOCK_REQUEST_BITS;
    struct call *c = new_unlock(f, FS_LOCK_LEAVE, ino, &lock);
    LL_PREPEND2(all->closes, c, later);
}

static void judge_lock(void *context, uint64_t ino, const struct lock *l, bool is_held)
{
    struct leftovers *all = context;
    struct frontend *f = all->frontend;
    if (l->node != f->config.node_id)
        return;
    if (l->as.flags & FS_LOCK_BROKEN) {
        locked_break(f->locked, ino, l->as.handle, l->as.flags);
        close_if_dead(all, ino, l);
    } else if (!all->is_only_broken && !is_known(f, ino, &l->as, is_held)) {
        struct fs_command cancel = {.op = FS_LOCK_CANCEL, .ino = ino, .lock = l->as};
        cancel.lock.flags &= FS_LOCK_REQUEST_BITS;
        log_event(LOG_INFO, "event=lock_left ino=%lu", ino);
        lock_queue_hold(f, ino);
        all->cancels = order_new(f, &cancel, on_gone, all->cancels); /* gives back a granted lock */
    }
}

static void end_leftovers(struct frontend *f, bool is_only_broken)
{
    struct leftovers all = {.frontend = f, .is_only_broken = is_only_broken};
    struct look look;
    if (look_init(&look, f->config.store, f->config.layer) < 0)
        return;
    if (look_begin(&look) == 0) {
        (void)store_locks(look.both, judge_lock, &all);
        look_end(&look);
    }
    look_deinit(&look);
    orders_submit(f, all.cancels);
    for (struct call *c; (c = all.closes);) {
        all.closes = c->later;
        c->later = NULL;
        call_submit_unlock(c);
    }
}

void locks_settle(struct frontend *f)
{
    locked_lose(f->locked, fencing_freed_epoch(f));
    end_leftovers(f, false);
}

void locks_end_dead(struct frontend *f)
{
    end_leftovers(f, true);
}
