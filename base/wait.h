/* base/wait.h: timed waits on a condition variable. Any thread.
 *
 * Deadlines use CLOCK_MONOTONIC. With the wall clock, a wait would last an hour longer if an
 * administrator or NTP set the clock back by an hour. */
#ifndef BASE_WAIT_H
#define BASE_WAIT_H

#include <pthread.h>
#include <stdint.h>
#include <time.h>

/* Initializes @condition for wait_until(). */
void wait_init(pthread_cond_t *condition);
/* Returns the deadline @ns nanoseconds from now, for wait_until(). */
struct timespec wait_deadline(uint64_t ns);
/* Waits on a @condition from wait_init(); any other condition would time out immediately. The
 * caller holds @lock. Returns ETIMEDOUT, or 0 after a signal or a spurious wakeup. */
int wait_until(pthread_cond_t *condition, pthread_mutex_t *lock, const struct timespec *deadline);

#endif
