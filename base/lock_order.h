/* base/lock_order.h: debug builds of the daemon abort if a thread takes locks in the wrong order.
 *
 * An inversion deadlocks only if two threads meet in it, which a test rarely achieves. The check
 * needs only one of them. The linker redirects the calls of pthread to debug/lock_hooks.c, which
 * reports them here. Without those hooks, or with NDEBUG, nothing is checked. Any thread. */
#ifndef BASE_LOCK_ORDER_H
#define BASE_LOCK_ORDER_H

#include <pthread.h>

/* A thread may wait for a lock only if all of its locks come earlier in this list. There are two
 * exceptions:
 * - A leaf may be taken under another leaf. The thread sanitizer finds cycles among those.
 * - An open read may take the mount, write-behind and fence locks, and may open a second read. This
 *   cannot deadlock, because a writer of `swap` withdraws at intervals (reader_lock_all()). */
enum lock_rank {
    LOCK_TURN,        /* node/host/waker.h */
    LOCK_WATCH_NAMES, /* node/watch/watch_names.c */
    LOCK_MOUNT,       /* node/host/host.h */
    LOCK_WRITEBEHIND, /* node/writebehind/writebehind_internal.h */
    LOCK_FENCES,      /* fs/fuse/tables/fence_state.h */
    LOCK_SWAP_WRITE,  /* `swap` in fs/store/records/state.h, the only read-write lock */
    LOCK_SWAP_READ,
    LOCK_CLOSES, /* fs/fuse/locks/frontend_closes.c */
    LOCK_READS,  /* node/engine/reads.h */
    LOCK_LEAF,   /* every other mutex */
};

#ifndef NDEBUG
/* Gives @mutex a rank until it is destroyed. Call before the mutex is locked. */
void lock_order_set(const pthread_mutex_t *mutex, enum lock_rank rank);
/* Aborts unless this thread holds a lock of @rank. */
void lock_order_assert_held(enum lock_rank rank);
/* This thread has released @lock, or will hold it outside the order. */
void lock_order_on_unlock(const void *lock);
#else
#define lock_order_set(mutex, rank)  ((void)0)
#define lock_order_assert_held(rank) ((void)0)
#define lock_order_on_unlock(lock)   ((void)0)
#endif

/* ---- for the hooks ---- */

void lock_order_enable(void);
enum lock_rank lock_order_rank(const pthread_mutex_t *mutex);
/* Aborts unless this thread may wait for a lock of @rank. */
void lock_order_check(enum lock_rank rank);
void lock_order_on_lock(const void *lock, enum lock_rank rank);
void lock_order_on_destroy(const pthread_mutex_t *mutex);

#endif
