/* When a worker polls for the next request or stands by. The test simulates the device. */
#include <criterion/criterion.h>

#include <errno.h>
#include <limits.h>
#include <time.h>

#include <linux/fuse.h>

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

enum { THREAD = 7 };

static void request(uint32_t opcode, uint32_t thread, uint32_t size)
{
    const struct {
        struct fuse_in_header header;
        struct fuse_read_in read;
    } r = {{.opcode = opcode, .pid = thread}, {.size = size}};
    linger_on_request(&l, &r.header);
}

static int pauses, busy_pauses, interrupted_pause, shared_pause;

/* Replaces the C library's function. During a busy pause, the first worker serves a request. */
int clock_nanosleep(clockid_t clock_id, int flags, const struct timespec *req, struct timespec *rem)
{
    (void)clock_id, (void)flags, (void)req, (void)rem;
    if (++pauses <= busy_pauses)
        request(FUSE_GETATTR, pauses == shared_pause ? THREAD + 1 : THREAD, 0);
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

/* How long a worker stands by after @count requests with these arguments. */
static int pauses_after(int count, uint32_t opcode, uint32_t thread, uint32_t size)
{
    while (count-- > 0)
        request(opcode, thread, size);
    pauses = 0;
    bool has_slept = linger_stand_by(&l);
    cr_expect_eq(has_slept, pauses > 0);
    return pauses;
}

Test(linger, workers_stand_by_while_the_requests_of_one_thread_are_served)
{
    busy_pauses = 5;
    cr_expect_eq(pauses_after(LINGER_RUN_MIN, FUSE_LOOKUP, THREAD, 0), 0);
    cr_expect_eq(pauses_after(1, FUSE_LOOKUP, THREAD, 0), busy_pauses + 1);
    cr_expect_eq(pauses_after(1, FUSE_RELEASE, 0, 0), busy_pauses + 1);
    cr_expect_eq(pauses_after(1, FUSE_READ, THREAD, LINGER_READ_MAX), busy_pauses + 1);
}

Test(linger, a_blocked_worker_a_signal_or_a_second_caller_ends_the_standby)
{
    cr_expect_eq(pauses_after(100, FUSE_LOOKUP, THREAD, 0), 1);
    busy_pauses = 5;
    interrupted_pause = 3;
    cr_expect_eq(pauses_after(100, FUSE_LOOKUP, THREAD, 0), interrupted_pause);
    shared_pause = 2;
    cr_expect_eq(pauses_after(100, FUSE_LOOKUP, THREAD, 0), shared_pause);
}

Test(linger, all_workers_serve_read_ahead_and_unknown_callers)
{
    cr_expect_eq(pauses_after(100, FUSE_READ, THREAD, LINGER_READ_MAX + 1), 0);
    cr_expect_eq(pauses_after(100, FUSE_WRITE, 0, 0), 0);
}
