#include "fs/store/lost/lost_set.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>

#include <uthash.h>
#include <utlist.h>

/* In the order of their repair. */
enum queue_name { WANTED, QUEUED, RESTING, QUEUES };

struct entry {
    struct chunk_position chunk;
    enum queue_name queue;
    bool was_tried;
    uint64_t failed_ns; /* while it is RESTING */
    struct entry *prev, *next;
    UT_hash_handle hh;
};

struct lost_set {
    pthread_mutex_t lock; /* a leaf */
    _Atomic uint64_t count, found_total;
    uint64_t untried, wanted, found;
    struct entry *entries;
    struct entry *queues[QUEUES];
};

struct lost_set *lost_set_new()
{
    struct lost_set *set = calloc(1, sizeof *set);
    if (set)
        pthread_mutex_init(&set->lock, nullptr);
    return set;
}

void lost_set_free(struct lost_set *set)
{
    if (!set)
        return;
    lost_set_clear(set);
    pthread_mutex_destroy(&set->lock);
    free(set);
}

/* ---- under the lock ---- */

static struct entry *find(const struct lost_set *set, struct chunk_position chunk)
{
    struct entry *e;
    HASH_FIND(hh, set->entries, &chunk, sizeof chunk, e);
    return e;
}

static void enqueue(struct lost_set *set, struct entry *e, enum queue_name queue)
{
    e->queue = queue;
    set->wanted += queue == WANTED;
    DL_APPEND(set->queues[queue], e);
}

static void dequeue(struct lost_set *set, struct entry *e)
{
    set->wanted -= e->queue == WANTED;
    DL_DELETE(set->queues[e->queue], e);
}

static void move(struct lost_set *set, struct entry *e, enum queue_name queue)
{
    dequeue(set, e);
    enqueue(set, e, queue);
}

static void drop(struct lost_set *set, struct entry *e)
{
    dequeue(set, e);
    HASH_DEL(set->entries, e);
    set->untried -= !e->was_tried;
    if (--set->count == 0)
        set->found = 0;
    free(e);
}

static struct entry *least_urgent(const struct lost_set *set)
{
    enum queue_name queue = set->queues[RESTING] ? RESTING : set->queues[QUEUED] ? QUEUED : WANTED;
    return set->queues[queue]->prev;
}

static struct entry *find_or_add(struct lost_set *set, struct chunk_position chunk)
{
    set->found++;
    set->found_total++;
    struct entry *e = find(set, chunk);
    if (e)
        return e;
    if (set->count == LOST_SET_MAX)
        drop(set, least_urgent(set));
    e = calloc(1, sizeof *e);
    if (!e)
        return nullptr;
    e->chunk = chunk;
    HASH_ADD(hh, set->entries, chunk, sizeof chunk, e);
    enqueue(set, e, QUEUED);
    set->untried++;
    set->count++;
    return e;
}

/* ---- the chunks ---- */

void lost_set_add(struct lost_set *set, struct chunk_position chunk)
{
    pthread_mutex_lock(&set->lock);
    (void)find_or_add(set, chunk);
    pthread_mutex_unlock(&set->lock);
}

void lost_set_renew(struct lost_set *set, struct chunk_position chunk)
{
    pthread_mutex_lock(&set->lock);
    struct entry *e = find_or_add(set, chunk);
    if (e && e->queue == RESTING)
        move(set, e, QUEUED);
    pthread_mutex_unlock(&set->lock);
}

void lost_set_add_all(struct lost_set *set, struct lost_set *others)
{
    size_t count;
    struct chunk_position *chunks = lost_set_list(others, &count);
    for (size_t i = 0; i < count; i++)
        lost_set_add(set, chunks[i]);
    free(chunks);
}

bool lost_set_want(struct lost_set *set, struct chunk_position chunk, uint64_t now_ns)
{
    pthread_mutex_lock(&set->lock);
    struct entry *e = find_or_add(set, chunk);
    bool is_hopeful = e && (e->queue != RESTING || now_ns >= e->failed_ns + LOST_VERDICT_NS);
    if (is_hopeful && e->queue != WANTED)
        move(set, e, WANTED);
    pthread_mutex_unlock(&set->lock);
    return is_hopeful;
}

void lost_set_remove(struct lost_set *set, struct chunk_position chunk)
{
    if (set->count == 0)
        return;
    pthread_mutex_lock(&set->lock);
    struct entry *e = find(set, chunk);
    if (e)
        drop(set, e);
    pthread_mutex_unlock(&set->lock);
}

bool lost_set_has(struct lost_set *set, struct chunk_position chunk)
{
    if (set->count == 0)
        return false;
    pthread_mutex_lock(&set->lock);
    bool has = find(set, chunk) != nullptr;
    pthread_mutex_unlock(&set->lock);
    return has;
}

void lost_set_clear(struct lost_set *set)
{
    pthread_mutex_lock(&set->lock);
    while (set->entries)
        drop(set, set->entries);
    pthread_mutex_unlock(&set->lock);
}

struct lost_totals lost_set_totals(struct lost_set *set)
{
    if (set->count == 0)
        return (struct lost_totals){.found_total = set->found_total};
    pthread_mutex_lock(&set->lock);
    struct lost_totals totals = {.count = set->count,
                                 .untried = set->untried,
                                 .wanted = set->wanted,
                                 .found = set->found,
                                 .found_total = set->found_total};
    if (set->entries)
        totals.first = set->entries->chunk;
    pthread_mutex_unlock(&set->lock);
    return totals;
}

struct chunk_position *lost_set_list(struct lost_set *set, size_t *count)
{
    *count = 0;
    pthread_mutex_lock(&set->lock);
    struct chunk_position *list = set->entries ? malloc(set->count * sizeof *list) : nullptr;
    for (const struct entry *e = set->entries; list && e; e = e->hh.next)
        list[(*count)++] = e->chunk;
    pthread_mutex_unlock(&set->lock);
    return list;
}

/* ---- their repair ---- */

bool lost_set_next(struct lost_set *set, uint64_t now_ns, struct chunk_position *chunk)
{
    if (set->count == 0)
        return false;
    pthread_mutex_lock(&set->lock);
    const struct entry *e = set->queues[WANTED] ? set->queues[WANTED] : set->queues[QUEUED];
    const struct entry *resting = set->queues[RESTING];
    if (!e && resting && now_ns >= resting->failed_ns + LOST_REST_NS)
        e = resting;
    if (e)
        *chunk = e->chunk;
    pthread_mutex_unlock(&set->lock);
    return e != nullptr;
}

bool lost_set_give_up(struct lost_set *set, struct chunk_position chunk, uint64_t now_ns)
{
    pthread_mutex_lock(&set->lock);
    struct entry *e = find(set, chunk);
    bool is_first = e && !e->was_tried;
    set->untried -= is_first;
    if (e) {
        e->was_tried = true;
        e->failed_ns = now_ns;
        move(set, e, RESTING);
    }
    pthread_mutex_unlock(&set->lock);
    return is_first;
}

void lost_set_retry(struct lost_set *set)
{
    pthread_mutex_lock(&set->lock);
    while (set->queues[RESTING])
        move(set, set->queues[RESTING], QUEUED);
    pthread_mutex_unlock(&set->lock);
}
