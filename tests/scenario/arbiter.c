/* Two data voters and an arbiter on the simulated cluster (consensus/arbiter/README.md). */
#include "tests/scenario/scenario.h"

enum { W = 2, LOG_SLOTS = 400 };

struct site {
    struct cluster *c;
    uint32_t leader, follower;
};

static struct site begin(void)
{
    struct cluster_options options = cluster_calm(2, 5);
    options.arbiter_slots_max = LOG_SLOTS;
    options.reports_votes = options.measures_distance = options.installs_whole = true;
    struct cluster *c = cluster_with_sessions(&options, 1);
    cr_assert_eq(cluster_add_arbiter(c, MEMBERS_MAX), W);
    for (uint32_t i = 0; i < W; i++) {
        cluster_set_link(c, i, W, 0, 15 * NS_PER_MS);
        cluster_set_link(c, W, i, 0, 15 * NS_PER_MS);
    }
    RUN_UNTIL(c, 20 * NS_PER_S, cluster_is_settled(c));
    cluster_run(c, 2 * NS_PER_S);
    return (struct site){c, cluster_leader(c), 1 - cluster_leader(c)};
}

/* Increments a counter @count times. Each call must return within @limit_ms. Returns the value. */
static uint64_t count_up(struct cluster *c, uint32_t node, uint32_t count, uint64_t limit_ms)
{
    uint64_t id = 0;
    for (uint32_t i = 0; i < count; i++) {
        id = cluster_increment(c, node, 1);
        RUN_UNTIL(c, limit_ms * NS_PER_MS, cluster_is_done(c, id));
    }
    return cluster_value(c, id);
}

static void restart(struct cluster *c, uint32_t node)
{
    cluster_crash(c, node);
    cluster_restart(c, node);
}

static struct standby_state state_of(struct site s)
{
    return cluster_view(s.c, W).standby;
}

Test(arbiter, on_standby_it_delays_nothing_and_writes_nothing)
{
    struct site s = begin();
    uint64_t records = cluster_log_records(s.c, W);
    count_up(s.c, s.follower, 3 * LOG_SLOTS, 5);
    cluster_run(s.c, NS_PER_S);
    cr_expect_eq(cluster_log_records(s.c, W), records);
    cr_expect_eq(cluster_view(s.c, W).collect_through, cluster_decided(s.c));
    cr_expect_gt(cluster_view(s.c, s.leader).collect_through, UINT64_C(2) * LOG_SLOTS);
    end(s.c);
}

Test(arbiter, either_data_host_may_be_destroyed)
{
    for (uint32_t lost = 0; lost < W; lost++) {
        struct site s = begin();
        uint64_t value = count_up(s.c, lost, 50, 5);
        cluster_lose(s.c, lost);
        cr_expect_eq(count_up(s.c, 1 - lost, 1, 2000), value + 1);
        end(s.c);
    }
}

Test(arbiter, its_log_is_the_second_copy_of_what_a_host_missed)
{
    struct site s = begin();
    cluster_crash(s.c, s.follower);
    uint64_t value = count_up(s.c, s.leader, LOG_SLOTS / 2, 2000);
    cluster_run(s.c, 2 * STANDBY_FAILED_NS);
    cr_expect_eq(state_of(s).outdated, 0);
    cluster_lose(s.c, s.leader);
    cluster_crash(s.c, W);
    cluster_restart(s.c, W);
    cluster_restart(s.c, s.follower);
    cr_expect_eq(count_up(s.c, s.follower, 1, 2000), value + 1);
    end(s.c);
}

Test(arbiter, an_outdated_host_waits_for_the_other_one)
{
    struct site s = begin();
    cluster_crash(s.c, s.follower);
    uint64_t value = count_up(s.c, s.leader, 2 * LOG_SLOTS, 11000);
    cr_expect_eq(state_of(s).outdated, UINT32_C(1) << s.follower);
    cluster_crash(s.c, s.leader);
    cluster_restart(s.c, s.follower);
    uint64_t id = cluster_read(s.c, s.follower, 1);
    cluster_run(s.c, 20 * NS_PER_S);
    cr_assert_not(cluster_is_done(s.c, id));
    cluster_restart(s.c, s.leader);
    RUN_UNTIL(s.c, 10 * NS_PER_S, cluster_is_done(s.c, id));
    cr_expect_eq(cluster_value(s.c, id), value);
    RUN_UNTIL(s.c, 5 * NS_PER_S, state_of(s).outdated == 0 && !state_of(s).is_used);
    end(s.c);
}

Test(arbiter, a_full_log_stops_writers_until_the_absent_host_counts_as_failed)
{
    struct site s = begin();
    cluster_set_links(s.c, 0, 0);
    uint64_t first = cluster_decided(s.c), until_ns = cluster_now_ns(s.c) + 9 * NS_PER_S, id = 0;
    cluster_crash(s.c, s.follower);
    while (cluster_now_ns(s.c) < until_ns) {
        if (cluster_is_idle(s.c, s.leader))
            id = cluster_increment(s.c, s.leader, 1);
        cluster_run(s.c, 5 * NS_PER_MS);
    }
    cr_expect_not(cluster_is_done(s.c, id));
    cr_expect_not(cluster_is_outdated(s.c, s.follower));
    cr_expect_lt(cluster_decided(s.c), first + LOG_SLOTS + 10);
    RUN_UNTIL(s.c, 4 * NS_PER_S, cluster_is_done(s.c, id));
    end(s.c);
}

Test(arbiter, a_slow_host_sets_the_pace_and_never_becomes_outdated)
{
    struct site s = begin();
    cluster_set_links(s.c, 0, 0);
    cluster_slow_disk(s.c, s.follower, 700 * NS_PER_MS);
    count_up(s.c, s.leader, 10 * LOG_SLOTS, 4000);
    cr_expect_gt(cluster_counts(s.c).arbiter_votes, UINT64_C(5) * LOG_SLOTS);
    cr_expect_eq(cluster_counts(s.c).outdated, 0);
    end(s.c);
}

Test(arbiter, short_pauses_of_a_host_cause_no_longer_stalls)
{
    struct site s = begin();
    for (uint64_t pause_ms = 150; pause_ms <= 450; pause_ms += 50) {
        cluster_pause(s.c, s.follower, pause_ms * NS_PER_MS);
        count_up(s.c, s.leader, 20, pause_ms + 50);
        cluster_run(s.c, NS_PER_S);
    }
    end(s.c);
}

Test(arbiter, one_host_resumes_with_it_after_a_power_cut_although_its_base_on_disk_is_old)
{
    struct site s = begin();
    restart(s.c, W); /* its next crash leaves this mark in its file: see arbiter_save() */
    cluster_run(s.c, 2 * NS_PER_S);
    uint64_t value = count_up(s.c, s.leader, 4 * LOG_SLOTS, 5);
    cluster_run(s.c, NS_PER_S);
    for (uint32_t i = 0; i <= W; i++)
        cluster_crash(s.c, i);
    cluster_restart(s.c, W);
    cluster_restart(s.c, s.follower);
    cr_expect_eq(count_up(s.c, s.follower, 1, 2000), value + 1);
    end(s.c);
}

Test(arbiter, a_restarted_leader_does_not_take_the_absent_host_for_outdated)
{
    struct site s = begin();
    cluster_crash(s.c, s.follower);
    count_up(s.c, s.leader, 10, 2000);
    cluster_crash(s.c, s.leader);
    cluster_restart(s.c, s.leader);
    count_up(s.c, s.leader, 10, 2000);
    cr_expect_eq(state_of(s).outdated, 0);
    end(s.c);
}

Test(arbiter, the_absent_host_is_not_outdated_after_a_restart_of_both_others)
{
    struct site s = begin();
    cluster_crash(s.c, s.follower);
    count_up(s.c, s.leader, 10, 2000);
    restart(s.c, s.leader);
    restart(s.c, W);
    count_up(s.c, s.leader, 10, 5000);
    cr_expect_eq(state_of(s).outdated, 0);
    end(s.c);
}

Test(arbiter, a_restart_beside_an_outdated_host_does_not_stall_writers)
{
    struct site s = begin();
    cluster_set_links(s.c, 0, 0);
    cluster_crash(s.c, s.follower);
    count_up(s.c, s.leader, 2 * LOG_SLOTS, 11000);
    restart(s.c, s.leader);
    count_up(s.c, s.leader, 2 * LOG_SLOTS, 4000);
    restart(s.c, s.leader);
    restart(s.c, W);
    count_up(s.c, s.leader, 2 * LOG_SLOTS, 4000);
    end(s.c);
}

Test(arbiter, it_is_never_the_only_voter_and_has_at_most_two_data_voters)
{
    struct site s = begin();
    uint32_t third = cluster_add(s.c, MEMBERS_MAX);
    cluster_add_arbiter(s.c, MEMBERS_MAX);
    cluster_run(s.c, 5 * NS_PER_S);
    struct membership m = *cluster_membership(s.c);
    uint64_t slot = cluster_decided(s.c) + 1;
    uint64_t data = cluster_id(s.c, third), second = cluster_id(s.c, third + 1);
    cr_expect_eq(membership_promote(&m, slot, data), MEMBERSHIP_ARBITER);
    cr_expect_eq(membership_promote(&m, slot, second), MEMBERSHIP_ARBITER);
    cr_expect_eq(membership_replace(&m, slot, cluster_id(s.c, 0), second), MEMBERSHIP_ARBITER);
    cr_expect(membership_admits_voter(&m, true, cluster_id(s.c, W)));
    cr_expect(membership_admits_voter(&m, false, cluster_id(s.c, W)));
    cr_expect_eq(membership_remove(&m, slot, cluster_id(s.c, 0)), MEMBERSHIP_DONE);
    membership_advance(&m, slot + WINDOW);
    cr_expect_eq(membership_remove(&m, slot + WINDOW, cluster_id(s.c, 1)), MEMBERSHIP_LAST_VOTER);
    cr_expect(membership_admits_voter(&m, false, 0));
    end(s.c);
}

/* Returns false if the restart has not left the follower behind the leader's log. */
static bool lose_donor(uint64_t seed)
{
    struct cluster_options options = cluster_calm(2, seed);
    options.client_ns = 20 * NS_PER_MS;
    options.log_slots_max = 1;
    options.sync_ns_max = 30 * NS_PER_MS;
    options.snapshot_ns = 10 * NS_PER_S;
    struct cluster *c = cluster_new(&options);
    cluster_add_arbiter(c, MEMBERS_MAX);
    cluster_run(c, 3 * NS_PER_S);
    cluster_crash(c, W);
    cluster_run(c, NS_PER_S);
    uint32_t donor = cluster_leader(c) & 1, receiver = 1 - donor;
    cluster_crash(c, receiver);
    cluster_run(c, 100 * NS_PER_MS);
    restart(c, donor);
    cluster_restart(c, receiver);
    cluster_run(c, 6 * NS_PER_S);
    bool is_behind = cluster_view(c, receiver).needs_snapshot && !cluster_is_outdated(c, receiver);
    cluster_stop_clients(c);
    cluster_restart(c, W);
    if (is_behind) {
        uint64_t decided = cluster_decided(c);
        cluster_lose(c, donor);
        RUN_UNTIL(c, 30 * NS_PER_S, cluster_view(c, receiver).is_serving);
        cr_expect_geq(cluster_view(c, receiver).decided, decided);
    }
    cr_expect_null(cluster_failure(c));
    cluster_free(c);
    return is_behind;
}

Test(arbiter, a_voter_that_loses_its_donor_continues_from_its_own_votes)
{
    uint32_t count = 0;
    for (uint64_t seed = 1; seed <= 60; seed++)
        count += lose_donor(seed);
    cr_expect_geq(count, 3);
}

/* The follower misses slots, and returns while the arbiter is down. Then the leader is lost, and
 * the arbiter returns. Returns true if the follower was waiting for a snapshot. *@value is the
 * counter. */
static bool lose_donor_of_missed_slots(struct site *s, uint64_t seed, uint32_t missed,
                                       uint64_t *value)
{
    struct cluster_options options = cluster_calm(2, seed);
    options.log_slots_max = 1;
    options.arbiter_slots_max = 40;
    options.snapshot_ns = 100 * NS_PER_S;
    struct cluster *c = cluster_with_sessions(&options, 1);
    cluster_add_arbiter(c, MEMBERS_MAX);
    RUN_UNTIL(c, 60 * NS_PER_S, cluster_is_settled(c));
    cluster_run(c, 2 * NS_PER_S);
    *s = (struct site){c, cluster_leader(c), 1 - cluster_leader(c)};
    cluster_crash(c, s->follower);
    *value = count_up(c, s->leader, missed, 11000);
    cluster_crash(c, W);
    cluster_restart(c, s->follower);
    cluster_run(c, 10 * NS_PER_S);
    cluster_lose(c, s->leader);
    cluster_restart(c, W);
    return cluster_view(c, s->follower).needs_snapshot;
}

Test(arbiter, a_voter_that_loses_its_donor_takes_a_ballot_only_if_it_can_lead)
{
    uint32_t current = 0, outdated = 0;
    for (uint32_t seed = 1; seed <= 40; seed++) {
        struct site s;
        uint64_t value;
        if (lose_donor_of_missed_slots(&s, seed, seed % 4 ? 8 : 150, &value)) {
            struct paxos_view before = cluster_view(s.c, s.follower);
            struct paxos_view arbiter = cluster_view(s.c, W);
            cluster_run(s.c, 20 * NS_PER_S);
            if (arbiter.collect_through > before.decided) {
                cr_expect_eq(cluster_view(s.c, s.follower).promised.round, before.promised.round);
                outdated++;
            } else {
                cr_expect_eq(count_up(s.c, s.follower, 1, 5000), value + 1);
                current += arbiter.decided <= before.decided; /* the slots exist only as votes */
            }
        }
        cr_expect_null(cluster_failure(s.c));
        cluster_free(s.c);
    }
    cr_expect(current > 0 && outdated > 0, "%u current and %u outdated voters", current, outdated);
}
