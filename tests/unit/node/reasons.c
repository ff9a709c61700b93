/* The list of reasons in the status, and the verdict that follows from it. */
#include "node/report/health/reasons.h"

#include <criterion/criterion.h>

static struct health health;

Test(reasons, the_worst_impact_is_the_verdict)
{
    health_add_reason(&health, IMPACT_NONE, "a", "start n%d", 2);
    cr_expect_str_eq(health.reasons[0].what_to_do, "start n2");
    cr_expect_str_eq(health_verdict(&health), "fine");
    health_add_reason(&health, IMPACT_DEGRADED, "b", "wait");
    cr_expect_str_eq(health_verdict(&health), "degraded");
    health_add_reason(&health, IMPACT_MOUNT, "c", "wait");
    health_add_reason(&health, IMPACT_NONE, "d", "wait");
    cr_expect_str_eq(health_verdict(&health), "not working");
}

Test(reasons, a_full_list_keeps_the_worst_and_counts_the_others)
{
    health_add_reason(&health, IMPACT_HOST, "first", "wait");
    for (int i = 0; i < REASONS_MAX; i++)
        health_add_reason(&health, IMPACT_DEGRADED, "minor", "wait");
    health_add_reason(&health, IMPACT_MOUNT, "last", "wait");
    cr_assert_eq(health.reason_count, REASONS_MAX);
    cr_expect_str_eq(health.reasons[0].code, "first");
    cr_expect_str_eq(health.reasons[REASONS_MAX - 2].code, "last");
    cr_expect_str_eq(health.reasons[REASONS_MAX - 1].text, "problems that are not listed: 3");
}
