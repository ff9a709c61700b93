#include "fs/fuse/locks/lock_yield.h"

#include <stdlib.h>

#include <utlist.h>

#include "fs/fuse/locks/fencing.h"
#include "fs/store/read/lock_query.h"

struct yielding {
    struct yielding *prev, *next;
    struct call *call;
    struct lock_yield to;
    uint64_t until_ns;
};

static bool is_for(const struct lock_yield *yield, uint64_t node, uint64_t id)
{
    return yield->node == node && yield->id == id;
}

/* The time of the log advances only with its slots, so the round can end before `until_ns`. */
static bool has_expired(const struct frontend *f, const struct yielding *y)
{
    const uint64_t now_ns = clock_now_ns();
    /* A signal may be the caller's timeout, as in `flock -w`. */
    if (atomic_load(&y->call->interrupted) && now_ns >= y->call->since_ns + LOCK_ROUND_NS_MIN)
        return true;
    return now_ns >= y->until_ns || store_time_ns(f->config.store) >= y->to.end_ns;
}

static bool is_over(const struct frontend *f, const struct yielding *y)
{
    return atomic_load(&f->stopping) || atomic_load(&f->threads.is_paused) ||
           !atomic_load(&y->call->is_claimable) || has_expired(f, y);
}

/* The delay counts toward the mount's `timeo`, and must leave time for the request itself. */
static uint64_t limit_delay(const struct frontend *f, uint64_t delay_ns)
{
    const uint64_t limit_ns = f->config.timeo_ns / 2;
    return limit_ns && limit_ns < delay_ns ? limit_ns : delay_ns;
}

void lock_yield_end(struct frontend *f, uint64_t node, uint64_t id)
{
    struct yielding *ended = NULL, *y, *next;
    pthread_mutex_lock(&f->lock_queue.lock);
    DL_FOREACH_SAFE(f->lock_queue.yielding, y, next)
    {
        if (!is_for(&y->to, node, id) && !is_over(f, y))
            continue;
        DL_DELETE(f->lock_queue.yielding, y);
        DL_APPEND(ended, y);
    }
    pthread_mutex_unlock(&f->lock_queue.lock);
    DL_FOREACH_SAFE(ended, y, next)
    {
        fencing_submit(y->call);
        free(y);
    }
}

void lock_yield_tick(struct frontend *f)
{
    lock_yield_end(f, 0, 0); /* no node has the ID 0 */
}

static struct lock_yield find_writer(struct look *look, uint64_t ino, const struct lock *asked)
{
    struct lock_yield yield = {0};
    if (!(asked->as.flags & FS_LOCK_EXCLUSIVE) && look_begin(look) == 0) {
        yield = store_lock_yield(look->both, ino, asked);
        look_end(look);
    }
    return yield;
}

void lock_yield_submit(struct call *c, struct look *look)
{
    struct frontend *f = c->frontend;
    const uint64_t ino = c->u.lock.ino;
    const struct lock asked = {
        .as = c->u.lock.as, .node = f->config.node_id, .time_ns = store_time_ns(f->config.store)};
    const struct lock_yield to = find_writer(look, ino, &asked);
    /* The log may already have a request that the previous daemon received. */
    struct yielding *y = to.node && !c->u.lock.is_repeat ? malloc(sizeof *y) : NULL;
    if (!y) {
        fencing_submit(c);
        return;
    }
    *y = (struct yielding){
        .call = c, .to = to, .until_ns = clock_now_ns() + limit_delay(f, to.delay_ns)};
    request_set_wait(&c->request, WAIT_LOCK_WRITER);
    pthread_mutex_lock(&f->lock_queue.lock);
    DL_APPEND(f->lock_queue.yielding, y);
    pthread_mutex_unlock(&f->lock_queue.lock);

    /* The grant or the stop may have come before the call was in the list. */
    const struct lock_yield now = find_writer(look, ino, &asked);
    if (!is_for(&now, to.node, to.id) || atomic_load(&f->stopping))
        lock_yield_end(f, to.node, to.id);
}
