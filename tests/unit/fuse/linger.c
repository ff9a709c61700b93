/* When a worker polls for the next request instead of sleeping. The test simulates the device. */
#include <criterion/criterion.h>

#include <errno.h>
#include <limits.h>
#include <time.h>

#include "fs/fuse/frontend_device.h"
#include "fs/fuse/linger.h"

enum { IMMEDIATELY = 0, SOON = 1, NEVER = INT_MAX }; /* empty polls before a request arrives */
enum { MISSES = LINGER_DEBT_MAX / LINGER_MISS + 1 };

static struct lingering l;
static int empty_polls;

bool device_has_request(int fd)
{
    (void)fd;
    return empty_polls-- <= 0;
}

static int pauses, busy_pauses, interrupted_pause;

/* Replaces the C library's function. During a busy pause, another worker polls successfully. */
int clock_nanosleep(clockid_t clock_id, int flags, const struct timespec *req, struct timespec *rem)
{
    (void)clock_id, (void)flags, (void)req, (void)rem;
    l.hits += LINGER_STANDBY_HITS - (++pauses > busy_pauses);
    return pauses == interrupted_pause ? EINTR : 0;
}

/* Counts how many of @tries end with @how, if each request arrives after @when empty polls. */
static int count_of(enum lingered how, int when, int tries)
{
    int count = 0;
    for (int i = 0; i < tries; i++) {
        empty_polls = when;
        count += linger_at(&l, -1) == how;
    }
    return count;
}

Test(linger, pauses_without_requests_and_then_retries_once)
{
    cr_expect_eq(count_of(LINGERED_IN_VAIN, NEVER, MISSES + LINGER_PAUSE), MISSES);
    cr_expect_eq(count_of(LINGERED_IN_VAIN, NEVER, 5 * (1 + LINGER_PAUSE)), 5);
    cr_expect_eq(count_of(LINGERED_UNTIL_REQUEST, SOON, 100), 100);
}

Test(linger, continues_while_most_requests_arrive_in_time)
{
    for (int i = 0; i < 10 * MISSES; i++) {
        cr_assert_eq(count_of(LINGERED_IN_VAIN, NEVER, 1), 1);
        cr_assert_eq(count_of(LINGERED_UNTIL_REQUEST, SOON, LINGER_MISS), LINGER_MISS);
    }
}

Test(linger, an_already_queued_request_does_not_offset_a_miss)
{
    for (int i = 0; i < MISSES; i++) {
        cr_assert_eq(count_of(LINGERED_NOT, IMMEDIATELY, 10), 10);
        cr_assert_eq(count_of(LINGERED_IN_VAIN, NEVER, 1), 1);
    }
    cr_expect_eq(count_of(LINGERED_NOT, SOON, 1), 1);
}

Test(linger, one_worker_at_a_time)
{
    l.is_taken = true;
    cr_expect_eq(count_of(LINGERED_NOT, SOON, 2), 2);
}

/* How long a worker stands by while another one polls. */
static int pauses_beside_polling(void)
{
    pauses = 0;
    l.is_taken = true;
    cr_expect_eq(linger_at(&l, -1), LINGERED_NOT);
    l.is_taken = false;
    return pauses;
}

Test(linger, other_workers_stand_by_only_while_polling_succeeds_at_a_high_rate)
{
    busy_pauses = 5;
    (void)count_of(LINGERED_UNTIL_REQUEST, SOON, LINGER_STANDBY_HITS - 1);
    cr_expect_eq(pauses_beside_polling(), 0);
    (void)count_of(LINGERED_UNTIL_REQUEST, SOON, 1);
    cr_expect_eq(pauses_beside_polling(), busy_pauses + 1);
    interrupted_pause = 2;
    cr_expect_eq(pauses_beside_polling(), 2, "a signal recalls the worker");
    (void)count_of(LINGERED_IN_VAIN, NEVER, 1);
    cr_expect_eq(pauses_beside_polling(), 0);
}
