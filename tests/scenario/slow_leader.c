/* A leader whose links are much slower than those between the other voters is replaced. A leader is
 * not replaced if its successor would be as slow (consensus/links/comparison.h). */
#include "consensus/links/comparison.h"
#include "tests/scenario/pace.h"

#define KBIT UINT64_C(1000)

/* The leader notices the delay, the voters compare their links, and the handover takes effect. */
#define REPLACED_NS (3 * NS_PER_S + COMPARISON_NS + STALL_NS_MAX)
#define STEADY_NS   (60 * NS_PER_S)

/* Node 0 leads, and every host keeps writing commands of up to @bytes. */
static struct cluster *loaded(uint32_t nodes, uint32_t bytes)
{
    struct cluster_options options = cluster_calm(nodes, 42);
    options.client_ns = 20 * NS_PER_MS;
    options.outstanding_max = 2;
    options.padding_max = bytes;
    options.trace = false;
    struct cluster *c = cluster_new(&options);
    cr_assert_eq(cluster_elect(c, SOON), 0);
    cluster_run(c, NS_PER_S);
    return c;
}

static void slow_down(struct cluster *c, uint32_t node, uint64_t bits_per_s, uint64_t delay_ns)
{
    for (uint32_t i = 0; i < cluster_count(c); i++) {
        cluster_set_link(c, node, i, bits_per_s, delay_ns);
        cluster_set_link(c, i, node, bits_per_s, delay_ns);
    }
}

static void expect_no_election(struct cluster *c, uint64_t ns)
{
    cluster_reset_sent(c);
    uint64_t calls = cluster_calls_done(c);
    cluster_run(c, ns);
    cr_expect_eq(cluster_sent(c, MESSAGE_P1A), 0, "the leader has changed");
    cr_expect_gt(cluster_calls_done(c), calls);
}

/* The nodes below @slow have slow links. Another node takes over, and keeps the leadership. */
static void expect_replacement(struct cluster *c, uint32_t slow, uint64_t ns)
{
    RUN_UNTIL(c, ns, cluster_leader(c) >= slow && cluster_leader(c) < cluster_count(c));
    cr_expect_gt(cluster_sent(c, MESSAGE_RELEASE), 0, "the leader did not hand over");
    cluster_run(c, STALL_NS_MAX);
    expect_no_election(c, 10 * NS_PER_S);
    end(c);
}

Test(slow_leader, with_little_bandwidth_is_replaced)
{
    for (uint32_t nodes = 3; nodes <= 7; nodes += 2) {
        struct cluster *c = loaded(nodes, 4000);
        slow_down(c, 0, 256 * KBIT, 0);
        expect_replacement(c, 1, REPLACED_NS);
    }
}

Test(slow_leader, whose_heartbeats_overtake_large_commands_is_replaced)
{
    struct cluster *c = loaded(3, 300000);
    slow_down(c, 0, 10 * MBIT, 0);
    expect_replacement(c, 1, REPLACED_NS);
}

Test(slow_leader, with_a_long_round_trip_is_replaced)
{
    struct cluster *c = loaded(3, 0);
    slow_down(c, 0, 0, 100 * NS_PER_MS);
    expect_replacement(c, 1, REPLACED_NS);
}

Test(slow_leader, that_is_slow_in_one_direction_is_replaced)
{
    for (int is_outgoing = 0; is_outgoing <= 1; is_outgoing++) {
        struct cluster *c = loaded(3, 4000);
        for (uint32_t i = 1; i < 3; i++)
            cluster_set_link(c, is_outgoing ? 0 : i, is_outgoing ? i : 0, 128 * KBIT, 0);
        expect_replacement(c, 1, REPLACED_NS);
    }
}

struct lossy {
    const struct cluster *c;
    uint32_t node;    /* ANY: all links */
    uint64_t pattern; /* of random stalls */
};

static bool is_lossy(const struct lossy *l, uint32_t from, uint32_t to)
{
    return from != to && (l->node == ANY || from == l->node || to == l->node);
}

/* As with TCP, a loss stalls the connection until the retransmission, here every 250 ms. */
static uint64_t retransmit(void *context, uint32_t from, uint32_t to, const struct message *m)
{
    (void)m;
    const struct lossy *l = context;
    uint64_t period_ns = 250 * NS_PER_MS, phase_ns = 20 * NS_PER_MS * (from * 7 + to * 3);
    uint64_t at_ns = (cluster_now_ns(l->c) + phase_ns) % period_ns;
    return is_lossy(l, from, to) && at_ns > period_ns / 5 ? period_ns - at_ns : 0;
}

Test(slow_leader, with_lossy_links_is_replaced)
{
    struct cluster *c = loaded(3, 4000);
    struct lossy lossy = {c, 0, 0};
    cluster_delay(c, retransmit, &lossy);
    expect_replacement(c, 1, REPLACED_NS);
}

Test(slow_leader, does_not_hand_over_to_another_slow_voter)
{
    struct cluster *c = loaded(5, 4000);
    slow_down(c, 1, 0, 100 * NS_PER_MS);
    slow_down(c, 0, 0, 100 * NS_PER_MS);
    expect_replacement(c, 2, REPLACED_NS);
}

Test(slow_leader, stays_if_all_links_are_equally_slow)
{
    static const struct {
        uint64_t bits_per_s, round_trip_ns;
        uint32_t bytes;
    } cases[] = {{256 * KBIT, 0, 4000},        {2 * MBIT, 0, 40000},
                 {10 * MBIT, 0, 300000},       {0, 200 * NS_PER_MS, 0},
                 {0, 200 * NS_PER_MS, 100000}, {10 * MBIT, 50 * NS_PER_MS, 300000}};
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        for (uint32_t nodes = 3; nodes <= 5; nodes += 2) {
            struct cluster *c = loaded(nodes, cases[i].bytes);
            cluster_set_links(c, cases[i].bits_per_s, cases[i].round_trip_ns);
            expect_no_election(c, STEADY_NS);
            cr_expect_gt(cluster_sent(c, MESSAGE_PREVOTE), 0, "case %zu: no comparison", i);
            end(c);
        }
    }
}

Test(slow_leader, stays_if_all_links_are_equally_lossy)
{
    struct cluster *c = loaded(3, 4000);
    struct lossy lossy = {c, ANY, 0};
    cluster_delay(c, retransmit, &lossy);
    expect_no_election(c, STEADY_NS);
    end(c);
}

/* Each lossy link stalls for a random half of its periods of 250 ms. */
static uint64_t stall_at_random(void *context, uint32_t from, uint32_t to, const struct message *m)
{
    (void)m;
    const struct lossy *l = context;
    uint64_t period_ns = 250 * NS_PER_MS, link = from * 7 + to;
    uint64_t at_ns = cluster_now_ns(l->c) + link * 17 * NS_PER_MS;
    struct prng choice = {at_ns / period_ns * 64 + link + l->pattern * 1000000};
    return is_lossy(l, from, to) && prng_below(&choice, 2) == 0 ? period_ns - at_ns % period_ns : 0;
}

Test(slow_leader, whose_links_stall_at_random_is_replaced)
{
    for (uint64_t pattern = 0; pattern < 6; pattern++) {
        struct cluster *c = loaded(5, 4000);
        struct lossy lossy = {c, 0, pattern};
        cluster_delay(c, stall_at_random, &lossy);
        expect_replacement(c, 1, REPLACED_NS);
    }
}

Test(slow_leader, stays_if_all_links_stall_at_random)
{
    for (uint32_t nodes = 3; nodes <= 5; nodes += 2) {
        struct cluster *c = loaded(nodes, 4000);
        struct lossy lossy = {c, ANY, 0};
        cluster_delay(c, stall_at_random, &lossy);
        expect_no_election(c, STEADY_NS);
        cr_expect_gt(cluster_sent(c, MESSAGE_FETCH), 0, "no comparison");
        end(c);
    }
}

Test(slow_leader, stays_if_the_disks_cause_the_delay)
{
    struct cluster *c = loaded(3, 40000);
    for (uint32_t i = 0; i < 3; i++)
        cluster_slow_disk(c, i, 300 * NS_PER_MS);
    expect_no_election(c, STEADY_NS);
    end(c);
}

Test(slow_leader, stays_if_no_majority_is_faster_without_it)
{
    struct cluster *c = loaded(5, 4000);
    for (uint32_t i = 0; i < 3; i++)
        slow_down(c, i, 0, 100 * NS_PER_MS);
    expect_no_election(c, STEADY_NS);
    end(c);
}

/* The episodes are far enough apart for the results of each comparison to expire. */
Test(slow_leader, stays_if_its_links_recover_within_three_seconds)
{
    struct cluster *c = loaded(3, 4000);
    cluster_reset_sent(c);
    for (int i = 0; i < 5; i++) {
        slow_down(c, 0, 0, 100 * NS_PER_MS);
        cluster_run(c, 3 * NS_PER_S);
        slow_down(c, 0, 0, 0);
        cluster_run(c, 5 * NS_PER_S);
    }
    cr_expect_eq(cluster_sent(c, MESSAGE_P1A), 0, "the leader has changed");
    end(c);
}
