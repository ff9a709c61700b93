/* A clean stop or restart on the simulated cluster (consensus/links/departures.h). */
#include "consensus/read_lease.h"
#include "tests/scenario/scenario.h"

#define PAUSE_NS_MAX (50 * NS_PER_MS)

/* Node 0 leads, and the others hold read leases. */
static struct cluster *begin(uint32_t nodes)
{
    struct cluster_options options = cluster_calm(nodes, 1);
    struct cluster *c = cluster_with_sessions(&options, 0);
    cluster_run(c, NS_PER_S);
    for (uint32_t i = 1; i < nodes; i++)
        cr_assert_neq(cluster_view(c, i).lease.until_ns, 0);
    return c;
}

static void write_without_pause(struct cluster *c, uint32_t node, uint64_t ms)
{
    uint64_t end_ns = cluster_now_ns(c) + ms * NS_PER_MS;
    while (cluster_now_ns(c) < end_ns)
        cr_assert(finishes(c, cluster_increment(c, node, 0), PAUSE_NS_MAX));
}

static void stop(struct cluster *c, uint32_t node, uint32_t writer)
{
    cluster_begin_stop(c, node);
    write_without_pause(c, writer, 50);
    cluster_crash(c, node);
}

Test(departures, no_stop_or_restart_pauses_the_others)
{
    for (uint32_t i = 0; i < 4; i++) {
        struct cluster *c = begin(3);
        stop(c, i % 2, 2);
        if (i >= 2)
            cluster_restart(c, i % 2);
        write_without_pause(c, 2, 1500);
        end(c);
    }
}

Test(departures, any_two_hosts_can_stop_together)
{
    for (uint32_t a = 0; a < 5; a++) {
        for (uint32_t b = a + 1; b < 5; b++) {
            struct cluster *c = begin(5);
            cluster_begin_stop(c, a);
            stop(c, b, other_than(a, b));
            cluster_crash(c, a);
            write_without_pause(c, other_than(a, b), 200);
            end(c);
        }
    }
}

Test(departures, a_stopping_successor_passes_the_leadership_on)
{
    struct cluster *c = begin(3);
    cluster_hand_over(c, 0);
    cluster_begin_stop(c, 1);
    RUN_UNTIL(c, PAUSE_NS_MAX, cluster_view(c, 1).role == ROLE_LEADER);
    stop(c, 1, 2);
    write_without_pause(c, 2, 200);
    end(c);
}

Test(departures, a_successor_does_not_inherit_a_lease_that_was_given_back)
{
    struct cluster *c = begin(3);
    cluster_cut(c, 2, 0, true);
    cluster_begin_stop(c, 2);
    cluster_run(c, 20 * NS_PER_MS);
    cluster_crash(c, 2);
    cluster_hand_over(c, 0);
    write_without_pause(c, 1, 200);
    end(c);
}

Test(departures, a_host_that_has_just_restarted_is_not_the_successor)
{
    struct cluster *c = begin(3);
    stop(c, 1, 2);
    cluster_restart(c, 1);
    cluster_run(c, 600 * NS_PER_MS);
    stop(c, 0, 2);
    cr_expect_eq(cluster_leader(c), 2);
    end(c);
}

Test(departures, a_stopping_host_reads_through_the_leader)
{
    struct cluster *c = begin(3);
    cluster_begin_stop(c, 1);
    cluster_run(c, 20 * NS_PER_MS);
    cluster_isolate(c, 1, true);
    write_without_pause(c, 2, 20);
    uint64_t read = cluster_read(c, 1, 0);
    cr_expect_not(finishes(c, read, READ_LEASE_NS));
    cluster_heal(c);
    cr_expect(finishes(c, read, SOON));
    cluster_run(c, NS_PER_S);
    cr_expect_eq(cluster_view(c, 1).lease.until_ns, 0);
    end(c);
}

Test(departures, a_notice_does_not_cover_the_next_incarnation)
{
    struct cluster *c = begin(3);
    stop(c, 2, 1);
    cluster_restart(c, 2);
    RUN_UNTIL(c, SOON, cluster_view(c, 2).lease.until_ns != 0);
    cluster_isolate(c, 2, true);
    cluster_hand_over(c, 0);
    cr_expect_not(finishes(c, cluster_increment(c, 1, 0), READ_LEASE_NS / 2));
    end(c);
}

Test(departures, a_stopping_host_does_not_run_for_leader)
{
    struct cluster *c = begin(3);
    cluster_begin_stop(c, 1);
    cluster_crash(c, 0);
    RUN_UNTIL(c, SOON, cluster_leader(c) == 2 || cluster_view(c, 1).role != ROLE_FOLLOWER);
    cr_expect_eq(cluster_leader(c), 2);
    end(c);
}

/* A stopping daemon fails the calls that still wait after 2 s. */
Test(departures, a_stopping_host_runs_for_leader_if_no_other_voter_can)
{
    struct cluster *c = begin(2);
    cluster_add_arbiter(c, MEMBERS_MAX);
    RUN_UNTIL(c, 20 * NS_PER_S, cluster_is_settled(c));
    write_without_pause(c, 1, 2000);
    cluster_crash(c, 0);
    cluster_begin_stop(c, 1);
    cr_expect(finishes(c, cluster_increment(c, 1, 0), 1500 * NS_PER_MS));
    end(c);
}

Test(departures, hosts_that_all_stop_keep_a_leader)
{
    struct cluster *c = begin(3);
    for (uint32_t i = 0; i < 3; i++)
        cluster_begin_stop(c, i);
    write_without_pause(c, 2, 50);
    cluster_reset_sent(c);
    write_without_pause(c, 2, 1000);
    cr_expect_eq(cluster_sent(c, MESSAGE_RELEASE), 0);
    cr_expect(cluster_view(c, cluster_leader(c)).is_stopping);
    end(c);
}

Test(departures, the_arbiter_votes_before_a_data_host_exits)
{
    for (uint32_t node = 0; node < 2; node++) {
        struct cluster *c = begin(2);
        cluster_add_arbiter(c, MEMBERS_MAX);
        RUN_UNTIL(c, 20 * NS_PER_S, cluster_is_settled(c));
        write_without_pause(c, 1 - node, 2000);
        stop(c, node, 1 - node);
        write_without_pause(c, 1 - node, 1500);
        end(c);
    }
}
