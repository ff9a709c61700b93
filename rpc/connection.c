#include "rpc/connection.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/clock.h"
#include "rpc/transport.h"
#include "rpc/tcp/unsent.h"

enum {
    BULK_BYTES = 64 * 1024,      /* a queue of this size is flushed after the shorter ones */
    FLUSH_BYTES = 2048 * 1024,   /* more than that is not left for the end of the turn */
    DIRECT_SIZE_MIN = 32 * 1024, /* missing bytes of a frame that are received without a copy */
    /* Staged at a time; the next is for when that has left. More costs less, and cannot be passed.
     */
    STAGE_SIZE_MIN = RECORD_SIZE,
    STAGE_SIZE_MAX = 8 * RECORD_SIZE,
};

static _Atomic uint64_t bytes_sent, bytes_received;

uint64_t connection_bytes_sent(void)
{
    return atomic_load(&bytes_sent);
}

uint64_t connection_bytes_received(void)
{
    return atomic_load(&bytes_received);
}

#define QUIET_NS     (60 * NS_PER_MS)
#define URGENT_BYTES MIB /* of the queue are left to urgent frames */

/* ---- frames out ---- */

struct outgoing *outgoing_new(void)
{
    struct outgoing *o = calloc(1, sizeof *o);
    if (!o)
        return NULL;
    o->refs = 1;
    if (frame_begin(&o->buffer) < 0) {
        free(o);
        return NULL;
    }
    return o;
}

const uint8_t *outgoing_frame(const struct outgoing *o, uint32_t *size)
{
    *size = (uint32_t)(o->buffer.size - FRAME_HEADER_SIZE);
    return o->buffer.bytes + FRAME_HEADER_SIZE;
}

void outgoing_unref(struct outgoing *o)
{
    ASSERT(o->refs > 0);
    if (--o->refs > 0)
        return;
    buffer_deinit(&o->buffer);
    free(o);
}

/* Bytes that a frame counts for in a queue: many small ones must not escape the bound. */
static uint64_t cost(const struct outgoing *o)
{
    return o->buffer.size + sizeof *o;
}

static void pop(struct connection *c, struct outgoing_queue *q)
{
    struct outgoing *o = q->head;
    q->head = o->next[c->lane];
    o->next[c->lane] = NULL;
    if (!q->head)
        q->tail = NULL;
    c->queued_bytes -= cost(o);
    c->queued_frames--;
    outgoing_unref(o);
}

static void on_shutdown(uv_shutdown_t *request, int status)
{
    (void)request;
    (void)status; /* the other side's end of file, or time, ends the connection */
}

static bool has_frames(const struct connection *c)
{
    return c->urgent.head || c->others.head;
}

static void shut_down_if_drained(struct connection *c)
{
    if (!c->shutting_down || has_frames(c) || c->staged.size || c->state == CONNECTION_CLOSED)
        return;
    c->shutting_down = false;
    int rc = uv_shutdown(&c->shutdown, (uv_stream_t *)&c->tcp, on_shutdown);
    if (rc < 0)
        c->error = rc;
}

/* ---- from the queues to what is staged ---- */

/* One filling of the connection's `staged`. */
struct staging {
    struct connection *connection;
    size_t left;   /* bytes of frames that may yet be staged */
    size_t filled; /* of the next record, in `unsealed` */
    uint64_t sent_ns; /* of the first frame of `others` that it completes; 0: none */
    int rc;
};

static void seal(struct staging *s, const uint8_t *bytes, size_t size)
{
    if (s->rc == 0 && size > 0)
        s->rc = channel_write(s->connection->channel, bytes, size);
}

static void end_record(struct staging *s)
{
    seal(s, s->connection->owner->unsealed, s->filled);
    s->filled = 0;
}

static void fill_record(struct staging *s, const uint8_t *bytes, size_t size)
{
    if (size > 0)
        memcpy(s->connection->owner->unsealed + s->filled, bytes, size);
    s->filled += size;
}

/* Whole records are encrypted from where they are, and decrypted to where they belong. Fewer bytes
 * share a record with the next ones. */
static void put_sealed(struct staging *s, const uint8_t *bytes, size_t size)
{
    if (size >= RECORD_SIZE)
        end_record(s);
    for (; size >= RECORD_SIZE; bytes += RECORD_SIZE, size -= RECORD_SIZE)
        seal(s, bytes, RECORD_SIZE);
    size_t room = RECORD_SIZE - s->filled, first = size < room ? size : room;
    fill_record(s, bytes, first);
    if (s->filled == RECORD_SIZE)
        end_record(s);
    fill_record(s, bytes + first, size - first);
}

static void put(struct staging *s, const uint8_t *bytes, size_t size)
{
    if (s->connection->channel)
        put_sealed(s, bytes, size);
    else if (s->rc == 0)
        s->rc = buffer_append(&s->connection->staged, bytes, size);
}

static void put_header(struct staging *s, enum frame_piece piece, size_t size)
{
    uint8_t header[FRAME_HEADER_SIZE];
    frame_write_header(header, piece, (uint32_t)size);
    put(s, header, sizeof header);
}

static void put_frame(struct staging *s, const uint8_t *bytes, size_t size)
{
    put(s, bytes, size);
    s->left -= size < s->left ? size : s->left;
}

static void end_frame(struct connection *c, struct outgoing_queue *q)
{
    c->sent_frames++;
    pop(c, q);
}

static void stage_urgent(struct staging *s)
{
    struct connection *c = s->connection;
    put_frame(s, c->urgent.head->buffer.bytes, c->urgent.head->buffer.size);
    end_frame(c, &c->urgent);
}

/* Stages as much of the first of `others` as fits. */
static void stage_other(struct staging *s)
{
    struct connection *c = s->connection;
    const struct buffer *b = &c->others.head->buffer;
    if (c->others_sent == 0 && c->established && b->size > s->left) {
        put_header(s, FRAME_BEGIN, b->size - FRAME_HEADER_SIZE);
        c->others_sent = FRAME_HEADER_SIZE;
        c->is_in_parts = true;
    }
    size_t rest = b->size - c->others_sent, size = rest < s->left ? rest : s->left;
    if (c->is_in_parts)
        put_header(s, FRAME_PART, size);
    put_frame(s, b->bytes + c->others_sent, size);
    c->others_sent += size;
    if (size < rest)
        return;
    c->others_sent = 0;
    c->is_in_parts = false;
    if (s->sent_ns == 0)
        s->sent_ns = c->others.head->sent_ns;
    end_frame(c, &c->others);
}

static void stage_frames(struct staging *s)
{
    const struct connection *c = s->connection;
    while (s->rc == 0 && s->left > 0 && has_frames(c)) {
        bool is_within = c->others_sent > 0 && !c->is_in_parts;
        if (c->urgent.head && !is_within)
            stage_urgent(s);
        else
            stage_other(s);
    }
    end_record(s);
}

/* Stages the next bytes for the socket, the channel's own included. 0 or -errno. */
static int stage(struct connection *c)
{
    struct staging s = {.connection = c, .left = c->stage_size};
    c->staged_sent = 0;
    if (!c->channel || channel_trust(c->channel))
        stage_frames(&s);
    if (c->channel) {
        struct buffer *out = channel_out(c->channel), used = c->staged;
        c->staged = *out;
        *out = used;
    }
    c->staged_total += c->staged.size;
    if (s.sent_ns)
        delivery_add(&c->delivery, s.sent_ns, c->staged_total);
    return s.rc;
}

/* ---- to the socket ---- */

static int socket_of(const struct connection *c)
{
    int fd = -1;
    uv_fileno((const uv_handle_t *)&c->tcp, &fd);
    return fd;
}

static void on_written(uv_write_t *request, int status)
{
    struct connection *c = request->data;
    c->is_writing = false;
    c->staged.size = 0;
    if (c->state == CONNECTION_CLOSED)
        return;
    if (status < 0) {
        c->error = status;
        return;
    }
    c->unsent_size = unsent_adapt(socket_of(c), c->unsent_size);
    connection_flush(c);
}

/* The socket is full: libuv waits for room. Little is staged until all goes through at once. */
static void write_later(struct connection *c, const uv_buf_t *rest)
{
    c->stage_size = STAGE_SIZE_MIN;
    c->write.data = c;
    int rc = uv_write(&c->write, (uv_stream_t *)&c->tcp, rest, 1, on_written);
    c->is_writing = rc == 0;
    if (rc < 0)
        c->error = rc;
    else
        bytes_sent += rest->len;
}

static void send_staged(struct connection *c)
{
    uv_buf_t rest = uv_buf_init((char *)c->staged.bytes + c->staged_sent,
                                (unsigned)(c->staged.size - c->staged_sent));
    int rc = uv_try_write((uv_stream_t *)&c->tcp, &rest, 1);
    if (rc == UV_EAGAIN) {
        write_later(c, &rest);
    } else if (rc < 0) {
        c->error = rc;
    } else {
        bytes_sent += (size_t)rc;
        c->staged_sent += (size_t)rc;
        if (c->staged_sent < c->staged.size)
            return;
        c->staged.size = 0;
        if (c->stage_size < STAGE_SIZE_MAX)
            c->stage_size *= 2;
    }
}

void connection_flush(struct connection *c)
{
    if (c->state == CONNECTION_DIALLING || c->state == CONNECTION_CLOSED)
        return;
    c->unflushed_bytes = 0;
    c->is_flush_due = false;
    while (!c->is_writing && !c->error) {
        if (c->staged.size == 0)
            c->error = stage(c);
        if (c->staged.size == 0)
            break;
        send_staged(c);
    }
    shut_down_if_drained(c);
}

bool connection_send(struct connection *c, struct outgoing *o)
{
    struct outgoing_queue *q = o->is_urgent ? &c->urgent : &c->others;
    if (c->queued_bytes + cost(o) > SEND_QUEUE_BYTES_MAX - (o->is_urgent ? 0 : URGENT_BYTES))
        return false;
    ASSERT(!o->next[c->lane] && q->tail != o); /* once per lane */
    o->refs++;
    if (q->tail)
        q->tail->next[c->lane] = o;
    else
        q->head = o;
    q->tail = o;
    c->queued_bytes += cost(o);
    c->queued_frames++;
    c->unflushed_bytes += o->buffer.size;
    c->is_flush_due |= !o->may_wait || c->unflushed_bytes >= BULK_BYTES;
    if (c->unflushed_bytes >= FLUSH_BYTES)
        connection_flush(c);
    return true;
}

void connection_flush_due(struct connection *list)
{
    for (struct connection *c = list; c; c = c->next)
        if (c->is_flush_due && c->queued_bytes < BULK_BYTES)
            connection_flush(c);
    for (struct connection *c = list; c; c = c->next)
        if (c->is_flush_due)
            connection_flush(c);
}

uint64_t connection_sending_ns(struct connection *c)
{
    uint64_t unwritten = c->is_writing ? uv_stream_get_write_queue_size((uv_stream_t *)&c->tcp) : 0;
    uint64_t sent_ns = delivery_poll(&c->delivery, socket_of(c), c->staged_total - unwritten);
    return sent_ns || !c->others.head ? sent_ns : c->others.head->sent_ns;
}

static bool is_amid_frame(const struct connection *c)
{
    return c->reader.parted.filled > 0 || c->reader.whole.filled > 0;
}

uint64_t connection_arriving_ns(const struct connection *c)
{
    return is_amid_frame(c) ? c->delivery.previous_lap_ns : 0;
}

bool connection_is_loaded(const struct connection *c)
{
    return c->is_writing || is_amid_frame(c);
}

bool connection_is_congested(const struct connection *c)
{
    return c->delivery.stall_ns > 0 || c->delivery.disordered_ns > c->last_received_ns;
}

uint64_t connection_heard_ns(const struct connection *c)
{
    const struct delivery *d = &c->delivery;
    return (d->disordered_ns > c->last_received_ns ? d->disordered_ns : c->last_received_ns) +
           d->stall_ns;
}

void connection_listen(struct connection *c, bool is_host_loaded, uint64_t now_ns)
{
    struct delivery *d = &c->delivery;
    delivery_tick(d, SEND_QUEUE_BYTES_MAX, is_amid_frame(c), now_ns);
    if (!is_host_loaded)
        d->stall_ns = 0;
    else if (now_ns >= c->last_received_ns + QUIET_NS || d->stall_ns > 0)
        delivery_poll_path(d, socket_of(c), d->polled_ns > c->last_received_ns, now_ns);
}

void connection_shutdown(struct connection *c)
{
    c->shutting_down = true;
    connection_flush(c);
}

/* ---- frames in ---- */

/* @size bytes lie where the reader had room for them. 0, or -errno to end the connection. */
static int fill(struct connection *c, size_t size)
{
    struct frame *f = NULL;
    int rc = frame_reader_fill(&c->reader, size, &f);
    if (rc <= 0)
        return rc;
    c->received_frames++;
    c->owner->on_frame(c, f);
    frame_unref(f);
    return 0;
}

/* Cut what was received into the scratch buffer. */
static int fill_from(struct connection *c, const uint8_t *bytes, size_t size)
{
    while (size > 0 && c->state != CONNECTION_CLOSED) {
        size_t room;
        uint8_t *to = frame_reader_room(&c->reader, &room);
        if (!to)
            return -ENOMEM;
        size_t n = size < room ? size : room;
        memcpy(to, bytes, n);
        bytes += n;
        size -= n;
        int rc = fill(c, n);
        if (rc < 0)
            return rc;
    }
    return 0;
}

/* Takes all that the channel makes of the @size bytes in the scratch buffer. */
static int fill_opened(struct connection *c, size_t size)
{
    bool was_open = channel_trust(c->channel);
    channel_feed(c->channel, c->owner->scratch, size);
    while (c->state != CONNECTION_CLOSED) {
        size_t room = 0;
        uint8_t *to = frame_reader_room(&c->reader, &room);
        bool is_direct = to && room >= RECORD_SIZE;
        if (!is_direct) {
            to = c->owner->opened;
            room = RECORD_SIZE;
        }
        ssize_t got = channel_read(c->channel, to, room);
        if (got <= 0) {
            if (!was_open || channel_out(c->channel)->size)
                connection_flush(c); /* its answer, and what waited for the end of the handshake */
            return (int)got;
        }
        int rc = is_direct ? fill(c, (size_t)got) : fill_from(c, to, (size_t)got);
        if (rc < 0)
            return rc;
    }
    return 0;
}

/* The rest of a large frame goes straight to its place; small ones come many to a system call. */
static void on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *buf)
{
    (void)suggested;
    struct connection *c = handle->data;
    size_t room = 0;
    uint8_t *to = c->channel ? NULL : frame_reader_room(&c->reader, &room);
    if (!to || room < DIRECT_SIZE_MIN) {
        to = c->owner->scratch;
        room = c->owner->scratch_size;
    }
    *buf = uv_buf_init((char *)to, (unsigned)room);
}

static const char *reason_of(const struct connection *c, int error)
{
    if (error == -EPROTO && c->channel && channel_error(c->channel))
        return channel_error(c->channel);
    if (c->channel && c->dialled && !channel_trust(c->channel) &&
        (error == UV_EOF || error == UV_ECONNRESET))
        return "closed by the peer during the TLS handshake; check whether it uses plain text";
    if (error == UV_EOF)
        return "closed by the peer";
    if (error == -EMSGSIZE && !c->channel && channel_is_greeting(c->reader.header))
        return "the peer uses TLS, but this cluster uses plain text";
    if (error == -EMSGSIZE)
        return "sent a frame with an invalid length";
    return uv_strerror(error);
}

static void on_read(uv_stream_t *stream, ssize_t size, const uv_buf_t *buf)
{
    struct connection *c = stream->data;
    if (size == 0)
        return;
    if (size > 0)
        bytes_received += (size_t)size;
    if (c->may_be_plain && size > 1 && !channel_is_greeting(c->owner->scratch)) {
        channel_free(c->channel);
        c->channel = NULL;
    }
    c->may_be_plain = false;
    delivery_count(&c->delivery, size > 0 ? (size_t)size : 0);
    int rc = 0;
    if (size < 0) {
        rc = (int)size;
    } else if (c->channel) {
        c->last_received_ns = clock_now_ns();
        rc = fill_opened(c, (size_t)size);
    } else {
        c->last_received_ns = clock_now_ns();
        bool in_scratch = (uint8_t *)buf->base == c->owner->scratch;
        rc = in_scratch ? fill_from(c, c->owner->scratch, (size_t)size) : fill(c, (size_t)size);
    }
    if (rc < 0 && c->state != CONNECTION_CLOSED)
        c->owner->on_end(c, reason_of(c, rc));
}

/* ---- life ---- */

struct connection *connection_new(uv_loop_t *loop, const struct connection_owner *owner)
{
    struct connection *c = calloc(1, sizeof *c);
    if (!c)
        return NULL;
    if (uv_tcp_init(loop, &c->tcp) < 0) {
        free(c);
        return NULL;
    }
    c->tcp.data = c;
    c->owner = owner;
    c->stage_size = STAGE_SIZE_MIN;
    c->since_ns = c->last_received_ns = clock_now_ns();
    delivery_init(&c->delivery, c->since_ns);
    return c;
}

int connection_start(struct connection *c)
{
    c->unsent_size = unsent_init(socket_of(c));
    c->state = CONNECTION_GREETING;
    c->last_received_ns = clock_now_ns();
    /* The kernel sizes the socket's buffers as it goes; fixed ones of 4 MiB were no faster. */
    int rc = uv_tcp_nodelay(&c->tcp, 1);
    return rc < 0 ? rc : uv_read_start((uv_stream_t *)&c->tcp, on_alloc, on_read);
}

static void on_closed(uv_handle_t *handle)
{
    struct connection *c = handle->data;
    while (c->urgent.head)
        pop(c, &c->urgent);
    while (c->others.head)
        pop(c, &c->others);
    frame_reader_deinit(&c->reader);
    channel_free(c->channel);
    buffer_deinit(&c->staged);
    c->owner->on_closed(c);
}

void connection_close(struct connection *c)
{
    if (c->state == CONNECTION_CLOSED)
        return;
    c->state = CONNECTION_CLOSED;
    uv_close((uv_handle_t *)&c->tcp, on_closed);
}
