#include "fs/fuse/cache/work_pool.h"

#include <stdlib.h>
#include <utlist.h>

#include "base/assert.h"
#include "base/scoped_lock.h"
#include "base/wait.h"

#define IDLE_NS (2 * NS_PER_S) /* after this time without work, all idle threads but one end */

struct runner {
    struct runner *prev, *next; /* in one of the pool's lists */
    struct work_pool *pool;
    pthread_t thread;
    pthread_cond_t assigned;
    bool is_busy;
    uint64_t key, position; /* of its oldest unfinished item, while it is busy */
    struct work *backlog;
};

struct work_pool {
    pthread_mutex_t lock;
    pthread_cond_t attention; /* for work_pool_run() */
    pthread_cond_t progress;  /* an item is done, or a hold has begun or ended */
    struct work *queue;       /* empty if a thread is idle */
    struct runner *busy, *idle, *ended;
    uint32_t threads, running;
    uint64_t position;
    bool is_watched; /* work_pool_run() will check the queue without a signal */
    bool is_held, is_closed;
};

struct work_pool *work_pool_new(void)
{
    struct work_pool *p = calloc(1, sizeof *p);
    if (!p)
        return NULL;
    pthread_mutex_init(&p->lock, NULL);
    wait_init(&p->attention);
    wait_init(&p->progress);
    return p;
}

void work_pool_free(struct work_pool *p)
{
    if (!p)
        return;
    ASSERT(p->threads == 0);
    pthread_cond_destroy(&p->progress);
    pthread_cond_destroy(&p->attention);
    pthread_mutex_destroy(&p->lock);
    free(p);
}

/* ---- the queue; static functions require the mutex ---- */

static struct runner *runner_of(const struct work_pool *p, uint64_t key)
{
    struct runner *r;
    DL_SEARCH_SCALAR(p->busy, r, key, key);
    return r;
}

/* The thread that worked last is used first, so that the others can end. */
static void move_runner(struct runner *r, struct runner **from, struct runner **to)
{
    DL_DELETE(*from, r);
    DL_PREPEND(*to, r);
    r->is_busy = to == &r->pool->busy;
}

static struct work *take_first(struct work **list)
{
    struct work *work = *list;
    DL_DELETE(*list, work);
    return work;
}

/* Moves items from the queue to the threads, until one finds no thread. */
static void dispatch(struct work_pool *p)
{
    while (p->queue) {
        struct runner *r = runner_of(p, p->queue->key);
        if (!r && !p->idle)
            break;
        struct work *work = take_first(&p->queue);
        if (!r) {
            r = p->idle;
            r->key = work->key;
            r->position = work->position;
            move_runner(r, &p->idle, &p->busy);
            pthread_cond_signal(&r->assigned);
        }
        DL_APPEND(r->backlog, work);
    }
    if (p->queue && !p->is_watched)
        pthread_cond_signal(&p->attention);
}

bool work_pool_submit(struct work_pool *p, struct work *work)
{
    LOCK_UNTIL_RETURN(p);
    if (p->is_closed)
        return false;
    work->position = ++p->position;
    DL_APPEND(p->queue, work);
    dispatch(p);
    return true;
}

uint64_t work_pool_position(struct work_pool *p)
{
    LOCK_UNTIL_RETURN(p);
    return p->position;
}

static bool is_done(const struct work_pool *p, uint64_t key, uint64_t position)
{
    const struct runner *r = runner_of(p, key);
    return (!p->queue || p->queue->position > position) && (!r || r->position > position);
}

bool work_pool_is_done(struct work_pool *p, uint64_t key, uint64_t position)
{
    LOCK_UNTIL_RETURN(p);
    return is_done(p, key, position);
}

/* Every earlier item already has a thread, so this cannot deadlock at WORK_THREADS_MAX. */
void work_pool_await_earlier(struct work_pool *p, const struct work *work, uint64_t key)
{
    LOCK_UNTIL_RETURN(p);
    while (!p->is_held && !is_done(p, key, work->position - 1))
        pthread_cond_wait(&p->progress, &p->lock);
}

bool work_pool_hold(struct work_pool *p, bool on)
{
    LOCK_UNTIL_RETURN(p);
    p->is_held = on && !p->is_closed;
    pthread_cond_broadcast(&p->progress);
    pthread_cond_signal(&p->attention);
    return p->running == 0;
}

void work_pool_close(struct work_pool *p)
{
    LOCK_UNTIL_RETURN(p);
    p->is_closed = true;
    p->is_held = false;
    for (struct runner *r = p->idle; r; r = r->next)
        pthread_cond_signal(&r->assigned);
    pthread_cond_broadcast(&p->progress);
    pthread_cond_signal(&p->attention);
}

/* ---- threads ---- */

static void run_next(struct work_pool *p, struct runner *r)
{
    while (p->is_held)
        pthread_cond_wait(&p->progress, &p->lock);
    struct work *work = take_first(&r->backlog);
    p->running++;
    pthread_mutex_unlock(&p->lock);
    work->run(work);
    pthread_mutex_lock(&p->lock);
    p->running--;
    if (r->backlog) {
        r->position = r->backlog->position;
    } else {
        move_runner(r, &p->busy, &p->idle);
        dispatch(p);
    }
    pthread_cond_broadcast(&p->progress);
}

/* False: the thread is no longer needed. */
static bool await_work(struct work_pool *p, struct runner *r)
{
    while (!r->is_busy && !p->is_closed) {
        struct timespec until = wait_deadline(IDLE_NS);
        if (wait_until(&r->assigned, &p->lock, &until) != 0 && r != p->idle)
            break;
    }
    return r->is_busy;
}

static void *runner_main(void *context)
{
    struct runner *r = context;
    struct work_pool *p = r->pool;
    LOCK_UNTIL_RETURN(p);
    while (await_work(p, r))
        run_next(p, r);
    move_runner(r, &p->idle, &p->ended);
    pthread_cond_signal(&p->attention);
    return NULL;
}

static void free_runner(struct runner *r)
{
    pthread_cond_destroy(&r->assigned);
    free(r);
}

/* After a failure the queue remains stalled, which causes another attempt. */
static void add_runner(struct work_pool *p)
{
    struct runner *r = calloc(1, sizeof *r);
    if (!r)
        return;
    r->pool = p;
    wait_init(&r->assigned);
    if (pthread_create(&r->thread, NULL, runner_main, r) != 0) {
        free_runner(r);
        return;
    }
    p->threads++;
    DL_PREPEND(p->idle, r);
    dispatch(p);
}

static void join_runner(struct work_pool *p)
{
    struct runner *r = p->ended;
    DL_DELETE(p->ended, r);
    p->threads--;
    pthread_mutex_unlock(&p->lock);
    pthread_join(r->thread, NULL);
    free_runner(r);
    pthread_mutex_lock(&p->lock);
}

static void watch_queue(struct work_pool *p)
{
    uint64_t first = p->queue->position;
    struct timespec until = wait_deadline(WORK_STALL_NS);
    p->is_watched = true;
    while (wait_until(&p->attention, &p->lock, &until) == 0) {
    }
    p->is_watched = false;
    if (p->queue && p->queue->position == first)
        add_runner(p);
}

void work_pool_run(struct work_pool *p)
{
    LOCK_UNTIL_RETURN(p);
    add_runner(p);
    while (!p->is_closed || p->queue || p->threads > 0) {
        if (p->ended)
            join_runner(p);
        else if (p->queue && !p->is_held && p->threads < WORK_THREADS_MAX)
            watch_queue(p);
        else
            pthread_cond_wait(&p->attention, &p->lock);
    }
}
