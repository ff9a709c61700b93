/* When a distant member gets a read lease (consensus/links/lease_demand.h). */
#include "tests/scenario/scenario.h"
#include "tests/support/machine.h"

enum { TRIP_MS = 30, WRITE_BEHIND = 0, SYNCHRONOUS = MACHINE_COUNTERS - 1, UNCHANGED = 1 };

struct sites {
    struct cluster *c;
    uint32_t near, distant;
};

static struct sites begin(enum distant_reads setting)
{
    struct cluster_options options = cluster_calm(3, 5);
    options.measures_distance = options.counts_reads = options.reports_votes = true;
    struct cluster *c = cluster_with_sessions(&options, 1);
    struct sites s = {c, cluster_leader(c), (cluster_leader(c) + 1) % 3};
    cluster_set_distant_reads(c, s.distant, setting);
    for (uint32_t i = 0; i < cluster_count(c); i++) {
        cluster_set_link(c, i, s.distant, 0, TRIP_MS * NS_PER_MS / 2);
        cluster_set_link(c, s.distant, i, 0, TRIP_MS * NS_PER_MS / 2);
    }
    cluster_run(c, 5 * NS_PER_S);
    return s;
}

static bool has_lease(struct sites s)
{
    return cluster_view(s.c, s.distant).lease.until_ns != 0;
}

struct changes {
    uint32_t author, counter;
    uint32_t every_ms; /* a multiple of 10; 0: no changes */
};

/* The distant member reads every 10 ms. Returns the percentage of those reads that were local. */
static uint32_t read_for(struct sites s, uint32_t length_ms, struct changes changes)
{
    uint32_t local_ms = 0;
    for (uint32_t ms = 0; ms < length_ms; ms += 10) {
        if (changes.every_ms != 0 && ms % changes.every_ms == 0)
            cluster_increment(s.c, changes.author, changes.counter);
        local_ms += 10 * cluster_is_done(s.c, cluster_read(s.c, s.distant, UNCHANGED));
        cluster_run(s.c, 10 * NS_PER_MS);
    }
    return 100 * local_ms / length_ms;
}

static const struct changes none;

Test(lease_demand, a_member_has_a_lease_only_while_it_reads)
{
    struct sites s = begin(DISTANT_READS_AUTO);
    cr_expect_not(has_lease(s));
    read_for(s, 100, none);
    cr_expect_eq(read_for(s, 10000, none), 100);
    cluster_run(s.c, 2600 * NS_PER_MS);
    for (uint32_t i = 0; i < 10; i++) { /* occasional reads do not count */
        cluster_read(s.c, s.distant, UNCHANGED);
        cluster_run(s.c, NS_PER_S);
        uint64_t change = cluster_increment(s.c, s.near, SYNCHRONOUS);
        RUN_UNTIL(s.c, 5 * NS_PER_MS, cluster_is_done(s.c, change));
    }
    end(s.c);
}

Test(lease_demand, rare_changes_write_behind_and_own_changes_leave_the_lease)
{
    struct sites s = begin(DISTANT_READS_AUTO);
    read_for(s, 100, none);
    cr_expect_eq(read_for(s, 10000, (struct changes){s.near, SYNCHRONOUS, 200}), 100);
    cr_expect_eq(read_for(s, 5000, (struct changes){s.near, WRITE_BEHIND, 10}), 100);
    cr_expect_eq(read_for(s, 5000, (struct changes){s.distant, SYNCHRONOUS, 10}), 100);
    end(s.c);
}

Test(lease_demand, busy_writers_take_precedence_and_the_lease_returns_each_time)
{
    struct sites s = begin(DISTANT_READS_AUTO);
    struct changes busy = {s.near, SYNCHRONOUS, TRIP_MS};
    for (uint32_t i = 0; i < 8; i++) {
        read_for(s, 2400, none);
        cr_assert_eq(read_for(s, 1000, none), 100);
        read_for(s, 1000, busy);
        cr_assert_eq(read_for(s, 3000, busy), 0);
    }
    end(s.c);
}

Test(lease_demand, the_setting_overrides_the_load)
{
    struct sites s = begin(DISTANT_READS_LOCAL);
    cr_expect_eq(read_for(s, 5000, (struct changes){s.near, SYNCHRONOUS, 10}), 100);
    cluster_set_distant_reads(s.c, s.distant, DISTANT_READS_REMOTE);
    read_for(s, 700, none);
    cr_expect_eq(read_for(s, 5000, none), 0);
    cluster_set_links(s.c, 0, 0);
    RUN_UNTIL(s.c, NS_PER_S, has_lease(s)); /* it has no effect on a near member */
    end(s.c);
}

Test(lease_demand, a_holder_that_is_cut_off_delays_a_change_once_and_never_misses_it)
{
    struct sites s = begin(DISTANT_READS_AUTO);
    read_for(s, 1000, none);
    cr_assert(has_lease(s));
    cluster_isolate(s.c, s.distant, true);
    uint64_t change = cluster_increment(s.c, s.near, SYNCHRONOUS);
    RUN_UNTIL(s.c, 550 * NS_PER_MS, cluster_is_done(s.c, change));
    uint64_t read = cluster_read(s.c, s.distant, SYNCHRONOUS);
    cluster_heal(s.c);
    RUN_UNTIL(s.c, 2 * NS_PER_S, cluster_is_done(s.c, read));
    cr_expect_eq(cluster_value(s.c, read), cluster_value(s.c, change));
    end(s.c);
}
