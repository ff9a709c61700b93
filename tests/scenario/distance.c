/* A member that is much further away than the majority (consensus/links/distance.h). */
#include "tests/scenario/scenario.h"

static struct cluster *begin(void)
{
    struct cluster_options options = cluster_calm(3, 5);
    options.measures_distance = true;
    return cluster_with_sessions(&options, 1);
}

static void move_away(struct cluster *c, uint32_t node, uint64_t trip_ms)
{
    for (uint32_t i = 0; i < cluster_count(c); i++) {
        cluster_set_link(c, i, node, 0, trip_ms * NS_PER_MS / 2);
        cluster_set_link(c, node, i, 0, trip_ms * NS_PER_MS / 2);
    }
    cluster_run(c, 5 * NS_PER_S);
}

static bool has_lease(const struct cluster *c, uint32_t node)
{
    return cluster_view(c, node).lease.until_ns != 0;
}

static void expect_no_cost(struct cluster *c, uint32_t distant)
{
    uint32_t near = (distant + 1) % 3;
    for (uint32_t i = 0; i < 50; i++) {
        uint64_t change = cluster_increment(c, near, 1);
        RUN_UNTIL(c, 5 * NS_PER_MS, cluster_is_done(c, change));
        uint64_t read = cluster_read(c, distant, 1);
        RUN_UNTIL(c, 100 * NS_PER_MS, cluster_is_done(c, read));
        cr_assert_eq(cluster_value(c, read), cluster_value(c, change));
    }
    cr_expect_eq(lease_refusal_of(cluster_view(c, near).lease_refusals, distant), LEASE_DISTANT);
}

Test(distance, a_distant_voter_has_no_lease_until_it_is_near_again)
{
    struct cluster *c = begin();
    uint32_t distant = (cluster_leader(c) + 1) % 3;
    move_away(c, distant, 30);
    expect_no_cost(c, distant);
    move_away(c, distant, 0);
    cr_expect(has_lease(c, distant));
    end(c);
}

Test(distance, a_distant_learner_delays_nothing)
{
    struct cluster *c = begin();
    cluster_hold_promotions(c, true);
    uint32_t learner = cluster_add(c, MEMBERS_MAX);
    RUN_UNTIL(c, 10 * NS_PER_S, has_lease(c, learner));
    move_away(c, learner, 30);
    expect_no_cost(c, learner);
    end(c);
}

Test(distance, a_distant_learner_gets_no_lease_from_a_leader_that_has_not_measured_it)
{
    struct cluster *c = begin();
    cluster_hold_promotions(c, true);
    uint32_t learner = cluster_add(c, MEMBERS_MAX);
    RUN_UNTIL(c, 10 * NS_PER_S, has_lease(c, learner));
    move_away(c, learner, 30);
    cluster_hand_over(c, cluster_leader(c));
    for (uint32_t i = 0; i < 300; i++) {
        cluster_run(c, 10 * NS_PER_MS);
        cr_assert_not(has_lease(c, learner));
    }
    end(c);
}

Test(distance, a_distant_voter_that_the_majority_needs_has_a_lease)
{
    struct cluster *c = begin();
    uint32_t leader = cluster_leader(c);
    move_away(c, (leader + 1) % 3, 30);
    cluster_crash(c, (leader + 2) % 3);
    RUN_UNTIL(c, 4 * NS_PER_S, has_lease(c, (leader + 1) % 3));
    end(c);
}

Test(distance, leadership_moves_to_the_near_majority_and_stays_there)
{
    struct cluster *c = begin();
    uint32_t distant = cluster_leader(c);
    move_away(c, distant, 30);
    for (uint32_t i = 0; i < 4; i++) {
        expect_no_cost(c, distant);
        cluster_run(c, NS_PER_S);
        cluster_hand_over(c, cluster_leader(c));
        cluster_run(c, 500 * NS_PER_MS);
        cr_assert_neq(cluster_leader(c), distant);
        cluster_run(c, 2 * NS_PER_S);
    }
    end(c);
}

Test(distance, equally_distant_hosts_keep_their_leader_and_their_leases)
{
    struct cluster *c = begin();
    uint32_t leader = cluster_leader(c);
    struct ballot ballot = cluster_view(c, leader).ballot;
    cluster_set_links(c, 0, 30 * NS_PER_MS);
    cluster_run(c, 30 * NS_PER_S);
    cr_expect_eq(ballot_cmp(cluster_view(c, leader).ballot, ballot), 0);
    cr_expect(has_lease(c, (leader + 1) % 3) && has_lease(c, (leader + 2) % 3));
    end(c);
}
