/* The snapshot schedule across elections, restarts and wrong clocks. */
#include "fs/tree_snapshot_plan.h"

#include <string.h>

#include <criterion/criterion.h>

#include "base/limits.h"

#define MINUTE_NS (60 * NS_PER_S)
#define HOUR_NS   (60 * MINUTE_NS)
#define DAY_NS    (24 * HOUR_NS)
#define YEAR_NS   (365 * DAY_NS)
#define MONDAY_NS (UINT64_C(1798416000) * NS_PER_S) /* 2026-12-28 00:00:00 UTC */

enum { HOSTS = 3 };

/* One rule in a cluster whose hosts look at it once a minute. */
struct cluster {
    enum tree_snapshot_rule rule;
    struct tree_snapshot_plan plans[HOSTS];
    uint64_t now_ns, period;
    bool is_full;
    unsigned created;
};

/* The clock that @leader follows is @offset_ns ahead. Returns the number of new snapshots. */
static unsigned run(struct cluster *c, uint64_t duration_ns, int leader, uint64_t offset_ns)
{
    unsigned before = c->created;
    for (uint64_t end_ns = c->now_ns + duration_ns; c->now_ns < end_ns; c->now_ns += MINUTE_NS) {
        for (int i = 0; i < HOSTS; i++)
            tree_snapshot_plan_observe(&c->plans[i], c->rule, c->period, c->now_ns);
        uint64_t period = tree_snapshot_period(c->rule, MONDAY_NS + c->now_ns + offset_ns);
        if (!tree_snapshot_plan_is_due(&c->plans[leader], period, c->now_ns))
            continue;
        tree_snapshot_plan_on_attempt(&c->plans[leader], c->now_ns);
        cr_assert_neq(period, c->period, "the command would be refused");
        c->created += !c->is_full;
        c->period = c->is_full ? c->period : period;
    }
    return c->created - before;
}

static void restart_all(struct cluster *c)
{
    for (int i = 0; i < HOSTS; i++)
        c->plans[i] = (struct tree_snapshot_plan){0};
}

Test(tree_snapshot_plan, periods_and_names_change_together_at_the_boundaries_of_utc)
{
    static const struct {
        enum tree_snapshot_rule rule;
        uint64_t boundary_ns;
        const char *before, *after;
    } cases[] = {
        {TREE_SNAPSHOT_HOURLY, MONDAY_NS + HOUR_NS, "hourly-2026-12-28-00", "hourly-2026-12-28-01"},
        {TREE_SNAPSHOT_DAILY, MONDAY_NS, "daily-2026-12-27", "daily-2026-12-28"},
        {TREE_SNAPSHOT_WEEKLY, MONDAY_NS + 7 * DAY_NS, "weekly-2026-W53", "weekly-2027-W01"},
        {TREE_SNAPSHOT_MONTHLY, MONDAY_NS + 4 * DAY_NS, "monthly-2026-12", "monthly-2027-01"},
    };
    char name[TREE_SNAPSHOT_NAME_MAX + 1];
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        enum tree_snapshot_rule rule = cases[i].rule;
        uint64_t ns = cases[i].boundary_ns;
        cr_expect_eq(tree_snapshot_period(rule, ns), tree_snapshot_period(rule, ns - 1) + 1);
        tree_snapshot_plan_name(rule, ns - 1, name);
        cr_expect_str_eq(name, cases[i].before);
        tree_snapshot_plan_name(rule, ns, name);
        cr_expect_str_eq(name, cases[i].after);
        cr_expect_gt(tree_snapshot_period(rule, 0), 0);
        tree_snapshot_plan_name(rule, UINT64_MAX, name);
        cr_expect(tree_snapshot_is_name(name, strlen(name)));
    }
}

Test(tree_snapshot_plan, each_period_gets_one_snapshot_across_elections_and_restarts)
{
    const unsigned expected[] = {0, 70 * 24, 70, 10, 4};
    for (enum tree_snapshot_rule rule = TREE_SNAPSHOT_HOURLY; rule < TREE_SNAPSHOT_RULES; rule++) {
        struct cluster c = {.rule = rule}, restarted = {.rule = rule};
        for (int i = 0; i < 70 * 36; i++) {
            run(&c, 40 * MINUTE_NS, i % HOSTS, 0);
            run(&restarted, 40 * MINUTE_NS, i % HOSTS, 0);
            restart_all(&restarted);
        }
        cr_expect_eq(c.created, expected[rule], "rule %d: %u", rule, c.created);
        cr_expect_eq(restarted.created, expected[rule], "rule %d: %u", rule, restarted.created);
    }
}

Test(tree_snapshot_plan, leaders_with_different_clocks_create_two_snapshots_per_period_at_most)
{
    const uint64_t offsets_ns[] = {HOUR_NS, 3 * HOUR_NS, 10 * YEAR_NS, -(10 * YEAR_NS)};
    for (size_t k = 0; k < ARRAY_COUNT(offsets_ns); k++) {
        struct cluster c = {.rule = TREE_SNAPSHOT_HOURLY};
        for (int i = 0; i < 24 * 60; i++)
            run(&c, MINUTE_NS, i % 2, i % 2 ? offsets_ns[k] : 0);
        cr_expect_geq(c.created, 24);
        cr_expect_leq(c.created, 2 * 24 + 2, "case %zu: %u", k, c.created);
    }
}

Test(tree_snapshot_plan, a_racing_clock_creates_two_snapshots_per_period_at_most)
{
    struct cluster c = {.rule = TREE_SNAPSHOT_DAILY};
    for (uint64_t i = 0; i < UINT64_C(3) * 24 * 60; i++)
        run(&c, MINUTE_NS, 0, i * DAY_NS);
    cr_expect_leq(c.created, 2 * 3 + 2);
}

Test(tree_snapshot_plan, the_schedule_continues_after_a_clock_was_years_ahead)
{
    for (int restarts = 0; restarts < 2; restarts++) {
        struct cluster c = {.rule = TREE_SNAPSHOT_DAILY};
        cr_expect_eq(run(&c, 2 * DAY_NS, 0, 0), 2);
        cr_expect_eq(run(&c, HOUR_NS, 1, 10 * YEAR_NS), 1);
        if (restarts)
            restart_all(&c);
        cr_expect_eq(run(&c, 23 * HOUR_NS, 2, 0), 1);
        cr_expect_eq(run(&c, 5 * DAY_NS, 2, 0), 5);
    }
}

Test(tree_snapshot_plan, hosts_that_start_in_1970_create_nothing_before_their_clocks_are_set)
{
    struct cluster c = {.rule = TREE_SNAPSHOT_MONTHLY};
    cr_expect_eq(run(&c, HOUR_NS, 0, 0), 1);
    for (int i = 0; i < 10; i++) {
        restart_all(&c);
        cr_expect_eq(run(&c, 30 * MINUTE_NS, 0, -MONDAY_NS), 0);
        cr_expect_eq(run(&c, HOUR_NS, 0, 0), 0);
    }
}

Test(tree_snapshot_plan, a_clock_that_is_set_back_by_one_period_repeats_no_snapshot)
{
    struct cluster c = {.rule = TREE_SNAPSHOT_DAILY};
    cr_expect_eq(run(&c, DAY_NS + HOUR_NS, 0, 0), 2);
    cr_expect_eq(run(&c, 47 * HOUR_NS, 0, -DAY_NS), 0);
    cr_expect_eq(run(&c, HOUR_NS, 0, -DAY_NS), 1);
}

Test(tree_snapshot_plan, a_failing_rule_is_tried_once_a_minute_until_it_succeeds)
{
    struct tree_snapshot_plan p = {0};
    unsigned attempts = 0;
    tree_snapshot_plan_observe(&p, TREE_SNAPSHOT_DAILY, 0, 0);
    for (uint64_t ns = 0; ns < HOUR_NS; ns += NS_PER_S / 2) {
        if (tree_snapshot_plan_is_due(&p, 1, ns)) {
            tree_snapshot_plan_on_attempt(&p, ns);
            attempts++;
        }
    }
    cr_expect(attempts >= 60 && attempts <= 66, "%u attempts", attempts);

    struct cluster c = {.rule = TREE_SNAPSHOT_DAILY, .is_full = true};
    run(&c, 3 * DAY_NS, 0, 0);
    c.is_full = false;
    cr_expect_eq(run(&c, MINUTE_NS, 0, 0), 1);
    cr_expect_eq(run(&c, HOUR_NS, 0, 0), 0, "missed periods are not made up");
}
