#include "fs/fuse/locks/frontend_closes.h"

#include <stdlib.h>

#include <utlist.h>

#include "fs/fuse/lock_queue.h"

struct question {
    struct kernel_retrieval retrieval;
    struct frontend *frontend;
    uint64_t ino, slot;
    closes_told_fn *told;
    struct question *prev, *next;
    bool is_read;      /* the request behind all others; then: */
    uint64_t passes[]; /* of each worker when that request was read */
};

void closes_deinit(struct closes *c)
{
    struct question *q, *after;
    DL_FOREACH_SAFE(c->open, q, after)
    {
        free(q);
    }
    pthread_mutex_destroy(&c->lock);
}

/* A worker has read the request behind all others. */
static void mark_read(struct frontend *f, struct question *q)
{
    LOCK_UNTIL_RETURN(&f->closes);
    for (uint32_t i = 0; i < f->config.workers; i++)
        q->passes[i] = atomic_load(&f->workers[i].passes);
    q->is_read = true;
}

static void on_retrieved(struct kernel_retrieval *r, const void *, size_t)
{
    struct question *q = container_of(r, struct question, retrieval);
    mark_read(q->frontend, q);
}

bool closes_enqueue(struct frontend *f, uint64_t ino, uint64_t slot, closes_told_fn *told)
{
    struct closes *c = &f->closes;
    struct question *q = calloc(1, sizeof *q + f->config.workers * sizeof q->passes[0]);
    if (!q)
        return false;
    q->retrieval.done = on_retrieved;
    q->frontend = f;
    q->ino = ino;
    q->slot = slot;
    q->told = told;
    pthread_mutex_lock(&c->lock);
    DL_APPEND(c->open, q);
    atomic_fetch_add(&c->count, 1);
    pthread_mutex_unlock(&c->lock);
    /* None of its pages, please: the kernel answers that by a request too. */
    if (kernel_retrieve(&f->inodes, ino, 0, &q->retrieval) == 0)
        return false;
    /* The kernel has forgotten the inode, which comes after the last close. */
    mark_read(f, q);
    return true;
}

void closes_await(struct frontend *f, uint64_t ino, uint64_t slot, closes_told_fn *told)
{
    if (closes_enqueue(f, ino, slot, told))
        closes_tick(f);
}

/* Not while a lock that was closed waits for what a killed process still had under way. */
static bool unlocks_wait(struct frontend *f)
{
    LOCK_UNTIL_RETURN(&f->calls);
    return f->calls.unlocks != NULL;
}

/* Every worker has come back for a request since; those that have not may sleep, and are woken. */
static bool is_known(struct frontend *f, const struct question *q)
{
    bool all = q->is_read;
    for (uint32_t i = 0; q->is_read && i < f->worker_count; i++) {
        if (atomic_load(&f->workers[i].passes) != q->passes[i])
            continue;
        all = false;
        worker_wake(&f->workers[i]);
    }
    return all && !unlocks_wait(f) && !lock_queue_holds_unlocks(f, q->ino);
}

void closes_tick(struct frontend *f)
{
    struct closes *c = &f->closes;
    struct question *q, *after, *known = NULL;
    if (atomic_load(&c->count) == 0)
        return;
    pthread_mutex_lock(&c->lock);
    DL_FOREACH_SAFE(c->open, q, after)
    {
        if (!is_known(f, q))
            continue;
        DL_DELETE(c->open, q);
        DL_APPEND(known, q);
        atomic_fetch_sub(&c->count, 1);
    }
    pthread_mutex_unlock(&c->lock);
    DL_FOREACH_SAFE(known, q, after)
    {
        q->told(f, q->ino, q->slot);
        free(q);
    }
}

void closes_pass(struct worker *w)
{
    atomic_fetch_add(&w->passes, 1);
    closes_tick(w->frontend);
}
