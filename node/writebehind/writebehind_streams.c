/* Collects the writes of streams in buffers (fs/writebehind/streams.h), sends the buffers, and
 * keeps all other requests behind them. See docs/internals/buffered-writes.md. At a round trip of
 * 1 ms, this makes curl and tar 7 times as fast.
 *
 * A buffer is open until it gets its request. It is then late until that request is in the write
 * buffer, which normally takes no time, and it ends with the request. */
#include "node/writebehind/writebehind_internal.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#include <utlist.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/log.h"
#include "fs/store/dirent.h"
#include "fs/store/locks.h"
#include "fs/store/reader.h"
#include "fs/writebehind/dependencies.h"

/* The window limits the unconfirmed bytes to about those that the links carry in QUICK_NS, because
 * other hosts may have to wait for them. The open buffers together take up to half of it. */
#define WINDOW_MIN (32 * KIB)
#define WINDOW_MAX (2 * (uint64_t)STREAM_BUFFER_SIZE)
#define QUICK_NS   (100 * NS_PER_MS)
#define SLOW_NS    (200 * NS_PER_MS)

/* The most that a buffer needs beyond its data, in a quota or in the write buffer. */
#define BUFFER_OVERHEAD (CHUNK_SIZE + 4 * KIB)

struct pending_buffer {
    struct request request; /* unless it is open */
    struct writebehind *writebehind;
    struct stream_buffer *buffer;
    struct pending_buffer **list, *prev, *next;
    uint64_t generation;   /* in which its room is reserved; 0: none */
    uint64_t barrier_slot; /* the first no-op that was proposed while it existed; 0: none */
    uint64_t opened_ns;
    uint64_t sent_ns; /* 0: it is open */
    bool was_limited; /* the window was at least a quarter full when it was sent */
};

struct totals {
    uint32_t count, open, late;
    uint64_t bytes, open_bytes;
};

static const struct stream *stream_of(const struct pending_buffer *p)
{
    return streams_owner(p->writebehind->streams.table, p->buffer);
}

static bool is_late(const struct pending_buffer *p)
{
    return p->sent_ns && !p->request.passing.is_buffered;
}

static struct totals count_buffers(const struct writebehind *w)
{
    struct totals t = {0};
    for (const struct pending_buffer *p = w->streams.pending; p; p = p->next) {
        t.count++;
        t.open += !p->sent_ns;
        t.late += is_late(p);
        t.bytes += p->buffer->size;
        t.open_bytes += p->sent_ns ? 0 : p->buffer->size;
    }
    return t;
}

/* ---- the end of a buffer ---- */

static bool has_name(struct store *store, uint64_t ino)
{
    struct store_reader *reader;
    struct fs_attr attr;
    if (store_look(store, &reader) < 0)
        return true;
    int rc = store_getattr(reader, ino, &attr);
    store_look_end(reader);
    return rc == 0 ? attr.nlink > 0 : rc != -ESTALE;
}

void writebehind_acknowledge_deleted(struct writebehind *w, uint64_t ino)
{
    if (!has_name(w->edges.store, ino))
        (void)streams_acknowledge(w->streams.table, ino, UINT64_MAX);
}

static void end_buffer(struct writebehind *w, struct stream_buffer *b, int error, uint64_t slot)
{
    const struct stream *t = streams_owner(w->streams.table, b);
    if (error && !t->error && !t->is_core)
        log_event(LOG_ERROR,
                  "event=write_refused ino=%" PRIu64 " offset=%" PRIu64 " error=\"%s\" "
                  "what_to_do=\"the file may lack its data from this offset on; write it again\"",
                  t->ino, b->offset, strerror(error));
    streams_end(w->streams.table, b, error, slot ? slot : store_applied(w->edges.store));
}

static void adapt_window(struct writebehind_streams *s, const struct pending_buffer *p)
{
    s->ended_ns = clock_now_ns();
    uint64_t took_ns = s->ended_ns - p->sent_ns, size = p->buffer->size;
    if (took_ns < QUICK_NS && p->was_limited)
        s->window = MIN(s->window + size, WINDOW_MAX);
    else if (took_ns > SLOW_NS)
        s->window = MAX(s->window, WINDOW_MIN + size / 2) - size / 2;
}

/* Without the lock. The buffer is freed before the node forgets the outcome, so the next daemon
 * cannot apply it twice. */
static void on_sent(struct request *r, int error, const struct fs_outcome *outcome)
{
    struct pending_buffer *p = container_of(r, struct pending_buffer, request);
    struct writebehind *w = p->writebehind;
    int refusal = error ? EIO : outcome->error;
    pthread_mutex_lock(&w->lock);
    uint64_t ino = stream_of(p)->ino;
    if (!stream_of(p)->is_core)
        adapt_window(&w->streams, p);
    end_buffer(w, p->buffer, refusal == FS_NEEDS_SERVICE ? EIO : refusal, r->result_slot);
    DL_DELETE(*p->list, p);
    pthread_mutex_unlock(&w->lock);
    if (refusal && r->result_slot)
        writebehind_acknowledge_deleted(w, ino);
    free(r->bytes);
    free(p);
}

/* ---- sending ---- */

static struct pending_buffer *add_pending(struct writebehind *w, struct stream_buffer *b)
{
    struct pending_buffer *p = calloc(1, sizeof *p);
    ASSERT(p);
    p->writebehind = w;
    p->buffer = b;
    p->opened_ns = clock_now_ns();
    p->list = stream_of(p)->is_core ? &w->streams.cores : &w->streams.pending;
    DL_APPEND(*p->list, p);
    return p;
}

/* The command names its service from the start, because no caller could be examined later. */
static struct fs_command make_request(struct writebehind *w, struct pending_buffer *p)
{
    struct fs_command c = streams_command(w->streams.table, p->buffer);
    c.has_service = true;
    p->sent_ns = clock_now_ns();
    p->request = (struct request){.complete = on_sent,
                                  .call = p->buffer->call,
                                  .patient = true,
                                  .skips_room_wait = true,
                                  .passing.writebehind = w,
                                  .stream = {.role = STREAM_SEND, .handle = stream_of(p)->handle}};
    int rc = request_encode(&p->request, &c);
    ASSERT(rc == 0); /* the next daemon then sends the buffer */
    return c;
}

static const struct pending_buffer *predecessor_of(const struct request *r)
{
    const struct pending_buffer *own = container_of(r, struct pending_buffer, request);
    const struct pending_buffer *previous = NULL;
    for (const struct pending_buffer *p = *own->list; p != own; p = p->next)
        if (p->buffer->stream == own->buffer->stream)
            previous = p;
    return previous;
}

bool writebehind_has_predecessor(const struct request *r)
{
    return r->stream.role == STREAM_SEND && predecessor_of(r);
}

bool writebehind_is_reserved(const struct writebehind *w, const struct request *r)
{
    if (r->stream.role != STREAM_SEND)
        return false;
    uint64_t generation = container_of(r, struct pending_buffer, request)->generation;
    return generation != 0 && generation == w->claimer.generation.number;
}

static void send_if_open(struct writebehind *w, struct pending_buffer *p)
{
    if (p->sent_ns)
        return;
    const struct fs_command c = make_request(w, p);
    p->was_limited = count_buffers(w).bytes >= w->streams.window / 4;
    writebehind_begin_send(w, &p->request, &c);
}

void writebehind_send_buffers(struct writebehind *w)
{
    for (struct pending_buffer *p = w->streams.pending; p; p = p->next)
        send_if_open(w, p);
}

void writebehind_tick_streams(struct writebehind *w)
{
    writebehind_send_buffers(w);
    for (struct pending_buffer *p = w->streams.cores; p; p = p->next)
        if (clock_now_ns() - p->opened_ns > SLOW_NS)
            send_if_open(w, p);
}

/* ---- collecting ---- */

static struct pending_buffer *find_latest(struct pending_buffer *list, uint64_t handle)
{
    struct pending_buffer *latest = NULL;
    for (struct pending_buffer *p = list; p; p = p->next)
        if (stream_of(p)->handle == handle)
            latest = p;
    return latest;
}

/* No other host can see the claimed files before this host has yielded or has become silent. */
static bool has_claims(struct writebehind *w)
{
    static const struct claimer_inodes none;
    return atomic_load(&w->is_allowed) && w->time.is_known &&
           claimer_choose(&w->claimer, reads_may_begin(w->edges.reads), &none) !=
               CLAIMER_SYNCHRONOUS;
}

/* Tries @write without its data in the transaction @on, which the caller aborts. True: it extends a
 * plain file without locks, and nothing would refuse @room more bytes. */
static bool would_succeed(struct store *on, struct fs_command write, uint64_t room)
{
    struct request empty = {.bytes = NULL};
    struct fs_outcome outcome;
    struct lock_table *locks;
    write.data_size = 0;
    int rc = request_encode(&empty, &write);
    if (rc == 0)
        rc = write_buffer_apply(on, 0, empty.bytes, empty.size, &outcome);
    free(empty.bytes);
    return rc == 0 && outcome.error == 0 && outcome.attr.size == write.offset &&
           !(outcome.attr.mode & (S_ISUID | S_ISGID)) && locks_load(on, write.ino, &locks) == 0 &&
           locks->held_count == 0 && write_buffer_fits_quotas(on, write.ino, room);
}

/* Checks that @count open buffers, one of them for @write, could be executed in the write buffer.
 * That stays true until they are, because every other change sends them first. */
static enum claimer_path reserve(struct writebehind *w, const struct fs_command *write,
                                 uint32_t count)
{
    struct store *on;
    if (w->claimer.queue.last + count >= TERM_CHANGES_MAX || write_buffer_begin(w->buffer, &on) < 0)
        return CLAIMER_SYNCHRONOUS;
    const struct dependencies d =
        dependencies_find(on, on->txn, write, w->claimer.generation.number);
    uint64_t room = STREAM_BUFFER_SIZE + count * BUFFER_OVERHEAD;
    enum claimer_path path = CLAIMER_SYNCHRONOUS;
    if (d.is_claimed && would_succeed(on, *write, room))
        path = writebehind_choose(w, &d.inodes);
    write_buffer_abort(w->buffer);
    bool must_wait = path == CLAIMER_WRITE_BEHIND && !claimer_has_room(&w->claimer, count, room);
    return must_wait ? CLAIMER_WAIT : path;
}

static enum stream_verdict append(struct writebehind *w, struct pending_buffer *p,
                                  struct request *r, const struct fs_command *write)
{
    streams_append(w->streams.table, p->buffer, r->call, write);
    w->totals.buffered_total++;
    r->passing.outcome = (struct fs_outcome){
        .offset = write->offset,
        .attr = {.ino = write->ino, .mode = S_IFREG, .size = write->offset + write->data_size}};
    return STREAM_ENDS;
}

/* A read records its grant, and then looks for buffers. This does the reverse, so the kernel has no
 * cached attributes of a file while it has a buffer. */
static enum stream_verdict open_buffer(struct writebehind *w, struct request *r,
                                       const struct fs_command *write)
{
    const struct totals t = count_buffers(w);
    if (own_load_is_heavy(&w->streams.load, clock_now_ns()))
        return STREAM_CONTINUES;
    if (t.late > 0 || t.count == STREAM_BUFFERS_MAX)
        return STREAM_WAITS;
    enum claimer_path path = reserve(w, write, t.open + 1);
    if (path != CLAIMER_WRITE_BEHIND)
        return path == CLAIMER_WAIT ? STREAM_WAITS : STREAM_CONTINUES;
    struct stream_buffer *b = streams_open(w->streams.table, r, write);
    if (!b)
        return STREAM_CONTINUES;
    struct pending_buffer *p = add_pending(w, b);
    p->generation = w->claimer.generation.number;
    const struct touched touched = touched_by(write);
    if (r->precede)
        r->precede(r, &touched);
    return append(w, p, r, write);
}

static enum stream_verdict collect_claimed(struct writebehind *w, struct request *r,
                                           const struct fs_command *write)
{
    struct writebehind_streams *s = &w->streams;
    const struct totals t = count_buffers(w);
    if (t.count == 0 && (s->window == 0 || clock_now_ns() - s->ended_ns > NS_PER_S))
        s->window = WINDOW_MIN; /* the links may have changed */
    struct pending_buffer *p = find_latest(s->pending, r->stream.handle);
    if ((p && !p->sent_ns && streams_growth(p->buffer, r, write) == UINT64_MAX) ||
        t.open_bytes + write->data_size > s->window / 2)
        writebehind_send_buffers(w);
    if (t.count > 0 && t.bytes + write->data_size > s->window)
        return STREAM_WAITS;
    return p && !p->sent_ns ? append(w, p, r, write) : open_buffer(w, r, write);
}

/* A core dump has one buffer at a time. */
static enum stream_verdict collect_core(struct writebehind *w, struct request *r,
                                        const struct fs_command *write)
{
    struct pending_buffer *p = find_latest(w->streams.cores, r->stream.handle);
    if (!p) {
        struct stream_buffer *b = streams_open(w->streams.table, r, write);
        return b ? append(w, add_pending(w, b), r, write) : STREAM_CONTINUES;
    }
    if (!p->sent_ns && streams_growth(p->buffer, r, write) <= STREAM_BUFFER_SIZE - p->buffer->size)
        return append(w, p, r, write);
    send_if_open(w, p);
    return STREAM_WAITS;
}

/* A write that depends on a lock names its handle or its session, which a buffer does not. */
static enum stream_verdict collect(struct writebehind *w, struct request *r)
{
    struct fs_command write;
    if (fs_command_decode(r->bytes, r->size, &write) < 0 || write.through || r->epoch)
        return STREAM_CONTINUES;
    if (r->stream.role == STREAM_CORE_WRITE)
        return collect_core(w, r, &write);
    return has_claims(w) ? collect_claimed(w, r, &write) : STREAM_CONTINUES;
}

/* ---- other requests ---- */

/* Returns 0 if the name does not exist. A queued change may have given it to another file. */
static uint64_t find_inode(struct writebehind *w, const struct dirent_name *name)
{
    struct store *on;
    struct store_reader *reader;
    struct dirent entry;
    int rc = -ENOENT;
    if (!write_buffer_is_empty(w->buffer) && write_buffer_begin(w->buffer, &on) == 0) {
        rc = dirent_get(on, on->txn, name, &entry);
        write_buffer_abort(w->buffer);
    } else if (store_look(w->edges.store, &reader) == 0) {
        rc = dirent_get(reader->s, reader->txn, name, &entry);
        store_look_end(reader);
    }
    return rc == 0 ? entry.ino : 0;
}

static int error_of_name(struct writebehind *w, uint64_t parent, const char *name, size_t size)
{
    uint64_t ino = find_inode(w, &(struct dirent_name){parent, name, size});
    return ino ? streams_file_error(w->streams.table, ino) : 0;
}

/* A program that ignores the result of close() must not publish an incomplete file. */
static int publishing_error(struct writebehind *w, const struct request *r)
{
    struct fs_command c;
    if (fs_command_decode(r->bytes, r->size, &c) < 0)
        return 0;
    if (c.op != FS_RENAME)
        return c.op == FS_LINK ? streams_file_error(w->streams.table, c.ino) : 0;
    int error = error_of_name(w, c.parent, c.name, c.name_size);
    if (error == 0 && (c.flags & RENAME_EXCHANGE))
        error = error_of_name(w, c.new_parent, c.new_name, c.new_name_size);
    return error;
}

bool writebehind_fails(struct writebehind *w, struct request *r)
{
    struct streams *table = w->streams.table;
    if (!streams_have_errors(table))
        return false;
    int error = streams_descriptor_error(table, r->stream.ino, r->stream.handle);
    if (error == 0)
        error = r->bytes ? publishing_error(w, r)
                         : streams_fsync_error(table, r->synced_ino, r->stream.handle);
    r->passing.outcome = (struct fs_outcome){.error = error};
    return error != 0;
}

/* A change also lets the later buffers go first, so that it cannot take their room or claim. */
static bool must_wait(struct writebehind *w, const struct request *r)
{
    struct pending_buffer *core = find_latest(w->streams.cores, r->stream.handle);
    if (r->stream.role == STREAM_SEND && !core) {
        const struct pending_buffer *previous = predecessor_of(r);
        return previous && is_late(previous);
    }
    if (r->stream.role != STREAM_SEND && core) {
        send_if_open(w, core);
        return true;
    }
    if (!r->passing.has_waited)
        writebehind_send_buffers(w);
    if (streams_first(w->streams.table) <= r->passing.last_buffer)
        return true;
    if (!r->bytes)
        return false;
    writebehind_send_buffers(w);
    return count_buffers(w).late > 0;
}

enum stream_verdict writebehind_pass_streams(struct writebehind *w, struct request *r)
{
    enum stream_role role = r->stream.role;
    if (writebehind_fails(w, r))
        return STREAM_ENDS;
    if (role == STREAM_WRITE || role == STREAM_CORE_WRITE) {
        enum stream_verdict verdict = collect(w, r);
        if (verdict != STREAM_CONTINUES)
            return verdict;
        r->stream.role = STREAM_NONE;
    }
    if (must_wait(w, r))
        return STREAM_WAITS;
    return role == STREAM_FLUSH ? STREAM_ENDS : STREAM_CONTINUES;
}

/* ---- other hosts ---- */

/* A late buffer cannot keep the claims if it may itself be waiting for their end, as a synchronous
 * change does when a quota needs its grants back. */
bool writebehind_streams_need_claims(const struct writebehind *w)
{
    bool has_late = false;
    for (const struct pending_buffer *p = w->streams.pending; p; p = p->next) {
        if (!p->sent_ns)
            return true;
        has_late |= is_late(p);
    }
    return has_late && clients_wait_for(w->edges.clients, w->claimer.generation.number) == 0;
}

void writebehind_on_barrier(struct writebehind *w, uint64_t slot)
{
    writebehind_send_buffers(w);
    for (struct pending_buffer *p = w->streams.pending; p; p = p->next)
        if (p->barrier_slot == 0 || slot < p->barrier_slot)
            p->barrier_slot = slot;
}

/* A synchronous buffer needs a decision, and so cannot delay one. */
uint64_t writebehind_ack_limit(struct writebehind *w)
{
    if (streams_are_empty(w->streams.table) && !writebehind_has_early(w))
        return UINT64_MAX;
    LOCK_UNTIL_RETURN(w);
    uint64_t limit = writebehind_early_ack_limit(w);
    for (const struct pending_buffer *p = w->streams.pending; p; p = p->next) {
        if (!p->barrier_slot || !writebehind_is_reserved(w, &p->request))
            continue;
        if (p->request.passing.synchronous.is_registered || !claimer_may_read_own(&w->claimer))
            return UINT64_MAX;
        limit = MIN(limit, p->barrier_slot - 1);
    }
    return limit;
}

bool writebehind_has_late_buffers(struct writebehind *w)
{
    LOCK_UNTIL_RETURN(w);
    for (const struct pending_buffer *p = w->streams.pending; p; p = p->next)
        if (is_late(p))
            return true;
    return false;
}

void writebehind_view_buffers(const struct writebehind *w, struct writebehind_view *view)
{
    view->buffered_bytes = count_buffers(w).bytes;
    view->oldest_buffer_ns = w->streams.pending ? w->streams.pending->opened_ns : 0;
}

/* ---- a takeover ---- */

/* Without the mount, the session ends, and with it the locks that may have guarded the data. */
void writebehind_inherit_streams(struct writebehind *w, bool has_mount)
{
    struct request *requests[STREAM_BUFFERS_MAX];
    struct stream_buffer *b;
    size_t count = 0;
    pthread_mutex_lock(&w->lock);
    for (uint64_t number = 0; (b = streams_next(w->streams.table, number));) {
        number = b->number;
        if (!has_mount) {
            end_buffer(w, b, ENOTCONN, MAX(w->from_slot, store_applied(w->edges.store)));
            continue;
        }
        struct pending_buffer *p = add_pending(w, b);
        (void)make_request(w, p);
        requests[count++] = &p->request;
    }
    pthread_mutex_unlock(&w->lock);
    for (size_t i = 0; i < count; i++)
        writebehind_submit(w, requests[i]);
}

void writebehind_free_streams(struct writebehind *w)
{
    struct pending_buffer *p, *next;
    DL_CONCAT(w->streams.pending, w->streams.cores);
    DL_FOREACH_SAFE(w->streams.pending, p, next)
    {
        free(p->request.bytes);
        free(p);
    }
    streams_free(w->streams.table);
}
