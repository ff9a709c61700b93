/* The two lengths of the leader lease (consensus/links/lease_length.h), in virtual time. */
#include "consensus/links/lease_length.h"
#include "tests/scenario/scenario.h"

#define FAILOVER_NS (600 * NS_PER_MS)

static struct cluster *begin_omitting(uint32_t nodes, uint64_t seed, bool omits_length)
{
    struct cluster_options options = cluster_calm(nodes, seed);
    options.omits_lease_length = omits_length;
    struct cluster *c = cluster_with_sessions(&options, 1);
    cluster_run(c, NS_PER_S);
    return c;
}

static struct cluster *begin(uint32_t nodes, uint64_t seed)
{
    return begin_omitting(nodes, seed, false);
}

static bool note_length(void *context, uint32_t from, uint32_t to, const struct message *m)
{
    if (m->kind == MESSAGE_HEARTBEAT && from != to)
        *(uint64_t *)context = m->heartbeat.lease_ns;
    return false;
}

/* Runs until 1 ms after the next heartbeat, and returns the length that it states. */
static uint64_t next_length_ns(struct cluster *c)
{
    uint64_t length_ns = UINT64_MAX;
    cluster_filter(c, note_length, &length_ns);
    RUN_UNTIL(c, SOON, length_ns != UINT64_MAX);
    cluster_filter(c, NULL, NULL);
    cluster_run(c, NS_PER_MS);
    return length_ns;
}

static void stall(struct cluster *c, uint32_t node, uint64_t ns)
{
    cluster_pause(c, node, ns);
    cluster_run(c, ns + HEARTBEAT_NS);
}

static void expect_no_stale_read(struct cluster *c)
{
    cluster_isolate(c, 0, true);
    cr_assert(finishes(c, cluster_increment(c, 1, 0), SOON));
    cr_expect_not(finishes(c, cluster_read(c, 0, 0), NS_PER_MS));
}

Test(lease_length, a_crash_just_after_a_heartbeat_pauses_the_others_for_600_ms_at_most)
{
    for (uint32_t seed = 0; seed < 40; seed++) {
        struct cluster *c = begin(seed % 2 ? 3 : 5, seed);
        if (seed % 4 < 2)
            cluster_hand_over(c, 0);
        cluster_run(c, NS_PER_S);
        cr_assert_eq(next_length_ns(c), LEASE_SHORT_NS);
        cluster_crash(c, cluster_leader(c));
        cr_expect(finishes(c, cluster_increment(c, 2, 0), FAILOVER_NS), "seed %u", seed);
        end(c);
    }
}

Test(lease_length, a_heartbeat_with_or_without_a_length_permits_no_stale_read)
{
    for (uint32_t i = 0; i < 4; i++) {
        const bool leader_omits = i & 1, others_omit = i & 2;
        struct cluster *c = begin_omitting(3, 1, others_omit);
        cluster_omit_lease_length(c, 0, leader_omits);
        cluster_run(c, NS_PER_S);
        cr_expect_eq(next_length_ns(c), leader_omits ? 0 : LEASE_SHORT_NS);
        expect_no_stale_read(c);
        end(c);
    }
}

Test(lease_length, a_short_lease_does_not_end_the_long_one_before_it)
{
    struct cluster *c = begin_omitting(3, 1, true);
    cluster_omit_lease_length(c, 0, false);
    cr_assert_eq(next_length_ns(c), LEASE_SHORT_NS);
    expect_no_stale_read(c);
    end(c);
}

Test(lease_length, a_restarted_acceptor_is_silent_for_the_long_lease)
{
    struct cluster *c = begin_omitting(3, 1, true);
    for (uint32_t i = 1; i < 3; i++) {
        cluster_crash(c, i);
        cluster_restart(c, i);
    }
    expect_no_stale_read(c);
    end(c);
}

Test(lease_length, a_late_reply_to_a_short_heartbeat_counts_as_short)
{
    struct lease_length l = {};
    cr_assert_eq(lease_length_choose(&l, NS_PER_S), LEASE_SHORT_NS);
    lease_length_on_wait(&l, NS_PER_S, 2 * NS_PER_S);
    cr_assert_eq(lease_length_choose(&l, 2 * NS_PER_S), LEASE_NS);
    cr_expect_eq(lease_length_asked(&l, NS_PER_S), LEASE_SHORT_NS);
    cr_expect_eq(lease_length_asked(&l, 2 * NS_PER_S), LEASE_NS);
}

Test(lease_length, an_acceptor_refuses_a_lease_that_would_outlast_its_silence)
{
    struct lease_given l = {0};
    cr_expect_not(lease_give(&l, (struct ballot){1, 1}, LEASE_NS + 1, NS_PER_S));
}

Test(lease_length, majority_reads_take_one_round_trip_while_the_length_changes)
{
    struct cluster_options options = cluster_calm(3, 1);
    options.asks_majority = options.varies_leases = true;
    struct cluster *c = cluster_with_sessions(&options, 1);
    for (int i = 0; i < 1000; i++) {
        cr_assert(finishes(c, cluster_read(c, 0, 0), NS_PER_MS));
        cluster_run(c, 10 * NS_PER_MS);
    }
    end(c);
}

Test(lease_length, after_a_short_stall_a_long_one_causes_no_election)
{
    struct cluster *c = begin(3, 1);
    struct ballot ballot = cluster_view(c, 0).ballot;
    cr_assert_eq(next_length_ns(c), LEASE_SHORT_NS);
    stall(c, 0, LEASE_DELAY_NS); /* between two heartbeats */
    cluster_run(c, 15 * NS_PER_S);
    stall(c, 0, 850 * NS_PER_MS);
    cr_expect_eq(ballot_cmp(cluster_view(c, 1).promised, ballot), 0);
    cluster_run(c, LEASE_CAUTION_NS_MAX);
    cr_expect_eq(next_length_ns(c), LEASE_SHORT_NS);
    end(c);
}

Test(lease_length, a_sudden_stall_of_400_ms_causes_no_election)
{
    struct cluster *c = begin(3, 1);
    struct ballot ballot = cluster_view(c, 0).ballot;
    cr_assert_eq(next_length_ns(c), LEASE_SHORT_NS);
    cluster_run(c, HEARTBEAT_NS - 2 * NS_PER_MS);
    stall(c, 0, 400 * NS_PER_MS);
    cr_expect_eq(ballot_cmp(cluster_view(c, 1).promised, ballot), 0);
    end(c);
}

Test(lease_length, a_slow_holder_lengthens_the_lease_also_after_it_is_elected)
{
    struct cluster *c = begin(3, 1);
    stall(c, 1, 2 * HEARTBEAT_NS);
    cr_expect_eq(next_length_ns(c), LEASE_NS);
    cluster_hand_over(c, 0);
    cr_assert_eq(cluster_elect(c, SOON), 1);
    cr_expect_eq(next_length_ns(c), LEASE_NS);
    end(c);
}

Test(lease_length, a_holder_that_delays_a_decision_lengthens_the_lease_unless_it_has_crashed)
{
    struct cluster *c = begin(5, 1);
    cluster_crash(c, 4);
    cr_assert(finishes(c, cluster_increment(c, 0, 0), SOON));
    cr_expect_eq(next_length_ns(c), LEASE_SHORT_NS);
    struct losing acks = {1, ANY, KIND(LEASE_ACK), 0, 0};
    cluster_filter(c, lose, &acks);
    cr_assert(finishes(c, cluster_increment(c, 0, 0), SOON));
    cr_expect_eq(next_length_ns(c), LEASE_NS);
    end(c);
}

Test(lease_length, a_lost_heartbeat_lengthens_the_lease_only_if_the_majority_needs_it)
{
    struct cluster *c = begin(3, 1);
    cluster_crash(c, 2);
    cluster_run(c, SOON);
    cr_expect_eq(next_length_ns(c), LEASE_SHORT_NS);
    cluster_isolate(c, 1, true);
    cluster_run(c, 2 * HEARTBEAT_NS);
    cluster_heal(c);
    cr_expect_eq(next_length_ns(c), LEASE_NS);
    end(c);
}

Test(lease_length, a_distant_majority_keeps_the_lease_long)
{
    struct cluster *c = begin(3, 1);
    cluster_set_links(c, 0, 100 * NS_PER_MS);
    cluster_run(c, 2 * LEASE_CAUTION_NS_MAX);
    cr_expect_eq(next_length_ns(c), LEASE_NS);
    end(c);
}
