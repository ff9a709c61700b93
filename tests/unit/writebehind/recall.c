#include <criterion/criterion.h>

#include "fs/writebehind/recall.h"

enum { GENERATION = 5 };

static struct recall r;
static uint64_t now_ns, commit_ms; /* the latency of a commit */

static void setup(void)
{
    r = (struct recall){.entries = {{0}}};
    now_ns = 1000 * NS_PER_S;
    commit_ms = 10;
}

TestSuite(recall, .init = setup);

static enum recall_step next(struct recalled t)
{
    t.term = GENERATION;
    enum recall_step step = recall_next(&r, &t, now_ns);
    if (step != RECALL_WAIT) {
        now_ns += commit_ms * NS_PER_MS;
        recall_on_answer(&r, GENERATION, now_ns);
    }
    return step;
}

/* The milliseconds until the generation is ended if @t does not change, at most @limit_ms. */
static uint64_t ended_after_ms(struct recalled t, uint64_t limit_ms)
{
    uint64_t from_ns = now_ns;
    while (now_ns - from_ns < limit_ms * NS_PER_MS) {
        uint64_t at_ns = now_ns;
        if (next(t) == RECALL_END)
            return (at_ns - from_ns) / NS_PER_MS;
        now_ns += 10 * NS_PER_MS;
    }
    return limit_ms;
}

static const struct recalled wanted = {.ahead = 3, .is_wanted = true};

Test(recall, is_requested_immediately_unless_already_recorded)
{
    cr_expect_eq(next((struct recalled){.ahead = 3}), RECALL_WANT);
    setup();
    cr_expect_eq(next(wanted), RECALL_WAIT);
}

Test(recall, ends_a_generation_after_a_second_without_progress)
{
    uint64_t after_ms = ended_after_ms(wanted, 3000);
    cr_expect(after_ms >= 1000 && after_ms < 1100, "%lu", after_ms);
    after_ms = ended_after_ms(wanted, 3000);
    cr_expect_lt(after_ms, 100, "again: %lu", after_ms);
}

/* [still] */
Test(recall, lets_a_slow_host_continue)
{
    for (struct recalled t = wanted; t.ahead < 20; t.ahead++)
        cr_expect_eq(ended_after_ms(t, 800), 800);
}

Test(recall, waits_less_for_a_host_that_has_long_been_silent)
{
    struct recalled silent = wanted;
    silent.silent_ns = 3 * NS_PER_S;
    uint64_t after_ms = ended_after_ms(silent, 3000);
    cr_expect(after_ms >= 300 && after_ms < 400, "%lu", after_ms);
    for (silent.ahead = 4; silent.ahead < 20; silent.ahead++)
        cr_expect_eq(ended_after_ms(silent, 200), 200,
                     "the generation makes progress through other hosts");
}

Test(recall, waits_for_one_daemon_restart_but_not_for_repeated_crashes)
{
    struct recalled t = wanted;
    for (t.away_ns = 1; t.away_ns < 1300 * NS_PER_MS; t.away_ns += 100 * NS_PER_MS) {
        t.silent_ns = t.away_ns;
        cr_expect_eq(ended_after_ms(t, 100), 100);
    }
    cr_expect_eq(ended_after_ms(wanted, 900), 900, "the new daemon must catch up first");
    t.away_ns = t.silent_ns = 1;
    cr_expect_lt(ended_after_ms(t, 1000), 200, "the second daemon has crashed too");
    t.away_ns = t.silent_ns = RECALL_RESTART_NS;
    setup();
    cr_expect_lt(ended_after_ms(t, 1000), 400, "no new daemon starts");
}

/* The changes of the claimer also wait while there is no leader. */
Test(recall, does_not_count_time_while_the_log_is_stalled)
{
    cr_expect_eq(ended_after_ms(wanted, 700), 700);
    commit_ms = 2000;
    cr_expect_eq(ended_after_ms(wanted, 2000), 2000);
    commit_ms = 10;
    uint64_t after_ms = ended_after_ms(wanted, 3000);
    cr_expect(after_ms > 900 && after_ms < 1100, "%lu", after_ms);
}

Test(recall, ends_nothing_while_its_request_is_uncommitted)
{
    struct recalled t = wanted;
    t.term = GENERATION;
    cr_expect_eq(recall_next(&r, &t, now_ns), RECALL_WAIT);
    now_ns += RECALL_AGAIN_NS;
    cr_expect_eq(recall_next(&r, &t, now_ns), RECALL_WANT);
    now_ns += 5 * NS_PER_S;
    cr_expect_eq(recall_next(&r, &t, now_ns), RECALL_WAIT);
}

Test(recall, ends_a_dead_hosts_generation_despite_a_slow_log)
{
    commit_ms = 700;
    cr_expect_lt(ended_after_ms(wanted, 5000), 3000);
}

Test(recall, tracks_each_generation_separately)
{
    struct recalled t = wanted;
    for (t.term = 1; t.term <= SESSIONS_MAX; t.term++)
        cr_expect_eq(recall_next(&r, &t, now_ns), RECALL_WAIT);
    now_ns += RECALL_PATIENCE_NS;
    for (t.term = 1; t.term <= SESSIONS_MAX; t.term++)
        cr_expect_eq(recall_next(&r, &t, now_ns), RECALL_END);
}

Test(recall, a_generation_of_the_current_leader_ends_once_its_host_is_silent)
{
    struct recalled t = {.is_wanted = true, .is_after_election = true};
    t.away_ns = t.silent_ns = RECALL_SILENCE_NS - 1;
    cr_expect_eq(next(t), RECALL_WAIT);
    t.away_ns = t.silent_ns = RECALL_SILENCE_NS;
    cr_expect_eq(next(t), RECALL_WANT, "it shows that the leader still works");
    cr_expect_eq(next(t), RECALL_END);
    t.is_after_election = false;
    cr_expect_eq(next(t), RECALL_WAIT);
}

Test(recall, a_slow_host_that_is_not_silent_keeps_its_time)
{
    struct recalled t = {.is_wanted = true, .is_after_election = true};
    t.silent_ns = RECALL_SILENCE_NS - 1;
    cr_expect_geq(ended_after_ms(t, 3000), 1000);
}

Test(recall, a_caller_that_polls_twice_a_second_also_ends_the_generation)
{
    struct recalled t = {.is_wanted = true, .is_after_election = true};
    t.away_ns = t.silent_ns = RECALL_RESTART_NS;
    cr_expect_eq(next(t), RECALL_WANT);
    now_ns += NS_PER_S / 2;
    cr_expect_eq(next(t), RECALL_END);
}

Test(recall, a_postponed_end_stays_due_and_does_not_flood_the_log)
{
    struct recalled t = wanted;
    t.term = GENERATION;
    cr_assert_lt(ended_after_ms(t, 2000), 2000);
    uint64_t due_ns = recall_due_ns(&r, GENERATION);
    cr_assert_eq(recall_next(&r, &t, now_ns), RECALL_END);
    cr_expect_eq(recall_postpone(&r, GENERATION, now_ns), RECALL_WAIT);
    now_ns += RECALL_AGAIN_NS;
    cr_assert_eq(recall_next(&r, &t, now_ns), RECALL_END);
    cr_expect_eq(recall_postpone(&r, GENERATION, now_ns), RECALL_WANT);
    cr_expect_eq(recall_next(&r, &t, now_ns), RECALL_WAIT);
    cr_expect_eq(recall_due_ns(&r, GENERATION), due_ns);
}
