/* A new leader's assumptions about a data voter that has not reported its mark. */
#include <criterion/criterion.h>

#include "consensus/arbiter/standby.h"

enum { SELF, ABSENT, VOTERS = 1 << SELF | 1 << ABSENT, DECIDED = 1000 };

static struct standby elect(uint64_t remembered_mark, uint64_t own_mark)
{
    struct standby s = {.assumed_mark = remembered_mark};
    standby_forget(&s, VOTERS, 1);
    standby_on_mark(&s, SELF, own_mark, 1, own_mark, 1);
    standby_update_base(&s, VOTERS, SELF, 1);
    return s;
}

static uint64_t base_with_full_log(struct standby *s, uint64_t mark, uint64_t base, uint64_t now_ns)
{
    standby_on_arbiter(s, &(struct standby_report){mark, base, 100}, DECIDED);
    standby_update_base(s, VOTERS, SELF, now_ns);
    return s->state.base;
}

Test(standby, a_voter_that_was_already_outdated_gets_no_more_time)
{
    struct standby s = elect(0, DECIDED);
    cr_expect_gt(base_with_full_log(&s, 100, 500, 2), 500);
    cr_expect_eq(s.state.outdated, 1 << ABSENT);
}

Test(standby, a_voter_that_the_arbiter_does_not_know_gets_the_full_time)
{
    struct standby s = elect(100, DECIDED);
    cr_expect_eq(base_with_full_log(&s, 0, 500, 2), 500);
    cr_expect_eq(base_with_full_log(&s, s.state.lowest_mark, 500, 3), 500);
    cr_expect_eq(s.state.outdated, 1 << ABSENT);
    cr_expect_gt(base_with_full_log(&s, 100, 500, 1 + STANDBY_FAILED_NS), 500);
}

Test(standby, a_voter_gets_the_full_time_if_the_base_skips_past_its_assumed_mark)
{
    struct standby s = elect(0, DECIDED);
    cr_expect_eq(base_with_full_log(&s, 100, 50, 2), 100);
    cr_expect_eq(base_with_full_log(&s, 100, 500, 3), 500);
}

Test(standby, the_higher_of_two_remembered_marks_counts)
{
    for (uint64_t own = 100; own <= 500; own += 400) {
        struct standby s = elect(own, DECIDED);
        cr_expect_eq(s.state.lowest_mark, 0, "the arbiter's mark would be overwritten");
        cr_expect_eq(base_with_full_log(&s, 600 - own, 500, 2), 500);
        cr_expect_eq(s.state.outdated, 0);
    }
}

Test(standby, an_outdated_leader_does_not_call_the_other_voter_outdated)
{
    struct standby s = elect(0, 100);
    cr_expect_eq(base_with_full_log(&s, 100, 500, 2), 500);
    cr_expect_eq(s.state.outdated, 1 << SELF);
    standby_on_mark(&s, SELF, DECIDED, 3, DECIDED, 3);
    cr_expect_eq(base_with_full_log(&s, 100, 500, 4), 500);
    cr_expect_eq(s.state.outdated, 0);
}
