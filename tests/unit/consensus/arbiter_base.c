#include <criterion/criterion.h>

#include "consensus/arbiter_base.h"
#include "tests/support/core_fixture.h"

static struct pvalue_table held;
static struct replica replica;

static uint64_t report_mark(struct base *base, uint64_t durable)
{
    struct outbox *out = fixture_outbox(3);
    out->arbiters = 1 << 2;
    return base_report_mark(base, &replica, durable, out).mark;
}

Test(arbiter_base, the_mark_covers_the_checkpoint_while_the_log_is_not_synced)
{
    struct base base = {.next_mark = 10};
    replica_init(&replica, &held, 0);
    replica.decided = 40;
    cr_expect_eq(report_mark(&base, 0), 10);
    replica_on_applied(&replica, 35, 30);
    cr_expect_eq(report_mark(&base, 0), 30);
    cr_expect_eq(report_mark(&base, 1), 40);
}

static uint64_t mark_after_restart(uint64_t collected, uint64_t saved_mark, uint64_t saved_base)
{
    struct base base = {0};
    base_recover(&base, collected,
                 &(struct standby_state){.base = saved_base, .lowest_mark = saved_mark});
    return base_report_of_arbiter(&base).mark;
}

Test(arbiter_base, a_saved_mark_counts_unless_the_log_has_passed_it_since)
{
    cr_expect_eq(mark_after_restart(30, 30, 30), 30);
    cr_expect_eq(mark_after_restart(50, 30, 40), 30);
    cr_expect_eq(mark_after_restart(50, 30, 30), 0);
}
