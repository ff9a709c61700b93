#include "fs/fuse/sqlite/frames.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/assert.h"
#include "fs/fuse/frontend_pages.h"
#include "fs/fuse/frontend_reply.h"
#include "fs/fuse/sqlite/format.h"
#include "fs/fuse/tables/sqlite_memory.h"

struct transaction {
    struct sqlite_buffer *buffer;
    uint8_t *data;
    struct sqlite_writer writer;
    struct call *send;    /* the buffer's write in progress, which has no FUSE request; or NULL */
    struct call *waiters; /* for the end of `send`, linked by `later` */
    bool holds_unlocks;
};

struct sqlite_frames {
    pthread_mutex_t lock;
    _Atomic uint32_t count; /* of used entries; while it is 0, no request takes the lock */
    bool is_stopped;        /* the buffers may belong to the next mount */
    struct sqlite_memory *own_memory;
    void (*on_unlocked)(struct frontend *f);
    struct transaction all[SQLITE_BUFFERS_MAX];
};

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

/* With @wal 0, this finds a free entry. */
static struct transaction *find_locked(struct sqlite_frames *s, uint64_t wal)
{
    for (size_t i = 0; i < SQLITE_BUFFERS_MAX && !s->is_stopped; i++)
        if (s->all[i].buffer->wal == wal)
            return &s->all[i];
    return NULL;
}

static void free_if_ended_locked(struct sqlite_frames *s, struct sqlite_buffer *b)
{
    if (b->is_unlocked && b->size == 0) {
        b->wal = 0;
        s->count--;
    }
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
    return c->is_sync ? c->request.stream.handle : c->u.read.through;
}

static void answer_collected(struct call *c)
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
            answer_collected(c);
        else if (is_awaited)
            read_op_serve_later(&c->u.read);
        call_unref(c);
    }
}

/* ---- sending ---- */

/* Returns the state before the end. The buffer is emptied before the node forgets the outcome, so
 * the next daemon cannot write it twice. */
static struct transaction end_send(struct sqlite_frames *s, const struct call *send, int error)
{
    LOCK_UNTIL_RETURN(s);
    struct transaction *t = s->all;
    while (t->send != send)
        t++;
    const struct transaction before = *t;
    t->send = t->waiters = NULL;
    t->holds_unlocks = false;
    if (!s->is_stopped) {
        t->buffer->error = error;
        t->buffer->size = 0;
        free_if_ended_locked(s, t->buffer);
    }
    return before;
}

/* The kernel has raised its size with each reply, but may since have cached the old data. */
static void update_pages(const struct call *send, const struct fs_attr *attr)
{
    struct frontend *f = send->frontend;
    if (send->u.change.offset + send->u.change.size == attr->size)
        pages_on_raised(f->caches.pages, attr, send->epoch);
    drop_soon(f, &(struct fs_change){.ino = send->u.change.ino, .slot = UINT64_MAX, .attr = *attr});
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
        update_pages(send, &outcome->attr);
    struct transaction ended = end_send(f->sqlite.frames, send, error);
    for (struct call *c; (c = ended.waiters);) {
        ended.waiters = c->later;
        c->later = NULL;
        continue_call(c, handle_of(c) == send->fence.handle ? error : 0);
    }
    if (ended.holds_unlocks) {
        unlocks_let_go(&f->calls);
        f->sqlite.frames->on_unlocked(f);
    }
    call_unref(send);
}

static void precede(struct request *request, const struct touched *touched)
{
    frontend_on_ahead(container_of(request, struct call, request)->frontend, 0, touched);
}

static bool has_lost_lock(struct frontend *f, const struct sqlite_buffer *b)
{
    return stopped_is(f) || locked_look(f->locked, b->lock.ino, b->lock.handle).is_lost;
}

/* Returns the argument for submit(), which is NULL if there is nothing new to send. The command
 * names its service, because the writer may have exited when a fence is checked. */
static struct call *prepare_send_locked(struct frontend *f, struct transaction *t)
{
    const struct sqlite_buffer *b = t->buffer;
    if (t->send || b->size == 0)
        return NULL;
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
    t->send = malloc(sizeof *t->send);
    ASSERT(t->send); /* the next daemon then sends the buffer */
    *t->send = (struct call){
        .request = {.complete = on_sent,
                    .precede = precede,
                    .call = b->call,
                    .patient = true,
                    .skips_room_wait = true},
        .frontend = f,
        .epoch = pages_epoch(f->caches.pages),
        .refs = 1,
        .fence = {.handle = b->handle, .service = b->service, .is_named = true},
        .u.change = {.ino = b->wal, .offset = b->offset, .size = b->size},
    };
    frontend_ref(f);
    if (!has_lost_lock(f, b))
        (void)request_encode(&t->send->request, &write);
    return t->send;
}

/* Without the lock. A write that was not encoded fails. */
static void submit(struct call *send)
{
    if (send && send->request.bytes)
        call_submit(send);
    else if (send)
        on_sent(&send->request, -EIO, NULL);
}

/* Only the writer's descriptor starts a send. Its lock may be broken without this host's knowledge,
 * and the frames of an idle or dead writer would then overwrite the commits of its successor. */
static bool must_follow(const struct transaction *t, uint64_t handle)
{
    return t && (t->send || t->buffer->handle == handle);
}

/* Sends the buffer of @wal, and then continues @c. */
static void send_before(struct call *c, uint64_t wal)
{
    struct sqlite_frames *s = c->frontend->sqlite.frames;
    pthread_mutex_lock(&s->lock);
    struct transaction *t = find_locked(s, wal);
    if (must_follow(t, handle_of(c)) && t->buffer->size > 0) {
        struct call *send = prepare_send_locked(c->frontend, t);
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
    struct transaction *t = find_locked(s, wal) ? NULL : find_locked(s, 0);
    if (!t || !f->kernel.maps_direct)
        return;
    if (f->config.layout)
        atomic_fetch_or(f->config.layout, TAKEOVER_HAS_SQLITE);
    *t->buffer = (struct sqlite_buffer){.lock = lock, .service = service};
    t->buffer->wal = wal;
    t->writer = (struct sqlite_writer){.is_uncommitted = true};
    s->count++;
}

static void discard_locked(struct frontend *f, struct sqlite_buffer *b)
{
    if (b->size > 0)
        doubted_sizes_add(&f->doubted_sizes, b->wal);
    b->size = 0;
}

/* The frames of a rollback or of a killed process must not land on those of the next writer. */
static void end_locked(struct frontend *f, struct transaction *t)
{
    t->buffer->is_unlocked = true;
    t->writer.is_uncommitted = false;
    if (!t->send) {
        discard_locked(f, t->buffer);
        free_if_ended_locked(f->sqlite.frames, t->buffer);
    } else if (!t->holds_unlocks) {
        t->holds_unlocks = true;
        unlocks_hold(&f->calls);
    }
}

void sqlite_frames_end(struct frontend *f, uint64_t shm, uint64_t owner, bool may_commit)
{
    struct sqlite_frames *s = f->sqlite.frames;
    if (s->count == 0)
        return;
    LOCK_UNTIL_RETURN(s);
    for (struct transaction *t = s->all; t < s->all + SQLITE_BUFFERS_MAX && !s->is_stopped; t++) {
        const struct sqlite_buffer *b = t->buffer;
        if (!b->wal || b->lock.ino != shm || b->lock.owner != owner)
            continue;
        if (may_commit && b->size > 0 && !t->send && !has_lost_lock(f, b))
            t->writer.is_uncommitted = false;
        else
            end_locked(f, t);
    }
}

void sqlite_frames_on_release(struct frontend *f, uint64_t ino, uint64_t handle)
{
    struct sqlite_frames *s = f->sqlite.frames;
    if (s->count == 0)
        return;
    LOCK_UNTIL_RETURN(s);
    struct transaction *t = find_locked(s, ino);
    if (t && t->buffer->handle == handle)
        end_locked(f, t);
}

static struct call *inherit(struct frontend *f, struct transaction *t)
{
    const struct frontend_backend *backend = &f->config.backend;
    struct sqlite_buffer *b = t->buffer;
    bool was_submitted = b->wal && b->size > 0 && backend->has_heir(backend->context, b->call);
    LOCK_UNTIL_RETURN(f->sqlite.frames);
    if (f->sqlite.frames->is_stopped || b->wal == 0)
        return NULL;
    if (f->config.has_new_node_id && b->size > 0) { /* the locks belonged to the previous ID */
        b->error = EIO;
        discard_locked(f, b);
    }
    struct call *send = was_submitted ? prepare_send_locked(f, t) : NULL;
    if (b->is_unlocked)
        end_locked(f, t);
    return send;
}

void sqlite_frames_resume(struct frontend *f)
{
    for (size_t i = 0; i < SQLITE_BUFFERS_MAX; i++)
        submit(inherit(f, &f->sqlite.frames->all[i]));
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
    struct transaction *t = find_locked(s, wal);
    struct call *send = t ? t->send : NULL;
    if (send)
        atomic_fetch_add(&send->refs, 1);
    if (t)
        end_locked(f, t);
    pthread_mutex_unlock(&s->lock);
    cancel(f, send);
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
    }
}

/* ---- requests ---- */

/* The write needs nothing that the command of a buffer lacks. */
static bool is_plain(const struct call *c, const struct fs_command *write)
{
    return !c->request.is_durable && !c->request.epoch && !write->through && !write->group_count &&
           (c->u.change.open_flags & (O_ACCMODE | O_APPEND)) == O_RDWR;
}

static bool append_locked(struct transaction *t, const struct call *c,
                          const struct fs_command *write)
{
    struct sqlite_buffer *b = t->buffer;
    if (t->send || b->error || !is_plain(c, write))
        return false;
    if (b->size == 0) {
        b->handle = c->fence.handle;
        b->offset = write->offset;
        b->call = c->request.call + 1;
        b->uid = write->uid;
        b->gid = write->gid;
        b->flags = write->flags;
    }
    if (c->fence.handle != b->handle || write->offset != b->offset + b->size ||
        write->data_size > WRITE_SIZE_MAX - b->size)
        return false;
    memcpy(t->data + b->size, write->data, write->data_size);
    b->size += write->data_size;
    b->last_call = c->request.call;
    return true;
}

enum collected { COLLECTED_NOT, COLLECTED_RETURNS, COLLECTED_WAITS };

static enum collected collect(struct sqlite_frames *s, const struct call *c,
                              const struct fs_command *write)
{
    LOCK_UNTIL_RETURN(s);
    struct transaction *t = find_locked(s, write->ino);
    if (!t)
        return COLLECTED_NOT;
    if (t->buffer->last_call == c->request.call) /* it was resent */
        return COLLECTED_WAITS;
    if (write->lock.owner != t->buffer->lock.owner) /* 0 for a write through the page cache */
        t->writer.is_uncommitted = false;
    enum sqlite_write kind =
        sqlite_classify_write(&t->writer, write->offset, write->data, write->data_size);
    if (kind == SQLITE_OTHER_WRITE || !append_locked(t, c, write))
        return COLLECTED_NOT;
    bool is_full = t->buffer->size + SQLITE_FRAME_HEADER_SIZE + write->data_size > WRITE_SIZE_MAX;
    return kind == SQLITE_COMMIT_WRITE || is_full ? COLLECTED_WAITS : COLLECTED_RETURNS;
}

bool sqlite_frames_collect(struct call *c, const struct fs_command *command)
{
    struct sqlite_frames *s = c->frontend->sqlite.frames;
    if (s->count == 0 || command->op != FS_WRITE)
        return false;
    enum collected collected = collect(s, c, command);
    if (collected == COLLECTED_RETURNS) {
        answer_collected(c);
        call_unref(c);
        call_unref(c);
    } else if (collected == COLLECTED_WAITS && call_wait(c)) {
        send_before(c, command->ino);
    }
    return collected != COLLECTED_NOT;
}

/* The store lacks data of @ino below the offset @end, which a call through @handle must follow. */
static bool lacks_data(struct sqlite_frames *s, uint64_t ino, uint64_t handle, uint64_t end)
{
    if (s->count == 0 || ino == 0)
        return false;
    LOCK_UNTIL_RETURN(s);
    const struct transaction *t = find_locked(s, ino);
    return must_follow(t, handle) && (t->buffer->size > 0 || t->buffer->error) &&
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
    send_before(c, ino);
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
        send_before(c, op->ino);
}
