#include "fs/fuse/cache/lookups.h"

#include <stdatomic.h>
#include <stdlib.h>

#include "base/scoped_lock.h"

enum { PLACES = 1024 };

struct place {
    pthread_mutex_t lock;
    _Atomic pid_t thread; /* whose it is; 0: nobody's */
    struct lookup last;
    _Atomic bool has_offer;
    pid_t offered_to;
    struct lookup_offer offer;
    pid_t reader;
    uint64_t key, slot; /* of its last read of a name, whether it was found or not */
};

struct lookups {
    struct place places[PLACES];
};

static struct place *place_of(struct lookups *l, pid_t thread)
{
    return &l->places[(uint32_t)thread % PLACES];
}

struct lookups *lookups_new(void)
{
    struct lookups *l = calloc(1, sizeof *l);
    for (size_t i = 0; l && i < PLACES; i++)
        pthread_mutex_init(&l->places[i].lock, NULL);
    return l;
}

void lookups_free(struct lookups *l)
{
    for (size_t i = 0; l && i < PLACES; i++)
        pthread_mutex_destroy(&l->places[i].lock);
    free(l);
}

void lookups_put(struct lookups *l, const struct lookup *last)
{
    struct place *p = place_of(l, last->thread);
    LOCK_UNTIL_RETURN(p);
    p->last = *last;
    atomic_store(&p->thread, last->thread);
}

bool lookups_get(struct lookups *l, pid_t thread, struct lookup *last)
{
    struct place *p = place_of(l, thread);
    if (thread == 0 || atomic_load(&p->thread) != thread)
        return false;
    LOCK_UNTIL_RETURN(p);
    *last = p->last;
    return last->thread == thread;
}

void lookups_clear(struct lookups *l, pid_t thread)
{
    struct place *p = place_of(l, thread);
    if (thread != 0)
        atomic_compare_exchange_strong(&p->thread, &thread, 0);
}

void lookups_put_offer(struct lookups *l, pid_t thread, const struct lookup_offer *offer)
{
    struct place *p = place_of(l, thread);
    LOCK_UNTIL_RETURN(p);
    if (offer)
        p->offer = *offer;
    p->offered_to = thread;
    p->has_offer = offer != NULL;
}

bool lookups_get_offer(struct lookups *l, pid_t thread, struct lookup_offer *offer)
{
    struct place *p = place_of(l, thread);
    if (!p->has_offer)
        return false;
    LOCK_UNTIL_RETURN(p);
    *offer = p->offer;
    return p->has_offer && p->offered_to == thread;
}

void lookups_put_slot(struct lookups *l, pid_t thread, uint64_t key, uint64_t slot)
{
    struct place *p = place_of(l, thread);
    LOCK_UNTIL_RETURN(p);
    p->reader = thread;
    p->key = key;
    p->slot = slot;
}

uint64_t lookups_get_slot(struct lookups *l, pid_t thread, uint64_t key)
{
    struct place *p = place_of(l, thread);
    LOCK_UNTIL_RETURN(p);
    return thread != 0 && p->reader == thread && p->key == key ? p->slot : 0;
}
