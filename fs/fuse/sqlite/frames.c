#include "fs/fuse/sqlite/frames_internal.h"

#include <errno.h>
#include <stdlib.h>

#include <utlist.h>

#include "base/assert.h"
#include "fs/fuse/frontend_reply.h"

struct sqlite_frames *sqlite_frames_new(const struct frontend_config *config,
                                        void (*on_unlocked)(struct frontend *f))
{
    struct sqlite_frames *s = calloc(1, sizeof *s);
    struct sqlite_memory *memory = config->sqlite;
    if (s && !memory)
        memory = s->own_memory = calloc(1, sizeof *memory);
    if (!s || !memory) {
        free(s);
        return NULL;
    }
    pthread_mutex_init(&s->lock, NULL);
    s->on_unlocked = on_unlocked;
    for (size_t i = 0; i < SQLITE_BUFFERS_MAX; i++) {
        s->all[i] = (struct transaction){.buffer = &memory->buffers[i], .data = memory->data[i]};
        if (!config->resumes)
            memory->buffers[i].wal = 0;
        s->count += memory->buffers[i].wal != 0;
    }
    return s;
}

void sqlite_frames_free(struct sqlite_frames *s)
{
    if (!s)
        return;
    pthread_mutex_destroy(&s->lock);
    free(s->own_memory);
    free(s);
}

struct transaction *frames_find_locked(struct sqlite_frames *s, uint64_t wal)
{
    for (size_t i = 0; i < SQLITE_BUFFERS_MAX && !s->is_stopped; i++)
        if (s->all[i].buffer->wal == wal)
            return &s->all[i];
    return NULL;
}

/* ---- calls that wait for a buffer ---- */

static bool is_collected(const struct call *c)
{
    return c->op && !c->request.bytes;
}

/* Refused frames fail only the calls of their own descriptor. */
static uint64_t handle_of(const struct call *c)
{
    if (c->op)
        return c->fence.handle;
    return c->is_sync ? c->request.early.handle : c->u.read.through;
}

void frames_answer_collected(struct call *c)
{
    c->u.change.answer(c, &(struct fs_outcome){.attr.ino = c->u.change.ino});
}

static void continue_call(struct call *c, int error)
{
    const struct frontend_backend *backend = &c->frontend->config.backend;
    if (error) {
        call_complete(c, error); /* not EIO for a read, which SQLite would report as corruption */
    } else if (c->is_sync) {
        backend->sync(backend->context, &c->request);
    } else if (c->request.bytes) {
        c->request.skips_room_wait = true;
        c->frontend->sqlite.submit(c);
    } else {
        bool is_awaited = call_claim(c);
        if (is_awaited && is_collected(c))
            frames_answer_collected(c);
        else if (is_awaited)
            read_op_serve_later(&c->u.read);
        call_unref(c);
    }
}

/* ---- sending ---- */

static void settle(struct frontend *f, struct transaction *t);

static struct transaction *sender_locked(struct sqlite_frames *s, const struct call *send)
{
    struct transaction *t = s->all;
    while (t->send != send)
        t++;
    return t;
}

/* Returns the transaction of @send, and sets *@waiters. The buffer is emptied before the node
 * forgets the outcome, so the next daemon cannot write it twice. */
static struct transaction *end_send(struct sqlite_frames *s, const struct call *send, int error,
                                    struct call **waiters)
{
    LOCK_UNTIL_RETURN(s);
    struct transaction *t = sender_locked(s, send);
    *waiters = t->waiters;
    t->send = t->waiters = nullptr;
    if (!s->is_stopped) {
        t->buffer->error = error;
        t->buffer->size = 0;
    }
    return t;
}

/* The kernel has raised its size with each reply, but may since have cached the old data. */
static void update_pages(const struct call *send)
{
    const struct caches *caches = &send->frontend->caches;
    uint64_t ino = send->u.change.ino, from = send->u.change.offset;
    if (pages_exist(caches->pages, ino))
        doubts_add(caches->doubts, ino, (struct doubt){.from = from, .to = UINT64_MAX}, 0);
}

static void on_sent(struct request *request, int failure, const struct fs_outcome *outcome)
{
    struct call *send = container_of(request, struct call, request);
    struct frontend *f = send->frontend;
    if (f->sqlite.on_result(send, failure, &outcome))
        return;
    int error = failure ? EIO : outcome->error;
    if (error)
        doubted_sizes_add(&f->doubted_sizes, send->u.change.ino);
    else
        update_pages(send);
    struct call *waiters;
    struct transaction *t = end_send(f->sqlite.frames, send, error, &waiters);
    for (struct call *c; (c = waiters);) {
        waiters = c->later;
        c->later = nullptr;
        continue_call(c, handle_of(c) == send->fence.handle ? error : 0);
    }
    settle(f, t);
    call_unref(send);
}

static void precede(struct request *request, const struct touched *touched)
{
    frontend_on_ahead(container_of(request, struct call, request)->frontend, 0, touched);
}

static bool has_lost_lock(struct frontend *f, const struct transaction *t)
{
    const struct locked_key *lock = &t->buffer->lock;
    return t->is_lost || f->sqlite.frames->is_stopped || stopped_is(f) ||
           locked_look(f->locked, lock->ino, lock->handle).is_lost;
}

static struct call *new_send(struct frontend *f, const struct sqlite_buffer *b,
                             struct request request)
{
    struct call *send = malloc(sizeof *send);
    ASSERT(send); /* the next daemon then sends the buffer */
    *send = (struct call){
        .request = request,
        .frontend = f,
        .refs = 1,
        .fence = {.handle = b->handle, .service = b->service, .is_named = true},
        .u.change = {.ino = b->wal, .offset = b->offset, .size = b->size},
    };
    frontend_ref(f);
    return send;
}

/* Returns the argument for submit(). The command names its service, because the writer may have
 * exited when a fence is checked. */
static struct call *prepare_write_locked(struct frontend *f, struct transaction *t)
{
    const struct sqlite_buffer *b = t->buffer;
    const struct fs_command write = {.op = FS_WRITE,
                                     .ino = b->wal,
                                     .offset = b->offset,
                                     .data = t->data,
                                     .data_size = b->size,
                                     .uid = b->uid,
                                     .gid = b->gid,
                                     .flags = b->flags,
                                     .has_service = true,
                                     .service = b->service};
    t->send = new_send(f, b,
                       (struct request){.complete = on_sent,
                                        .precede = precede,
                                        .call = b->call,
                                        .patient = true,
                                        .skips_room_wait = true});
    if (!has_lost_lock(f, t))
        (void)request_encode(&t->send->request, &write);
    return t->send;
}

/* Without the lock. A write that was not encoded fails. */
static void submit(struct call *send)
{
    if (!send)
        return;
    const struct frontend_backend *backend = &send->frontend->config.backend;
    if (send->request.run)
        backend->wait(backend->context, &send->request, WAIT_READ_INDEX);
    else if (send->request.bytes)
        call_submit(send);
    else
        on_sent(&send->request, -EIO, nullptr);
}

static void on_store_current(struct request *request, int error, struct store_reader *reader)
{
    struct call *read = container_of(request, struct call, request);
    struct frontend *f = read->frontend;
    struct sqlite_frames *s = f->sqlite.frames;
    pthread_mutex_lock(&s->lock);
    struct transaction *t = sender_locked(s, read);
    const struct locked_key writer = t->buffer->lock;
    pthread_mutex_unlock(&s->lock);
    if (error || !sqlite_instance_has_database(f, reader, writer)) {
        on_sent(request, -EIO, nullptr);
        return;
    }
    pthread_mutex_lock(&s->lock);
    struct call *write = prepare_write_locked(f, t);
    pthread_mutex_unlock(&s->lock);
    submit(write);
    call_unref(read);
}

/* The writer may have been idle for long, and its locks may be broken without this host's
 * knowledge. Its frames would then overwrite the commits of its successor. Unless the writer itself
 * uses FILE-wal, a send therefore begins with a linearizable read of those locks. */
static struct call *prepare_read_locked(struct frontend *f, struct transaction *t)
{
    t->send = new_send(f, t->buffer, (struct request){.run = on_store_current});
    return t->send;
}

/* @reads_data: the call is a READ. Without rule 2 of frames.h, it could be that of a commit. */
static bool must_follow(const struct transaction *t, uint64_t handle, bool reads_data)
{
    return t && (t->send || t->buffer->handle == handle || (reads_data && t->buffer->size > 0));
}

void frames_send_before(struct call *c, uint64_t wal)
{
    struct sqlite_frames *s = c->frontend->sqlite.frames;
    pthread_mutex_lock(&s->lock);
    struct transaction *t = frames_find_locked(s, wal);
    if (must_follow(t, handle_of(c), !c->op && c->u.read.size > 0) && t->buffer->size > 0) {
        struct call *send = nullptr;
        if (!t->send)
            send = t->buffer->handle == handle_of(c) ? prepare_write_locked(c->frontend, t)
                                                     : prepare_read_locked(c->frontend, t);
        LL_APPEND2(t->waiters, c, later);
        request_set_wait(&c->request, WAIT_CONFIRMATION);
        pthread_mutex_unlock(&s->lock);
        submit(send);
        return;
    }
    int error = is_collected(c) ? EIO : 0; /* if the outcome has ended with its transaction */
    if (t && t->buffer->handle == handle_of(c))
        error = t->buffer->error;
    pthread_mutex_unlock(&s->lock);
    continue_call(c, error);
}

/* ---- transactions ---- */

void sqlite_frames_begin(struct frontend *f, struct locked_key lock, uint16_t service, uint64_t wal)
{
    struct sqlite_frames *s = f->sqlite.frames;
    LOCK_UNTIL_RETURN(s);
    struct transaction *t = frames_find_locked(s, wal) ? NULL : frames_find_locked(s, 0);
    if (!t || !f->kernel.maps_direct)
        return;
    *t->buffer = (struct sqlite_buffer){.lock = lock, .service = service};
    t->buffer->wal = wal;
    *t = (struct transaction){.buffer = t->buffer, .data = t->data, .writer.is_uncommitted = true};
    s->count++;
}

static void on_refusal_checked(struct frontend *f, struct sqlite_refusal *refusal)
{
    struct transaction *t = container_of(refusal, struct transaction, refusal);
    pthread_mutex_lock(&f->sqlite.frames->lock);
    t->checks_refusal = false;
    pthread_mutex_unlock(&f->sqlite.frames->lock);
    settle(f, t);
}

/* After a close, the error of refused frames stays, because SQLite may still try to commit. */
static void free_if_ended_locked(struct sqlite_frames *s, struct transaction *t)
{
    struct sqlite_buffer *b = t->buffer;
    if (!s->is_stopped && b->wal && (b->is_unlocked || (t->has_left_lock && !b->error))) {
        b->wal = 0;
        s->count--;
    }
}

enum step { STEP_NONE, STEP_SEND, STEP_CHECK_REFUSAL, STEP_LET_GO };

static enum step next_step_locked(struct frontend *f, struct transaction *t)
{
    struct sqlite_frames *s = f->sqlite.frames;
    struct sqlite_buffer *b = t->buffer;
    if (!t->holds_unlocks || t->send || (t->checks_refusal && !s->is_stopped))
        return STEP_NONE;
    if (!s->is_stopped && b->size > 0)
        return STEP_SEND;
    if (!s->is_stopped && b->error && t->has_left_lock && !has_lost_lock(f, t)) {
        t->refusal = (struct sqlite_refusal){
            .writer = b->lock, .offset = b->offset, .done = on_refusal_checked};
        t->has_left_lock = false;
        t->checks_refusal = true;
        return STEP_CHECK_REFUSAL;
    }
    t->holds_unlocks = false;
    free_if_ended_locked(s, t);
    return STEP_LET_GO;
}

/* Takes the next step that the held unlocks wait for. Without the lock. */
static void settle(struct frontend *f, struct transaction *t)
{
    struct sqlite_frames *s = f->sqlite.frames;
    pthread_mutex_lock(&s->lock);
    enum step step = next_step_locked(f, t);
    struct call *send = step == STEP_SEND ? prepare_read_locked(f, t) : nullptr;
    pthread_mutex_unlock(&s->lock);
    submit(send);
    if (step == STEP_CHECK_REFUSAL)
        sqlite_instance_check_refusal(f, &t->refusal);
    if (step == STEP_LET_GO) {
        unlocks_let_go(&f->calls);
        s->on_unlocked(f);
    }
}

static void discard_if_lost_locked(struct frontend *f, struct transaction *t)
{
    struct sqlite_buffer *b = t->buffer;
    if (t->send || b->size == 0 || !has_lost_lock(f, t))
        return;
    doubted_sizes_add(&f->doubted_sizes, b->wal);
    b->error = EIO;
    b->size = 0;
}

/* What the writer gives up. */
enum ending {
    ENDS_NOTHING,
    ENDS_OTHER_LOCK,  /* it may be on the main file, and admit a successor that needs no FILE-shm */
    ENDS_WRITE_LOCK,  /* possibly without SQLite's knowledge */
    ENDS_TRANSACTION, /* by an unlock, or by closing FILE-wal */
};

/* Returns true if unlocks must wait. The caller must then call settle(). */
static bool end_locked(struct frontend *f, struct transaction *t, enum ending ending)
{
    struct sqlite_buffer *b = t->buffer;
    if (ending == ENDS_NOTHING || f->sqlite.frames->is_stopped || !b->wal)
        return false;
    if (ending == ENDS_TRANSACTION)
        b->is_unlocked = true;
    if (ending != ENDS_OTHER_LOCK) {
        t->has_left_lock = true;
        t->writer.is_uncommitted = false;
    }
    discard_if_lost_locked(f, t);
    if (t->holds_unlocks)
        return true;
    t->holds_unlocks = b->size > 0 || (b->error && t->has_left_lock && !has_lost_lock(f, t));
    if (t->holds_unlocks)
        unlocks_hold(&f->calls);
    else
        free_if_ended_locked(f->sqlite.frames, t);
    return t->holds_unlocks;
}

typedef enum ending ending_fn(const struct sqlite_buffer *b, struct locked_key given_up);

static bool end_each(struct frontend *f, ending_fn *ending_of, struct locked_key given_up)
{
    struct sqlite_frames *s = f->sqlite.frames;
    uint32_t holding = 0;
    if (s->count == 0)
        return false;
    pthread_mutex_lock(&s->lock);
    for (size_t i = 0; i < SQLITE_BUFFERS_MAX; i++)
        holding |= (uint32_t)end_locked(f, &s->all[i], ending_of(s->all[i].buffer, given_up)) << i;
    pthread_mutex_unlock(&s->lock);
    for (size_t i = 0; i < SQLITE_BUFFERS_MAX; i++)
        if (holding >> i & 1)
            settle(f, &s->all[i]);
    return holding != 0;
}

static enum ending ending_of_unlock(const struct sqlite_buffer *b, struct locked_key shm)
{
    return b->lock.ino == shm.ino && b->lock.owner == shm.owner ? ENDS_TRANSACTION : ENDS_NOTHING;
}

bool sqlite_frames_end(struct frontend *f, uint64_t shm, uint64_t owner)
{
    return end_each(f, ending_of_unlock, (struct locked_key){.ino = shm, .owner = owner});
}

static enum ending ending_of_close(const struct sqlite_buffer *b, struct locked_key file)
{
    if (b->lock.owner != file.owner)
        return ENDS_NOTHING;
    return b->lock.ino == file.ino ? ENDS_WRITE_LOCK : ENDS_OTHER_LOCK;
}

/* If the close is resent, the previous daemon has already forgotten the locks that it ends. */
void sqlite_frames_on_close(struct frontend *f, uint64_t ino, uint64_t owner)
{
    if (f->sqlite.frames->count > 0 &&
        (worker_self()->asked.is_repeat || locked_has_owner(f->locked, ino, owner)))
        end_each(f, ending_of_close, (struct locked_key){.ino = ino, .owner = owner});
}

static enum ending ending_of_release(const struct sqlite_buffer *b, struct locked_key file)
{
    return b->wal == file.ino && b->handle == file.handle ? ENDS_TRANSACTION : ENDS_NOTHING;
}

void sqlite_frames_on_release(struct frontend *f, uint64_t ino, uint64_t handle)
{
    end_each(f, ending_of_release, (struct locked_key){.ino = ino, .handle = handle});
}

/* The previous daemon's command keeps its sequence number only if it is submitted now. */
static struct call *inherit(struct frontend *f, struct transaction *t)
{
    const struct frontend_backend *backend = &f->config.backend;
    const struct sqlite_buffer *b = t->buffer;
    bool was_submitted = b->wal && b->size > 0 && backend->has_heir(backend->context, b->call);
    LOCK_UNTIL_RETURN(f->sqlite.frames);
    if (f->sqlite.frames->is_stopped || b->wal == 0)
        return nullptr;
    if (f->config.has_new_node_id) { /* the locks belonged to the previous ID */
        t->is_lost = true;
        discard_if_lost_locked(f, t);
    }
    struct call *send = was_submitted && b->size > 0 ? prepare_write_locked(f, t) : nullptr;
    end_locked(f, t, b->is_unlocked ? ENDS_TRANSACTION : ENDS_NOTHING);
    return send;
}

void sqlite_frames_resume(struct frontend *f)
{
    struct sqlite_frames *s = f->sqlite.frames;
    for (struct transaction *t = s->all; t < s->all + SQLITE_BUFFERS_MAX; t++) {
        submit(inherit(f, t));
        settle(f, t);
    }
}

static void cancel(struct frontend *f, struct call *send)
{
    if (!send)
        return;
    f->config.backend.cancel(f->config.backend.context, &send->request);
    call_unref(send);
}

void sqlite_frames_discard(struct frontend *f, uint64_t wal)
{
    struct sqlite_frames *s = f->sqlite.frames;
    pthread_mutex_lock(&s->lock);
    struct transaction *t = frames_find_locked(s, wal);
    struct call *send = t ? t->send : NULL;
    if (send)
        atomic_fetch_add(&send->refs, 1);
    if (t) {
        t->is_lost = true;
        end_locked(f, t, ENDS_TRANSACTION);
    }
    pthread_mutex_unlock(&s->lock);
    cancel(f, send);
    if (t)
        settle(f, t);
}

void sqlite_frames_stop(struct frontend *f)
{
    struct sqlite_frames *s = f->sqlite.frames;
    for (size_t i = 0; i < SQLITE_BUFFERS_MAX; i++) {
        pthread_mutex_lock(&s->lock);
        s->is_stopped = true;
        struct call *send = s->all[i].send;
        if (send)
            atomic_fetch_add(&send->refs, 1);
        pthread_mutex_unlock(&s->lock);
        cancel(f, send);
        settle(f, &s->all[i]);
    }
}

/* ---- calls that must follow the frames ---- */

/* The store lacks data of @ino below the offset @end, which a call through @handle must follow. */
static bool lacks_data(struct sqlite_frames *s, uint64_t ino, uint64_t handle, uint64_t end)
{
    if (s->count == 0 || ino == 0)
        return false;
    LOCK_UNTIL_RETURN(s);
    const struct transaction *t = frames_find_locked(s, ino);
    return must_follow(t, handle, end != UINT64_MAX) && (t->buffer->size > 0 || t->buffer->error) &&
           t->buffer->offset < end;
}

bool sqlite_frames_delay(struct call *c)
{
    const struct frontend_backend *backend = &c->frontend->config.backend;
    uint64_t ino = c->op ? c->u.change.ino : c->u.read.ino;
    if (!lacks_data(c->frontend->sqlite.frames, ino, handle_of(c), UINT64_MAX))
        return false;
    /* The previous daemon's command keeps its sequence number only if it is submitted now. */
    if (c->op && c->u.change.is_resent && backend->has_heir(backend->context, c->request.call))
        return false;
    frames_send_before(c, ino);
    return true;
}

void sqlite_frames_serve(const struct read_op *op)
{
    const struct frontend *f = fuse_req_userdata(op->fuse);
    uint64_t end = op->size ? op->offset + op->size : UINT64_MAX;
    if (!lacks_data(f->sqlite.frames, op->ino, op->through, end)) {
        read_op_serve(op);
        return;
    }
    struct call *c = call_new_read(op);
    if (!c)
        return;
    c->awaits_cluster = !handle_is_writable(op->through); /* the writer must not read stale data */
    if (call_wait(c))
        frames_send_before(c, op->ino);
}
