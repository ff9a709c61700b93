#include "node/light/fetches.h"

#include <errno.h>
#include <stdlib.h>

#include <utlist.h>

#include "base/assert.h"
#include "base/scoped_lock.h"
#include "fs/store/records/chunk_checksum.h"

/* Read-ahead leaves room for the fetch of a call, and is dropped while this many fetches exist. */
enum { AHEAD_WINDOW_CHUNKS = FETCH_WINDOW_CHUNKS - FETCH_CHUNKS_MAX, AHEAD_FETCHES_MAX = 128 };
/* The leader counts as this much further away, because its link carries every write. */
#define LEADER_DISTANCE_NS NS_PER_MS
/* A member reads in several threads, so requests that are this close can change their order. */
#define OVERTAKE_NS (50 * NS_PER_MS)
/* The replies to large reads may occupy a link for this long beyond two round trips, before one
 * more request is sent. That request is for at most PART_NS of data. */
#define BACKLOG_NS (40 * NS_PER_MS)
#define PART_NS    (50 * NS_PER_MS)
/* The time for one chunk until a link has been measured: 100 Mbit/s. */
#define CHUNK_NS_FIRST (2600 * UINT64_C(1000))

enum {
    SMALL_CHUNKS_MAX = 4,    /* of a call that does not wait for large reads */
    MEASURED_CHUNKS_MIN = 6, /* of a reply that measures its link */
};

struct fetch {
    struct chunk_span span;
    uint64_t serial; /* counts the fetches */
    bool is_direct;
    bool is_small; /* it belongs to a call that needs few chunks */
    enum { QUEUED, SENT, STORING } state;
    bool is_stalled; /* it has been STORING for too long, and has left the window */
    struct request *waiters;
    struct fetch *prev, *next;
    struct queue_item item; /* while it is STORING */

    uint32_t tried;   /* the members that have failed in this round */
    uint32_t damaged; /* those of them whose copy is corrupt */
    uint64_t patience_ns;
    uint64_t progress_ns; /* of the last request */

    /* Of the last request; it occupies the window while it has a `reply`. */
    uint64_t number, sent_ns;
    uint64_t first_chunk_ns;
    bool is_passed; /* the member has answered a much later request */
    uint32_t member;
    struct chunk_reply *reply;
    bool has_chunk[FETCH_CHUNKS_MAX];
    uint32_t received;
};

struct fetches {
    struct fetches_edges edges;
    struct queue complete;
    pthread_mutex_t lock; /* a leaf; guards the following fields, and the fetches */
    struct fetch *list;   /* by serial */
    uint32_t count, queued, stalled;
    uint64_t window_used; /* chunks */
    uint64_t serial, number;
    uint64_t avoided_until_ns[MEMBERS_MAX];
    uint64_t chunk_ns[MEMBERS_MAX]; /* how long one chunk occupies the link; 0: not measured */
    uint32_t last_member;           /* that was sent a request */
    struct request *ready;          /* to be resumed when the lock is released */
    bool may_send;                  /* the loop is to be woken then, if a fetch is queued */
    bool is_closed;
    struct fetch_totals totals;
};

static void unlock_and_resume(struct fetches *all)
{
    struct request *r = all->ready;
    bool wakes = all->may_send && all->queued > 0;
    all->ready = NULL;
    all->may_send = false;
    pthread_mutex_unlock(&all->lock);
    if (wakes)
        all->edges.wake(all->edges.context);
    while (r) {
        struct request *next = r->fetch.next;
        all->edges.resume(all->edges.context, r);
        r = next;
    }
}

/* ---- waiting calls ---- */

static void detach(struct request *r)
{
    if (r->fetch.awaited)
        DL_DELETE2(r->fetch.awaited->waiters, r, fetch.prev, fetch.next);
    r->fetch.awaited = NULL;
}

static void end_wait(struct fetches *all, struct request *r, int error)
{
    detach(r);
    r->fetch.error = error;
    request_set_wait(r, WAIT_NONE);
    DL_APPEND2(all->ready, r, fetch.prev, fetch.next);
    all->totals.waiting--;
}

static void end_waits(struct fetches *all, struct fetch *f)
{
    while (f->waiters)
        end_wait(all, f->waiters, -EIO);
}

static void attach(struct request *r, struct fetch *f)
{
    detach(r);
    DL_APPEND2(f->waiters, r, fetch.prev, fetch.next);
    r->fetch.awaited = f;
}

/* True if @f brings a part of @span into the cache. */
static bool overlaps(const struct fetch *f, const struct chunk_span *span)
{
    return !f->is_direct && f->span.ino == span->ino && f->span.snapshot == span->snapshot &&
           f->span.first < span->first + span->count && span->first < f->span.first + f->span.count;
}

/* A call waits for the fetches of its span one after another. */
static void await_next(struct fetches *all, struct request *r)
{
    for (struct fetch *f = all->list; f && f->serial <= r->fetch.newest; f = f->next) {
        if (overlaps(f, &r->fetch.span)) {
            attach(r, f);
            return;
        }
    }
    end_wait(all, r, 0);
}

/* ---- the life of a fetch ---- */

static struct fetch *add(struct fetches *all, const struct chunk_span *span, bool is_direct)
{
    struct fetch *f = malloc(sizeof *f);
    if (!f)
        return NULL;
    *f = (struct fetch){.span = *span,
                        .serial = ++all->serial,
                        .is_direct = is_direct,
                        .patience_ns = FETCH_PATIENCE_NS};
    DL_APPEND(all->list, f);
    all->count++;
    all->queued++;
    return f;
}

static uint64_t chunk_ns_of(const struct fetches *all, uint32_t member)
{
    return all->chunk_ns[member] ? all->chunk_ns[member] : CHUNK_NS_FIRST;
}

static uint64_t part_chunks(const struct fetches *all)
{
    uint64_t chunks = all->chunk_ns[all->last_member] ? PART_NS / all->chunk_ns[all->last_member]
                                                      : FETCH_CHUNKS_MAX;
    if (chunks < MEASURED_CHUNKS_MIN)
        return MEASURED_CHUNKS_MIN;
    return chunks < FETCH_CHUNKS_MAX ? chunks : FETCH_CHUNKS_MAX;
}

/* Adds fetches for those chunks of @span that no fetch covers. */
static void cover(struct fetches *all, const struct chunk_span *span, bool is_small)
{
    const uint64_t part_max = part_chunks(all);
    struct chunk_span part = *span;
    const uint64_t end = span->first + span->count;
    while (part.first < end) {
        uint64_t covered_end = 0;
        part.count = end - part.first < part_max ? end - part.first : part_max;
        for (const struct fetch *f = all->list; f && !covered_end; f = f->next) {
            if (!overlaps(f, &part))
                continue;
            if (f->span.first <= part.first)
                covered_end = f->span.first + f->span.count;
            else
                part.count = f->span.first - part.first;
        }
        struct fetch *added = covered_end ? NULL : add(all, &part, false);
        if (added)
            added->is_small = is_small;
        part.first = covered_end ? covered_end : part.first + part.count;
    }
}

/* Takes @f out of the window. The caller frees the result. */
static struct chunk_reply *take_reply(struct fetches *all, struct fetch *f)
{
    struct chunk_reply *reply = f->reply;
    all->window_used -= reply && !f->is_stalled ? f->span.count : 0;
    all->may_send = true;
    f->reply = NULL;
    return reply;
}

static void finish(struct fetches *all, struct fetch *f, int error)
{
    DL_DELETE(all->list, f);
    all->count--;
    all->queued -= f->state == QUEUED;
    all->stalled -= f->is_stalled;
    if (f->is_direct && f->waiters && error == 0)
        f->waiters->fetch.reply = take_reply(all, f);
    while (f->waiters) {
        if (f->is_direct || error)
            end_wait(all, f->waiters, error);
        else
            await_next(all, f->waiters);
    }
    free(take_reply(all, f));
    free(f);
}

/* @f cannot proceed at present. Only reads keep waiting, and without them @f is freed. */
static void shed_waiters(struct fetches *all, struct fetch *f)
{
    struct request *r, *next;
    DL_FOREACH_SAFE2(f->waiters, r, next, fetch.next)
    {
        if (r->fetch.purpose == FETCH_FOR_WRITE)
            end_wait(all, r, -EIO);
    }
    if (!f->waiters)
        finish(all, f, -EIO);
}

/* The request of @f has failed. May free @f. */
static void requeue(struct fetches *all, struct fetch *f, uint64_t now_ns)
{
    free(take_reply(all, f));
    f->tried |= UINT32_C(1) << f->member;
    f->state = QUEUED;
    all->queued++;
    all->avoided_until_ns[f->member] = now_ns + FETCH_AVOID_NS;
    all->totals.failures++;
    shed_waiters(all, f);
}

/* The cache's disk is slow or frozen. Until @f is written, no call waits for the cache: reads
 * become direct, and changes synchronous. */
static void stall(struct fetches *all, struct fetch *f)
{
    if (!f->is_stalled) {
        f->is_stalled = true;
        all->stalled++;
        all->window_used -= f->span.count;
    }
    end_waits(all, f);
}

static bool can_cache(const struct fetches *all)
{
    return all->stalled == 0 && chunk_cache_capacity(all->edges.cache) > 0;
}

/* ---- sending ---- */

/* Returns the nearest of @members. One that has failed ranks last, the later it has failed. */
static uint32_t choose(const struct fetches *all, const struct fetch_sources *sources,
                       uint32_t members, uint64_t now_ns)
{
    uint32_t best = 0;
    uint64_t best_ns = UINT64_MAX;
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        uint64_t ns = sources->round_trip_ns[i] + (sources->leader >> i & 1) * LEADER_DISTANCE_NS;
        if (all->avoided_until_ns[i] > now_ns)
            ns += all->avoided_until_ns[i] - now_ns;
        if ((members >> i & 1) && ns < best_ns) {
            best = i;
            best_ns = ns;
        }
    }
    return best;
}

static void send_to(struct fetches *all, struct fetch *f, uint32_t member, uint64_t now_ns)
{
    const struct chunk_span *span = &f->span;
    f->reply = malloc(sizeof *f->reply + span->count * CHUNK_SIZE);
    if (!f->reply)
        return; /* it stays queued */
    memset(f->has_chunk, 0, sizeof f->has_chunk);
    f->received = 0;
    f->is_passed = false;
    f->state = SENT;
    f->member = all->last_member = member;
    f->number = ++all->number;
    f->sent_ns = f->progress_ns = now_ns;
    all->queued--;
    all->window_used += span->count;
    const struct peer_chunk_get get = {f->number, span->slot,  span->snapshot,
                                       span->ino, span->first, (uint32_t)span->count};
    all->edges.send(all->edges.context, member, &get);
}

/* Every member that can be asked has failed. May free @f. */
static void end_round(struct fetches *all, struct fetch *f, const struct fetch_sources *sources,
                      uint64_t now_ns)
{
    if (f->damaged && ((sources->members | sources->absent) & ~f->damaged) == 0) {
        finish(all, f, -EIO);
        return;
    }
    if (f->tried && now_ns - f->progress_ns >= FETCH_PATIENCE_NS) {
        f->tried = f->damaged = 0;
        f->patience_ns =
            2 * f->patience_ns < FETCH_PATIENCE_NS_MAX ? 2 * f->patience_ns : FETCH_PATIENCE_NS_MAX;
    }
    shed_waiters(all, f);
}

/* The large replies that @member owes will keep its link busy until a new request is answered. */
static bool is_link_busy(const struct fetches *all, const struct fetch_sources *sources,
                         uint32_t member)
{
    uint64_t chunks = 0;
    for (const struct fetch *f = all->list; f; f = f->next)
        if (f->state == SENT && f->member == member && !f->is_small)
            chunks += f->span.count - f->received;
    return chunks > 1 &&
           chunks * chunk_ns_of(all, member) > BACKLOG_NS + 2 * sources->round_trip_ns[member];
}

/* Sends, in order, the fetches for which calls wait, or else the others. False: one has no room. */
static bool send_queued(struct fetches *all, const struct fetch_sources *sources, bool are_awaited,
                        uint64_t now_ns)
{
    const uint64_t window = are_awaited ? FETCH_WINDOW_CHUNKS : AHEAD_WINDOW_CHUNKS;
    uint32_t busy = 0;
    for (struct fetch *f = all->list; f; f = f->next) {
        uint32_t untried = sources->members & ~f->tried;
        if (f->state != QUEUED || !untried || (f->waiters != NULL) != are_awaited)
            continue;
        if (all->window_used + f->span.count > window)
            return false;
        uint32_t member = choose(all, sources, untried, now_ns);
        if (!(busy >> member & 1) && is_link_busy(all, sources, member))
            busy |= UINT32_C(1) << member;
        if (f->is_small || !(busy >> member & 1))
            send_to(all, f, member, now_ns);
    }
    return true;
}

static bool has_failed(const struct fetch *f, const struct fetch_sources *sources, uint64_t now_ns)
{
    return !(sources->members >> f->member & 1) ||
           now_ns - f->progress_ns >= f->patience_ns + sources->round_trip_ns[f->member];
}

void fetches_advance(struct fetches *all, const struct fetch_sources *sources, uint64_t now_ns)
{
    struct fetch *f, *next;
    pthread_mutex_lock(&all->lock);
    DL_FOREACH_SAFE(all->list, f, next)
    {
        if (f->state == SENT && !f->is_passed &&
            transit_is_arriving(sources->transit, f->member, f->sent_ns))
            f->progress_ns = now_ns;
        if (f->state == SENT && has_failed(f, sources, now_ns))
            requeue(all, f, now_ns);
        else if (f->state == QUEUED && (sources->members & ~f->tried) == 0)
            end_round(all, f, sources, now_ns);
        else if (f->state == STORING && now_ns - f->progress_ns >= FETCH_PATIENCE_NS)
            stall(all, f);
    }
    if (send_queued(all, sources, true, now_ns))
        (void)send_queued(all, sources, false, now_ns);
    all->may_send = false;
    unlock_and_resume(all);
}

/* ---- receiving ---- */

/* Returns the fetch that awaits @chunk, if any. The chunk is also progress for the requests whose
 * replies may be queued behind it: later ones, and those that it has just overtaken at @member. */
static struct fetch *note_progress(struct fetches *all, uint32_t member,
                                   const struct peer_chunk *chunk, uint64_t now_ns)
{
    struct fetch *found = all->list;
    while (found && (found->state != SENT || found->number != chunk->number))
        found = found->next;
    for (struct fetch *f = all->list; f; f = f->next) {
        bool may_follow =
            f->number >= chunk->number || (found && found->sent_ns - f->sent_ns < OVERTAKE_NS);
        if (f->state == SENT && f->member == member && may_follow)
            f->progress_ns = now_ns;
        else if (f->state == SENT && f->member == member)
            f->is_passed = true;
    }
    return found;
}

/* A repeated request gets a second reply, whose chunks may come from a later transaction. */
static bool belongs_to_reply(const struct fetch *f, const struct peer_chunk *chunk)
{
    uint64_t position = chunk->index - f->span.first;
    return position < f->span.count && !f->has_chunk[position] && chunk->applied >= f->span.slot &&
           (f->received == 0 || chunk->applied == f->reply->applied);
}

static void add_to_reply(struct fetches *all, struct fetch *f, const struct peer_chunk *chunk)
{
    uint64_t position = chunk->index - f->span.first;
    struct chunk_label *label = &f->reply->labels[position];
    uint8_t *bytes = f->reply->bytes + position * CHUNK_SIZE;
    f->reply->applied = chunk->applied;
    f->reply->data = chunk->data;
    f->reply->file_size = chunk->file_size;
    *label = (struct chunk_label){.slot = chunk->slot, .size = chunk->size};
    memcpy(label->hash, chunk->hash, sizeof label->hash);
    if (chunk->size > 0)
        memcpy(bytes, chunk->bytes, chunk->size);
    if (f->is_direct)
        memset(bytes + chunk->size, 0, CHUNK_SIZE - chunk->size);
    f->has_chunk[position] = true;
    if (++f->received < f->span.count)
        return;
    if (f->is_direct) {
        finish(all, f, 0);
        return;
    }
    f->state = STORING;
    int rc = queue_push(&all->complete, &f->item, 0);
    ASSERT(rc == 0); /* no fetch is SENT once the queue is closed */
}

/* A member sends the chunks of a reply together, so their spacing does not depend on its disk. */
static void measure_link(struct fetches *all, struct fetch *f, uint64_t now_ns)
{
    if (f->received == 0)
        f->first_chunk_ns = now_ns;
    if (f->received + 1 < f->span.count || f->span.count < MEASURED_CHUNKS_MIN)
        return;
    uint64_t ns = (now_ns - f->first_chunk_ns) / f->received + 1, *mean = &all->chunk_ns[f->member];
    *mean = *mean ? (*mean + ns + 1) / 2 : ns;
}

static void receive(struct fetches *all, struct fetch *f, const struct peer_chunk *chunk,
                    bool is_intact, uint64_t now_ns)
{
    if (chunk->status == CHUNK_GONE) {
        finish(all, f, -ESTALE);
    } else if (chunk->status != CHUNK_FOUND || !is_intact) {
        f->damaged |= (uint32_t)(chunk->status == CHUNK_DAMAGED) << f->member;
        requeue(all, f, now_ns);
    } else if (belongs_to_reply(f, chunk)) {
        measure_link(all, f, now_ns);
        add_to_reply(all, f, chunk);
    }
}

void fetches_on_chunk(struct fetches *all, uint32_t member, const struct peer_chunk *chunk,
                      uint64_t now_ns)
{
    bool is_intact = chunk->size == 0 || chunk_has_checksum(chunk->bytes, chunk->size, chunk->hash);
    pthread_mutex_lock(&all->lock);
    all->totals.bytes += chunk->size;
    struct fetch *f = note_progress(all, member, chunk, now_ns);
    if (f)
        receive(all, f, chunk, is_intact, now_ns);
    unlock_and_resume(all);
}

bool fetches_store_next(struct fetches *all)
{
    struct queue_item *item = queue_take_one_wait(&all->complete);
    if (!item)
        return false;
    struct fetch *f = container_of(item, struct fetch, item);
    for (uint64_t i = 0; i < f->span.count; i++) {
        const struct chunk_label *label = &f->reply->labels[i];
        const struct chunk_name name = {f->reply->data, f->span.first + i, label->slot};
        if (label->size > 0)
            chunk_cache_put(all->edges.cache, name, f->reply->bytes + i * CHUNK_SIZE, label->size,
                            label->hash);
    }
    pthread_mutex_lock(&all->lock);
    finish(all, f, 0);
    unlock_and_resume(all);
    return true;
}

/* ---- requests ---- */

static void wait_for_direct(struct fetches *all, struct request *r)
{
    struct fetch *f = add(all, &r->fetch.span, true);
    all->totals.direct_reads++;
    if (!f) {
        end_wait(all, r, -EIO);
        return;
    }
    f->is_small = r->fetch.span.count <= SMALL_CHUNKS_MAX;
    attach(r, f);
}

void fetches_wait(struct fetches *all, struct request *r)
{
    ASSERT(r->fetch.span.count > 0 && r->fetch.span.count <= FETCH_CHUNKS_MAX);
    pthread_mutex_lock(&all->lock);
    all->totals.waiting++;
    all->may_send = true;
    request_set_wait(r, WAIT_FETCH);
    bool is_direct = r->fetch.purpose == FETCH_DIRECT;
    if (all->is_closed || r->fetch.is_cancelled || (!can_cache(all) && !is_direct)) {
        end_wait(all, r, -EIO);
    } else if (is_direct) {
        wait_for_direct(all, r);
    } else {
        cover(all, &r->fetch.span, r->fetch.span.count <= SMALL_CHUNKS_MAX);
        r->fetch.newest = all->serial;
        await_next(all, r);
    }
    unlock_and_resume(all);
}

void fetches_cancel(struct fetches *all, struct request *r)
{
    pthread_mutex_lock(&all->lock);
    struct fetch *f = r->fetch.awaited;
    r->fetch.is_cancelled = true;
    if (f)
        end_wait(all, r, -EIO);
    if (f && f->state == QUEUED && !f->waiters)
        finish(all, f, -EIO);
    unlock_and_resume(all);
}

void fetches_read_ahead(struct fetches *all, const struct chunk_span *span)
{
    pthread_mutex_lock(&all->lock);
    all->may_send = true;
    if (!all->is_closed && can_cache(all) && all->count < AHEAD_FETCHES_MAX)
        cover(all, span, false);
    unlock_and_resume(all);
}

struct fetch_totals fetches_totals(struct fetches *all)
{
    LOCK_UNTIL_RETURN(all);
    return all->totals;
}

/* ---- opening and closing ---- */

struct fetches *fetches_new(const struct fetches_edges *edges)
{
    struct fetches *all = calloc(1, sizeof *all);
    if (!all)
        return NULL;
    all->edges = *edges;
    all->number = edges->first_number / 2; /* so that it never wraps */
    pthread_mutex_init(&all->lock, NULL);
    queue_init(&all->complete, SIZE_MAX, SIZE_MAX); /* bounded by the window */
    return all;
}

void fetches_close(struct fetches *all)
{
    struct fetch *f, *next;
    pthread_mutex_lock(&all->lock);
    all->is_closed = true;
    DL_FOREACH_SAFE(all->list, f, next)
    {
        end_waits(all, f);
        if (f->state != STORING)
            finish(all, f, -EIO);
    }
    unlock_and_resume(all);
    queue_close(&all->complete);
}

void fetches_free(struct fetches *all)
{
    if (!all)
        return;
    ASSERT(!all->list);
    queue_deinit(&all->complete);
    pthread_mutex_destroy(&all->lock);
    free(all);
}
