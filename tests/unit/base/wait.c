/* tests/unit/base/wait.c: timed waits do not depend on the wall clock. */
#include <criterion/criterion.h>
#include <errno.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/limits.h"
#include "base/wait.h"

static int wall_ahead_s;

/* Overrides libc's function in this program, so that a test can shift the wall clock. */
int clock_gettime(clockid_t id, struct timespec *t)
{
    long rc = syscall(SYS_clock_gettime, id, t);
    if (rc == 0 && id == CLOCK_REALTIME)
        t->tv_sec += wall_ahead_s;
    return (int)rc;
}

static uint64_t now_ns(void)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return (uint64_t)t.tv_sec * NS_PER_S + (uint64_t)t.tv_nsec;
}

/* Waits on a condition that is never signalled. Returns the time until the timeout. */
static uint64_t wait_for_timeout(uint64_t ns)
{
    pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    pthread_cond_t condition;
    wait_init(&condition);
    uint64_t began_ns = now_ns();
    struct timespec deadline = wait_deadline(ns);
    int rc = 0;
    pthread_mutex_lock(&lock);
    while (rc == 0)
        rc = wait_until(&condition, &lock, &deadline);
    pthread_mutex_unlock(&lock);
    cr_expect_eq(rc, ETIMEDOUT);
    return now_ns() - began_ns;
}

Test(wait, never_times_out_early, .timeout = 300)
{
    static const uint64_t cases[] = {0, 1, 20 * NS_PER_MS, NS_PER_S + 1};
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++)
        cr_expect_geq(wait_for_timeout(cases[i]), cases[i]);
}

Test(wait, is_unaffected_by_a_wrong_wall_clock, .timeout = 300)
{
    static const int cases[] = {-3600, 3600};
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        wall_ahead_s = cases[i];
        cr_expect_geq(wait_for_timeout(50 * NS_PER_MS), 50 * NS_PER_MS);
    }
}
