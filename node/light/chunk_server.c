#include "node/light/chunk_server.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/assert.h"
#include "base/clock.h"
#include "fs/store/read/light_query.h"

/* A request is refused if its slot is not applied within this time. */
#define EARLY_NS_MAX (250 * NS_PER_MS)
/* For one member, in unanswered requests and in the send queue. It allows for the requests that the
 * member has given up, and leaves most of the queue to the core. */
#define MEMBER_BYTES_MAX (CHUNK_SIZE * FETCH_WINDOW_CHUNKS * 2)
static_assert(MEMBER_BYTES_MAX < SEND_QUEUE_BYTES_MAX / 2, "replies displace no proposals");

struct chunk_job {
    struct queue_item item;
    struct chunk_job *prev, *next; /* in `early` */
    uint32_t seat;
    uint64_t number, received_ns;
    struct chunk_span span;
    int error;
    struct chunk_reply *reply;
};

/* ---- the threads ---- */

static int read_job(struct store *store, struct chunk_job *job)
{
    struct store_reader *reader;
    job->reply = malloc(sizeof *job->reply + job->span.count * CHUNK_SIZE);
    int rc = job->reply ? store_look(store, &reader) : -ENOMEM;
    if (rc)
        return -EAGAIN;
    rc = store_read_span(reader, &job->span, job->reply);
    store_look_end(reader);
    return rc;
}

static void push(struct queue *queue, struct chunk_job *job)
{
    int rc = queue_push(queue, &job->item, 0);
    ASSERT(rc == 0);
}

static void *server_main(void *server)
{
    struct chunk_server *s = server;
    struct queue_item *item;
    while ((item = queue_take_one_wait(&s->to_read))) {
        struct chunk_job *job = container_of(item, struct chunk_job, item);
        job->error = read_job(s->host->store, job);
        push(&s->to_send, job);
        host_wake(s->host);
    }
    return NULL;
}

static bool start_threads(struct chunk_server *s)
{
    while (s->thread_count < CHUNK_SERVER_THREADS &&
           pthread_create(&s->threads[s->thread_count], NULL, server_main, s) == 0)
        pthread_setname_np(s->threads[s->thread_count++], "chunk-server");
    return s->thread_count > 0;
}

/* ---- replies ---- */

static void send_chunk(const struct chunk_server *s, uint32_t seat, const struct peer_chunk *chunk)
{
    transport_send(s->host->transport, UINT32_C(1) << seat,
                   &(struct peer_message){.kind = PEER_CHUNK, .chunk = *chunk});
}

static void refuse(const struct chunk_server *s, uint32_t seat, uint64_t number, int error)
{
    enum chunk_status status = error == -ESTALE    ? CHUNK_GONE
                               : error == -EBADMSG ? CHUNK_DAMAGED
                                                   : CHUNK_UNAVAILABLE;
    send_chunk(s, seat, &(struct peer_chunk){.number = number, .status = status});
}

static void send_chunks(const struct chunk_server *s, const struct chunk_job *job)
{
    const struct chunk_reply *reply = job->reply;
    for (uint64_t i = 0; i < job->span.count; i++) {
        struct peer_chunk chunk = {.number = job->number,
                                   .status = CHUNK_FOUND,
                                   .applied = reply->applied,
                                   .data = reply->data,
                                   .file_size = reply->file_size,
                                   .index = job->span.first + i,
                                   .slot = reply->labels[i].slot,
                                   .size = reply->labels[i].size,
                                   .bytes = reply->bytes + i * CHUNK_SIZE};
        memcpy(chunk.hash, reply->labels[i].hash, sizeof chunk.hash);
        send_chunk(s, job->seat, &chunk);
    }
}

/* Answers and frees @job. */
static void answer(struct chunk_server *s, struct chunk_job *job)
{
    if (job->error)
        refuse(s, job->seat, job->number, job->error);
    else
        send_chunks(s, job);
    s->chunks[job->seat] -= job->span.count;
    free(job->reply);
    free(job);
}

static void answer_all(struct chunk_server *s, struct queue *queue)
{
    struct queue_item *item = queue_take_all(queue);
    while (item) {
        struct chunk_job *job = container_of(item, struct chunk_job, item);
        item = item->next;
        answer(s, job);
    }
}

/* ---- requests ---- */

/* The placeholder of a quarantined store has a slot, but no files. */
static bool may_serve(const struct host *h)
{
    return h->driver && !h->config.is_light && !h->is_quarantined && h->stop_phase == STOP_NOT;
}

static void release_early(struct chunk_server *s)
{
    /* Set first: the store thread commits and then reads the flag, so no commit is missed. */
    atomic_store(&s->awaits_store, true);
    uint64_t applied = store_applied(s->host->store), now_ns = clock_now_ns();
    struct chunk_job *job, *next;
    DL_FOREACH_SAFE(s->early, job, next)
    {
        bool is_refused = !may_serve(s->host) || now_ns - job->received_ns >= EARLY_NS_MAX;
        if (!is_refused && job->span.slot > applied)
            continue;
        DL_DELETE(s->early, job);
        if (is_refused)
            answer(s, job);
        else
            push(&s->to_read, job);
    }
    atomic_store(&s->awaits_store, s->early != NULL);
}

static bool has_room(const struct chunk_server *s, uint32_t seat, uint32_t count)
{
    struct transport_peer_view peer;
    transport_view(s->host->transport, seat, &peer);
    return peer.queued_bytes + (s->chunks[seat] + count) * CHUNK_SIZE <= MEMBER_BYTES_MAX;
}

void chunk_server_on_message(void *server, uint32_t seat, const struct peer_message *m)
{
    struct chunk_server *s = server;
    const struct peer_chunk_get *get = &m->chunk_get;
    bool is_accepted = may_serve(s->host) && has_room(s, seat, get->count) && start_threads(s);
    struct chunk_job *job = is_accepted ? malloc(sizeof *job) : NULL;
    if (!job) {
        refuse(s, seat, get->number, -EAGAIN);
        return;
    }
    *job = (struct chunk_job){.seat = seat,
                              .number = get->number,
                              .received_ns = clock_now_ns(),
                              .span = {get->snapshot, get->ino, get->first, get->count, get->slot},
                              .error = -EAGAIN};
    s->chunks[seat] += get->count;
    DL_APPEND(s->early, job);
    release_early(s);
    if (s->early && s->host->driver)
        driver_end_batch(s->host->driver);
}

void chunk_server_drain(struct chunk_server *s)
{
    if (s->early)
        release_early(s);
    if (s->thread_count > 0)
        answer_all(s, &s->to_send);
}

void chunk_server_init(struct chunk_server *s, struct host *h)
{
    *s = (struct chunk_server){.host = h};
    queue_init(&s->to_read, SIZE_MAX, SIZE_MAX); /* both are bounded by has_room() */
    queue_init(&s->to_send, SIZE_MAX, SIZE_MAX);
}

void chunk_server_stop(struct chunk_server *s)
{
    ASSERT(!may_serve(s->host));
    answer_all(s, &s->to_read);
    queue_close(&s->to_read);
    for (uint32_t i = 0; i < s->thread_count; i++)
        pthread_join(s->threads[i], NULL);
    chunk_server_drain(s);
}
