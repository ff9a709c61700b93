/* tests/unit/base/lock_order.c: the check of the lock order, through the hooks of a debug build. */
#include <criterion/criterion.h>
#include <criterion/redirect.h>
#include <signal.h>

#include "base/lock_order.h"

#ifndef NDEBUG

static pthread_mutex_t locks[LOCK_LEAF + 1];
static pthread_rwlock_t swap = PTHREAD_RWLOCK_INITIALIZER;

static void setup(void)
{
    cr_redirect_stderr();
    for (int rank = 0; rank <= LOCK_LEAF; rank++) {
        pthread_mutex_init(&locks[rank], NULL);
        if (rank != LOCK_LEAF)
            lock_order_set(&locks[rank], (enum lock_rank)rank);
    }
}

TestSuite(lock_order, .init = setup);

static void take(enum lock_rank rank)
{
    cr_assert_eq(pthread_mutex_lock(&locks[rank]), 0);
}

Test(lock_order, locks_can_be_taken_in_order_and_released_in_any_order)
{
    for (int turn = 0; turn < 2; turn++) {
        for (int rank = 0; rank <= LOCK_LEAF; rank++)
            take((enum lock_rank)rank);
        lock_order_assert_held(LOCK_TURN);
        for (int rank = 0; rank <= LOCK_LEAF; rank++)
            pthread_mutex_unlock(&locks[rank]);
    }
}

Test(lock_order, an_inversion_aborts, .signal = SIGABRT)
{
    take(LOCK_READS);
    take(LOCK_WRITEBEHIND);
}

Test(lock_order, a_lock_with_a_rank_under_a_leaf_aborts, .signal = SIGABRT)
{
    take(LOCK_LEAF);
    pthread_rwlock_rdlock(&swap);
}

Test(lock_order, an_open_read_may_take_earlier_locks_and_open_a_second_read)
{
    cr_assert_eq(pthread_rwlock_rdlock(&swap), 0);
    take(LOCK_MOUNT);
    take(LOCK_WRITEBEHIND);
    cr_assert_eq(pthread_rwlock_rdlock(&swap), 0);
}

Test(lock_order, the_writer_of_swap_has_no_such_exception, .signal = SIGABRT)
{
    const struct timespec past = {0};
    cr_assert_eq(pthread_rwlock_timedwrlock(&swap, &past), 0);
    take(LOCK_WRITEBEHIND);
}

Test(lock_order, trying_a_lock_is_allowed_in_any_order)
{
    take(LOCK_LEAF);
    cr_assert_eq(pthread_mutex_trylock(&locks[LOCK_TURN]), 0);
    lock_order_assert_held(LOCK_TURN);
}

Test(lock_order, a_released_lock_is_not_held, .signal = SIGABRT)
{
    take(LOCK_TURN);
    pthread_mutex_unlock(&locks[LOCK_TURN]);
    lock_order_assert_held(LOCK_TURN);
}

Test(lock_order, a_destroyed_mutex_loses_its_rank)
{
    pthread_mutex_destroy(&locks[LOCK_TURN]);
    cr_assert_eq(lock_order_rank(&locks[LOCK_TURN]), LOCK_LEAF);
}

#endif
