#include <criterion/criterion.h>

#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <unistd.h>

#include "fs/fuse/cache/work_pool.h"

enum { KEYS = 8, ITEMS = 4000 };

static struct work_pool *pool;
static pthread_t supervisor;
static sem_t begun, released;
static struct work items[ITEMS];

static void *supervise(void *unused)
{
    work_pool_run(pool);
    return unused;
}

static void start(void)
{
    sem_init(&begun, 0, 0);
    sem_init(&released, 0, 0);
    pool = work_pool_new();
    cr_assert_eq(pthread_create(&supervisor, NULL, supervise, NULL), 0);
}

static void stop(void)
{
    work_pool_close(pool);
    pthread_join(supervisor, NULL);
    work_pool_free(pool);
}

TestSuite(work_pool, .init = start, .timeout = 120);

static void pass(struct work *work)
{
    (void)work;
    sem_post(&begun);
}

static void block(struct work *work)
{
    pass(work);
    sem_wait(&released);
}

static uint64_t submit(uint64_t key, void (*run)(struct work *work))
{
    struct work *work = &items[work_pool_position(pool)];
    *work = (struct work){.key = key, .run = run};
    cr_assert(work_pool_submit(pool, work));
    return work_pool_position(pool);
}

static void await_done(uint64_t key, uint64_t position)
{
    while (!work_pool_is_done(pool, key, position))
        usleep(1000);
}

static bool stays_undone(uint64_t key, uint64_t position)
{
    usleep(20 * WORK_STALL_NS / 1000);
    return !work_pool_is_done(pool, key, position);
}

Test(work_pool, blocked_keys_delay_no_other_key_up_to_the_bound)
{
    for (uint64_t key = 1; key < WORK_THREADS_MAX; key++) {
        submit(key, block);
        submit(key, pass); /* needs no thread of its own */
    }
    await_done(0, submit(0, pass));
    cr_expect_not(work_pool_is_done(pool, 1, 1));
    submit(WORK_THREADS_MAX, block);
    uint64_t last = submit(0, pass);
    cr_expect(stays_undone(0, last));
    sem_post(&released);
    await_done(0, last);
    for (int i = 1; i < WORK_THREADS_MAX; i++)
        sem_post(&released);
    stop();
}

static uint64_t latest[KEYS]; /* only the pool orders the accesses */
static _Atomic int in_order;

static void record(struct work *work)
{
    if (work->position % 97 == 1)
        usleep(3 * WORK_STALL_NS / 1000);
    in_order += latest[work->key] < work->position;
    latest[work->key] = work->position;
}

Test(work_pool, the_items_of_a_key_run_in_order)
{
    for (uint64_t i = 0; i < ITEMS; i++)
        submit(i * i / 7 % KEYS, record);
    stop();
    cr_expect_eq(in_order, ITEMS);
}

static void follow_key_1(struct work *work)
{
    pass(work);
    work_pool_await_earlier(pool, work, 1);
}

Test(work_pool, an_item_can_await_the_earlier_items_of_another_key)
{
    submit(1, block);
    uint64_t follower = submit(2, follow_key_1);
    submit(1, block);
    cr_expect(stays_undone(2, follower));
    sem_post(&released);
    await_done(2, follower);
    sem_post(&released);
    stop();
}

Test(work_pool, a_hold_lets_the_running_items_end_and_begins_no_other)
{
    uint64_t first = submit(1, block), second = submit(1, pass), follower = submit(2, follow_key_1);
    sem_wait(&begun);
    sem_wait(&begun);
    cr_expect_not(work_pool_hold(pool, true));
    sem_post(&released);
    await_done(1, first);
    await_done(2, follower);
    cr_expect(work_pool_hold(pool, true));
    cr_expect(stays_undone(1, second));
    work_pool_hold(pool, false);
    await_done(1, second);
    stop();
}

Test(work_pool, closing_runs_the_held_items_and_refuses_new_ones)
{
    work_pool_hold(pool, true);
    for (uint64_t key = 0; key < KEYS; key++)
        submit(key, record);
    work_pool_close(pool);
    cr_expect_not(work_pool_submit(pool, &(struct work){.run = record}));
    stop();
    cr_expect_eq(in_order, KEYS);
}
