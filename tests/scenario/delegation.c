/* Followers that decide the slots that they wait for (consensus/delegation.h). */
#include "consensus/read_lease.h"
#include "tests/scenario/scenario.h"

#define ONE_WAY_NS (2 * NS_PER_MS)
#define BRIEF_NS   (50 * NS_PER_MS) /* many round trips, but much less than a lease */

enum { LEADER, AUTHOR, THIRD };

static struct cluster *begin(uint32_t nodes, bool delegates, bool asks_majority)
{
    struct cluster_options options = cluster_calm(nodes, 42);
    options.delegates = delegates;
    options.asks_majority = asks_majority;
    options.delay_ns_min = options.delay_ns_max = ONE_WAY_NS;
    struct cluster *c = cluster_with_sessions(&options, 1);
    cluster_run(c, NS_PER_S);
    return c;
}

static uint64_t hops_of_change(struct cluster *c, uint32_t author)
{
    uint64_t start_ns = cluster_now_ns(c);
    cr_assert(finishes(c, cluster_increment(c, author, 0), SOON));
    return (cluster_now_ns(c) - start_ns) / ONE_WAY_NS;
}

Test(delegation, the_hops_of_a_synchronous_change)
{
    static const struct {
        uint32_t voters, author;
        uint64_t without, with;
    } rows[] = {{2, AUTHOR, 4, 2}, {3, LEADER, 2, 2}, {3, AUTHOR, 4, 3}, {5, AUTHOR, 4, 3}};
    for (size_t i = 0; i < 2 * ARRAY_COUNT(rows); i++) {
        struct cluster *c = begin(rows[i / 2].voters, i % 2, false);
        cr_expect_eq(hops_of_change(c, rows[i / 2].author),
                     i % 2 ? rows[i / 2].with : rows[i / 2].without, "case %zu", i);
        end(c);
    }
}

Test(delegation, a_lost_message_costs_only_the_saved_hop)
{
    struct cluster *c = begin(3, true, false);
    struct losing lost = {.from = ANY, .to = AUTHOR, .kinds = KIND(HELD)};
    cluster_filter(c, lose, &lost);
    cr_expect_eq(hops_of_change(c, AUTHOR), 4);
    lost.kinds = KIND(LEASE_ACK);
    cr_expect_eq(hops_of_change(c, AUTHOR), 4);
    end(c);
}

Test(delegation, the_author_waits_for_the_lease_of_a_host_that_is_cut_off)
{
    struct cluster *c = begin(3, true, false);
    cluster_isolate(c, THIRD, true);
    uint64_t change = cluster_increment(c, AUTHOR, 0);
    cr_expect_not(finishes(c, change, BRIEF_NS));
    cr_expect(finishes(c, change, SOON));
    cr_expect_eq(hops_of_change(c, AUTHOR), 2);
    end(c);
}

Test(delegation, a_restarted_host_does_not_acknowledge_for_its_previous_incarnation)
{
    for (uint32_t restarted = AUTHOR; restarted <= THIRD; restarted++) {
        struct cluster *c = begin(3, true, false);
        uint64_t lease_end_ns = cluster_now_ns(c) + READ_LEASE_NS - 2 * READ_ASK_NS;
        cluster_crash(c, restarted);
        cluster_restart(c, restarted);
        cluster_run(c, HEARTBEAT_NS + 5 * ONE_WAY_NS);
        cr_expect(finishes(c, cluster_increment(c, AUTHOR, 0), SOON));
        cr_expect_geq(cluster_now_ns(c), lease_end_ns);
        end(c);
    }
}

Test(delegation, a_majority_without_the_leader_is_not_enough)
{
    struct cluster *c = begin(5, true, false);
    struct losing reports = {.from = LEADER, .to = AUTHOR, .kinds = KIND(HELD)};
    cluster_filter(c, lose, &reports);
    cr_expect_eq(hops_of_change(c, AUTHOR), 4);
    end(c);
}

Test(delegation, reads_see_a_change_that_the_leader_has_not_decided)
{
    for (uint32_t i = 0; i < 4; i++) {
        struct cluster *c = begin(3, true, i / 2);
        struct losing votes = {.from = ANY, .to = LEADER, .kinds = KIND(P2B)};
        cluster_filter(c, lose, &votes);
        uint64_t change = cluster_increment(c, AUTHOR, 0);
        cr_assert(finishes(c, change, BRIEF_NS));
        cr_assert_lt(cluster_view(c, LEADER).decided, cluster_decided(c));
        uint64_t read = cluster_read(c, i % 2 ? THIRD : LEADER, 0);
        cr_assert(finishes(c, read, SOON));
        cr_expect_eq(cluster_value(c, read), cluster_value(c, change));
        end(c);
    }
}

Test(delegation, reads_continue_while_the_disks_of_a_majority_are_stalled)
{
    for (uint32_t healthy = 0; healthy < 3; healthy++) {
        struct cluster *c = begin(3, true, false);
        for (uint32_t i = 0; i < 3; i++)
            cluster_slow_disk(c, i, i == healthy ? 0 : 60 * NS_PER_S);
        uint64_t change = cluster_increment(c, AUTHOR, 0);
        cluster_run(c, BRIEF_NS);
        for (uint32_t i = 0; i < 3; i++)
            cr_expect(finishes(c, cluster_read(c, i, 0), HEARTBEAT_NS + BRIEF_NS));
        cr_expect_not(cluster_is_done(c, change));
        end(c);
    }
}

Test(delegation, reads_wait_for_a_decision_that_its_author_has_forgotten)
{
    struct cluster *c = begin(3, true, false);
    decide(c, AUTHOR, 10); /* it becomes the only decider */
    cluster_run(c, BRIEF_NS);
    struct losing votes = {.from = ANY, .to = LEADER, .kinds = KIND(P2B)};
    cluster_filter(c, lose, &votes);
    uint64_t change = cluster_increment(c, AUTHOR, 0);
    cr_assert(finishes(c, change, BRIEF_NS));
    cluster_crash(c, AUTHOR);
    cluster_restart(c, AUTHOR);
    cr_assert_lt(cluster_view(c, AUTHOR).decided, cluster_decided(c));
    uint64_t read = cluster_read(c, LEADER, 0);
    cr_expect_not(finishes(c, read, 3 * HEARTBEAT_NS));
    cluster_filter(c, NULL, NULL);
    cr_assert(finishes(c, read, SOON));
    cr_expect_eq(cluster_value(c, read), cluster_value(c, change));
    end(c);
}

Test(delegation, a_change_that_only_its_author_has_decided_survives_a_power_cut)
{
    struct cluster *c = begin(3, true, false);
    struct losing votes = {.from = ANY, .to = LEADER, .kinds = KIND(P2B)};
    cluster_filter(c, lose, &votes);
    cluster_slow_disk(c, THIRD, NS_PER_S);
    uint64_t change = cluster_increment(c, AUTHOR, 0);
    cr_assert(finishes(c, change, BRIEF_NS));
    for (uint32_t i = 0; i < 3; i++)
        cluster_crash(c, i);
    cluster_filter(c, NULL, NULL);
    cluster_slow_disk(c, THIRD, 0);
    cluster_restart(c, LEADER);
    cluster_restart(c, THIRD);
    uint64_t read = cluster_read(c, THIRD, 0);
    cr_assert(finishes(c, read, SOON));
    cr_expect_eq(cluster_value(c, read), cluster_value(c, change));
    end(c);
}

Test(delegation, a_member_that_has_stopped_writing_gets_no_reports)
{
    struct cluster *c = begin(3, true, false);
    decide(c, LEADER, 10);
    cluster_run(c, BRIEF_NS);
    cluster_reset_sent(c);
    decide(c, LEADER, 10);
    cr_expect_eq(cluster_sent(c, MESSAGE_HELD), 0);
    end(c);
}
