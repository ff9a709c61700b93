#include <criterion/criterion.h>

#include "fs/lock_fairness.h"

#define WRITER (FS_LOCK_EXCLUSIVE | FS_LOCK_WAIT)

static struct lock_table t;

static struct lock lock_of(uint64_t owner, uint64_t byte, uint32_t flags, uint64_t time_ms)
{
    return (struct lock){
        .node = owner,
        .time_ns = time_ms * NS_PER_MS,
        .as = {.owner = 1, .handle = 1, .id = 7, .start = byte, .end = byte, .flags = flags}};
}

static void add(struct lock l)
{
    if (!lock_table_take(&t, &l))
        lock_table_wait(&t, &l);
}

static struct lock_yield yield(struct lock asked)
{
    return lock_table_yield(&t, &asked);
}

static void setup(void)
{
    add(lock_of(1, 0, 0, 1000));
    add(lock_of(2, 0, WRITER, 1000));
}

TestSuite(lock_fairness, .init = setup);

Test(lock_fairness, a_reader_yields_until_the_oldest_lock_reaches_the_limit)
{
    add(lock_of(3, 0, 0, 1100));
    const struct lock_yield y = yield(lock_of(4, 0, 0, 1200));
    cr_expect_eq(y.node, 2);
    cr_expect_eq(y.id, 7);
    cr_expect_eq(yield(lock_of(4, 0, 0, 900)).node, 2);
    cr_expect_eq(yield(lock_of(4, 0, 0, 1500)).node, 0);
    lock_table_set_silent(&t, 1, true);
    cr_expect_eq(yield(lock_of(4, 0, 0, 1500)).node, 2);
}

/* Expects the end of the round for a reader at @time_ms, beside a lock that was just granted. */
static void expect_round_end(uint32_t flags, uint64_t time_ms, uint64_t end_ms)
{
    t.held[0].time_ns = time_ms * NS_PER_MS;
    const struct lock_yield y = yield(lock_of(3, 0, flags, time_ms));
    cr_expect_eq(y.end_ns, end_ms * NS_PER_MS);
    cr_expect_eq(y.delay_ns, (end_ms - time_ms) * NS_PER_MS);
}

Test(lock_fairness, rounds_count_from_the_writers_request_and_double_up_to_a_limit)
{
    const uint64_t ends_ms[] = {1000, 1500, 2000, 3000, 5000, 9000, 13000, 17000};
    for (size_t i = 1; i < sizeof ends_ms / sizeof *ends_ms; i++) {
        expect_round_end(FS_LOCK_WAIT, ends_ms[i - 1], ends_ms[i]);
        expect_round_end(FS_LOCK_WAIT, ends_ms[i] - 1, ends_ms[i]);
    }
}

Test(lock_fairness, the_rounds_of_a_non_blocking_request_do_not_grow)
{
    expect_round_end(FS_LOCK_TRY, 9000, 9500);
    expect_round_end(FS_LOCK_TRY, 9700, 10000);
}

Test(lock_fairness, a_lock_that_precedes_the_writer_causes_no_delay_after_the_first_round)
{
    for (uint64_t time_ms = 1500; time_ms < 20000; time_ms += 100)
        cr_expect_eq(yield(lock_of(3, 0, FS_LOCK_WAIT, time_ms)).node, 0);
}

Test(lock_fairness, only_a_conflicting_writer_that_waits_counts)
{
    cr_expect_eq(yield(lock_of(3, 1, 0, 1000)).node, 0);
    cr_expect_eq(yield(lock_of(3, 0, FS_LOCK_FLOCK, 1000)).node, 0);
    t.waits[0].as.flags = FS_LOCK_EXCLUSIVE | FS_LOCK_TRY;
    cr_expect_eq(yield(lock_of(3, 0, 0, 1000)).node, 0);
}

Test(lock_fairness, an_owner_does_not_yield_to_the_writer_that_it_blocks)
{
    struct lock asked = lock_of(1, 0, 0, 1000);
    asked.as.handle = 2;
    cr_expect_eq(yield(asked).node, 0);
    t.held[0].as.flags = asked.as.flags = FS_LOCK_OPEN_FILE;
    cr_expect_eq(yield(asked).node, 2, "another open file has the same owner number");
}

Test(lock_fairness, a_blocked_reader_takes_its_place_in_the_queue)
{
    t.held[0].as.flags = FS_LOCK_EXCLUSIVE;
    cr_expect_eq(yield(lock_of(3, 0, 0, 1000)).node, 0);
}

Test(lock_fairness, a_writer_behind_an_old_lock_does_not_hide_another_writer)
{
    add(lock_of(3, 1, 0, 5000));
    add(lock_of(4, 1, WRITER, 5000));
    struct lock asked = lock_of(5, 0, 0, 5000);
    asked.as.end = 1;
    cr_expect_eq(yield(asked).node, 4);
}
