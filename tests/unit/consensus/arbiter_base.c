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
