/* tests/scenario/takeover.c: restarts that know the leader lease of the previous incarnation (the
 * rules `hint*` of tests/model/leases.py). All durations are simulated. */
#include "consensus/witness.h"
#include "tests/scenario/scenario.h"

#define STARTUP_NS (50 * NS_PER_MS)
#define QUICK_NS   (STARTUP_NS + READ_LEASE_NS + 100 * NS_PER_MS)

enum { SEEDS = 8 };

/* Node 0 leads, the others hold read leases, and no node is silent. */
static struct cluster *begin(uint32_t nodes, uint64_t seed, bool reports_votes)
{
    struct cluster_options options = cluster_calm(nodes, seed);
    options.reports_votes = reports_votes;
    struct cluster *c = cluster_with_sessions(&options, 1);
    cluster_run(c, NS_PER_S + seed * 13 * NS_PER_MS);
    return c;
}

static void take_over(struct cluster *c, uint32_t node)
{
    cluster_crash(c, node);
    cluster_run(c, STARTUP_NS);
    cluster_take_over(c, node);
}

/* The time from a crash of node 0 until a change on node 0 is complete. */
static uint64_t stall_ns(struct cluster *c)
{
    uint64_t began_ns = cluster_now_ns(c);
    take_over(c, 0);
    cr_assert(finishes(c, cluster_increment(c, 0, 0), 2 * SOON));
    return cluster_now_ns(c) - began_ns;
}

Test(takeover, a_leader_continues_as_soon_as_its_read_leases_have_ended)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        for (uint32_t nodes = 1; nodes <= 5; nodes++) {
            struct cluster *c = begin(nodes, seed, false);
            if (nodes > 2)
                cluster_crash(c, 1);
            cluster_run(c, NS_PER_S);
            for (int round = 0; round < 3; round++) {
                uint64_t ns = stall_ns(c);
                cr_expect_geq(ns, READ_LEASE_NS, "its kernel's cache was still valid");
                cr_expect_leq(ns, QUICK_NS);
            }
            end(c);
        }
    }
}

Test(takeover, a_release_that_is_lost_is_repeated)
{
    struct cluster *c = begin(3, 1, false);
    cluster_crash(c, 1);
    cluster_isolate(c, 0, true);
    uint64_t began_ns = cluster_now_ns(c);
    take_over(c, 0);
    cluster_run(c, 300 * NS_PER_MS);
    cluster_heal(c);
    cr_expect(finishes(c, cluster_increment(c, 0, 0), SOON));
    cr_expect_leq(cluster_now_ns(c) - began_ns, QUICK_NS);
    end(c);
}

/* The simulator fails a decision that a holder of a read lease does not know of. */
Test(takeover, hintwait_a_read_lease_of_the_previous_incarnation_is_respected)
{
    struct cluster *c = begin(3, 1, false);
    cluster_isolate(c, 2, true);
    take_over(c, 0);
    RUN_UNTIL(c, SOON, cluster_leader(c) == 0);
    cr_assert_neq(cluster_view(c, 2).lease.until_ns, 0, "it still serves reads");
    cr_expect(finishes(c, cluster_increment(c, 0, 0), SOON));
    end(c);
}

/* Nodes 1 and 2 restart @times each, while the leader is cut off and still serves. */
static void restart_followers(int times, bool is_first_hint_lost)
{
    struct cluster *c = begin(3, 1, false);
    cluster_isolate(c, 0, true);
    for (int round = 0; round < times; round++) {
        for (uint32_t i = 1; i < 3; i++) {
            cluster_crash(c, i);
            (round == 0 && is_first_hint_lost ? cluster_restart : cluster_take_over)(c, i);
        }
        cluster_run(c, 30 * NS_PER_MS);
    }
    cluster_reset_sent(c);
    RUN_UNTIL(c, SOON, !cluster_view(c, 0).is_serving);
    cr_expect_gt(cluster_sent(c, MESSAGE_PREVOTE), 0);
    cr_expect_eq(cluster_sent(c, MESSAGE_P1A), 0);
    cr_expect(finishes(c, cluster_increment(c, 1, 0), STALL_NS_MAX));
    end(c);
}

Test(takeover, hintsilent_a_lease_of_another_leader_still_binds)
{
    restart_followers(1, false);
}

Test(takeover, hintchain_an_unfinished_silence_passes_to_the_next_incarnation)
{
    restart_followers(3, false);
    restart_followers(3, true);
}

Test(takeover, a_lease_that_has_ended_causes_no_silence)
{
    struct cluster *c = begin(3, 1, false);
    cluster_crash(c, 0);
    cluster_crash(c, 1);
    cluster_run(c, LEASE_GIVEN_NS);
    cluster_take_over(c, 1);
    cr_expect_lt(cluster_elect(c, 300 * NS_PER_MS), 3);
    end(c);
}

Test(takeover, a_leader_that_returns_late_does_not_disturb_its_successor)
{
    struct cluster *c = begin(3, 1, false);
    cluster_crash(c, 0);
    cr_assert(finishes(c, cluster_increment(c, 1, 0), STALL_NS_MAX));
    struct ballot ballot = cluster_view(c, 1).ballot;
    cluster_reset_sent(c);
    cluster_take_over(c, 0);
    cr_expect(finishes(c, cluster_increment(c, 0, 0), SOON));
    cr_expect_eq(cluster_sent(c, MESSAGE_RELEASE), 0);
    cr_expect_eq(ballot_cmp(cluster_view(c, 0).ballot, ballot), 0);
    end(c);
}

Test(takeover, a_leader_that_cannot_receive_does_not_keep_the_others_from_electing)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct cluster *c = begin(3, seed, false);
        cluster_cut(c, 1, 0, true);
        cluster_cut(c, 2, 0, true);
        take_over(c, 0);
        cr_expect(finishes(c, cluster_increment(c, 1, 0), STALL_NS_MAX - STARTUP_NS));
        end(c);
    }
}

Test(takeover, a_leader_that_has_to_recover_hands_over)
{
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct cluster *c = begin(3, seed, true);
        cr_expect_leq(stall_ns(c), QUICK_NS);
        cr_expect_neq(cluster_leader(c), 0);
        end(c);
    }
}

Test(takeover, knowing_the_lease_does_not_shorten_the_recovery)
{
    struct cluster *c = begin(3, 1, true);
    cluster_crash(c, 1);
    uint64_t ns = stall_ns(c);
    cr_expect_geq(ns, WITNESS_RECOVERY_NS);
    cr_expect_leq(ns, WITNESS_RECOVERY_NS + 500 * NS_PER_MS);
    end(c);
}
