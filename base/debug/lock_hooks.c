/* base/debug/lock_hooks.c: reports the calls of pthread to base/lock_order.h.
 *
 * With --wrap=NAME, the linker sends a program's calls of NAME to __wrap_NAME, and __real_NAME is
 * the original. A wait on a condition variable ends with the same locks, so it needs no hook. */
#include "base/lock_order.h"

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker's names */
#define HOOK(name, ...)                                                                            \
    int __real_##name(__VA_ARGS__);                                                                \
    int __wrap_##name(__VA_ARGS__);                                                                \
    int __wrap_##name(__VA_ARGS__)
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

__attribute__((constructor)) static void enable(void)
{
    lock_order_enable();
}

/* Returns @rc, the result of a call that locks. */
static int record(int rc, const void *lock, enum lock_rank rank)
{
    if (rc == 0)
        lock_order_on_lock(lock, rank);
    return rc;
}

HOOK(pthread_mutex_lock, pthread_mutex_t *mutex)
{
    enum lock_rank rank = lock_order_rank(mutex);
    lock_order_check(rank);
    return record(__real_pthread_mutex_lock(mutex), mutex, rank);
}

/* This call never waits, so it is allowed in any order. */
HOOK(pthread_mutex_trylock, pthread_mutex_t *mutex)
{
    return record(__real_pthread_mutex_trylock(mutex), mutex, lock_order_rank(mutex));
}

HOOK(pthread_mutex_unlock, pthread_mutex_t *mutex)
{
    lock_order_on_unlock(mutex);
    return __real_pthread_mutex_unlock(mutex);
}

HOOK(pthread_mutex_destroy, pthread_mutex_t *mutex)
{
    lock_order_on_destroy(mutex);
    return __real_pthread_mutex_destroy(mutex);
}

HOOK(pthread_rwlock_rdlock, pthread_rwlock_t *lock)
{
    lock_order_check(LOCK_SWAP_READ);
    return record(__real_pthread_rwlock_rdlock(lock), lock, LOCK_SWAP_READ);
}

HOOK(pthread_rwlock_timedwrlock, pthread_rwlock_t *lock, const struct timespec *deadline)
{
    lock_order_check(LOCK_SWAP_WRITE);
    return record(__real_pthread_rwlock_timedwrlock(lock, deadline), lock, LOCK_SWAP_WRITE);
}

HOOK(pthread_rwlock_unlock, pthread_rwlock_t *lock)
{
    lock_order_on_unlock(lock);
    return __real_pthread_rwlock_unlock(lock);
}
