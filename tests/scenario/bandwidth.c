/* Each byte crosses a slow link about once (consensus/links/transit.h). */
#include "tests/scenario/pace.h"

#define RUN_NS (600 * NS_PER_S)

enum { NODES = 3, COMMANDS = 12 };

static const uint64_t rates[] = {2 * MBIT, 10 * MBIT, 100 * MBIT, 1000 * MBIT};

static struct cluster *start(uint32_t nodes)
{
    struct cluster_options options = cluster_calm(nodes, 42);
    struct cluster *c = cluster_with_sessions(&options, 0);
    cluster_run(c, NS_PER_S);
    c->options.padding_max = 1000000;
    return c;
}

/* Writes as cp does, with @depth commands at a time. */
static void copy(struct cluster *c, uint32_t node, uint32_t count, uint32_t depth)
{
    for (uint32_t i = 1; i <= count; i++) {
        uint64_t id = cluster_increment(c, node, 0);
        if (i % depth == 0 || i == count)
            cr_assert(finishes(c, id, RUN_NS));
    }
}

static void drain(struct cluster *c)
{
    const uint32_t nodes = cluster_count(c);
    cr_assert(cluster_run_until(c, RUN_NS, all_equal, &nodes));
}

/* The size of the commands from slot @first on. */
static uint64_t size_from(const struct cluster *c, uint64_t first)
{
    uint64_t size = 0;
    for (uint64_t slot = first; slot <= cluster_decided(c); slot++)
        size += c->slots.at[slot].decided.command->size;
    return size;
}

/* The bytes on the busiest link, in percent of the size of the commands from slot @first on. */
static uint64_t percent_sent(const struct cluster *c, uint64_t first)
{
    uint64_t most = 0;
    const uint32_t nodes = cluster_count(c);
    for (uint32_t i = 0; i < nodes * nodes; i++) {
        uint64_t bytes = c->links[i / nodes][i % nodes].bytes;
        most = bytes > most ? bytes : most;
    }
    return most * 100 / size_from(c, first);
}

struct situation {
    uint64_t rate;
    uint32_t writer, depth;
    uint32_t from, to; /* the slow direction; ANY: all links */
};

static uint64_t percent_of_copy(uint32_t nodes, struct situation s)
{
    struct cluster *c = start(nodes);
    struct ballot ballot = cluster_view(c, 0).ballot;
    uint64_t first = cluster_decided(c) + 1;
    if (s.from == ANY)
        cluster_set_links(c, s.rate, 20 * NS_PER_MS);
    else
        cluster_set_link(c, s.from, s.to, s.rate, 10 * NS_PER_MS);
    copy(c, s.writer, COMMANDS, s.depth);
    drain(c);
    uint64_t percent = percent_sent(c, first);
    if (s.from == ANY)
        cr_expect_eq(ballot_cmp(cluster_view(c, 1).ballot, ballot), 0, "an election at %lu Mbit/s",
                     s.rate / MBIT);
    end(c);
    return percent;
}

static void expect_single_copies(uint32_t nodes)
{
    static const uint32_t directions[][2] = {{ANY, ANY}, {0, 1}, {1, 0}, {0, 2}};
    for (size_t i = 0; i < ARRAY_COUNT(rates) * ARRAY_COUNT(directions) * 4; i++) {
        const uint32_t *slow = directions[i / 4 % ARRAY_COUNT(directions)];
        struct situation s = {rates[i / 4 / ARRAY_COUNT(directions)], i % 2, i / 2 % 2 ? 6 : 1,
                              slow[0], slow[1]};
        uint64_t percent = percent_of_copy(nodes, s);
        cr_expect_leq(percent, 105, "%lu %% at %lu Mbit/s from %u to %u, writer %u, depth %u",
                      percent, s.rate / MBIT, s.from, s.to, s.writer, s.depth);
    }
}

Test(bandwidth, a_copy_crosses_each_link_once)
{
    expect_single_copies(NODES);
}

Test(bandwidth, a_copy_crosses_each_link_once_with_five_voters)
{
    expect_single_copies(5);
}

/* The link from the leader is idle during a long upload, and then holds up the replies. */
Test(bandwidth, a_follower_forwards_large_commands_once_whatever_their_sizes)
{
    for (uint32_t i = 0; i < 24; i++) {
        struct cluster *c = start(NODES);
        copy(c, 1, i / 2, 1); /* advances the random sizes */
        cluster_run(c, 3 * NS_PER_S);
        uint64_t first = cluster_decided(c) + 1;
        cluster_set_links(c, 2 * MBIT, 20 * NS_PER_MS);
        copy(c, 1, 6, i % 2 ? 6 : 1);
        drain(c);
        uint64_t percent = c->links[1][0].bytes * 100 / size_from(c, first);
        cr_expect_leq(percent, 105, "%lu %% in case %u", percent, i);
        end(c);
    }
}

Test(bandwidth, a_returning_member_fetches_each_slot_once)
{
    for (size_t i = 0; i < ARRAY_COUNT(rates); i++) {
        struct cluster *c = start(NODES);
        uint64_t first = cluster_decided(c) + 1;
        cluster_crash(c, 2);
        copy(c, 0, COMMANDS, 1);
        cluster_set_links(c, rates[i], 20 * NS_PER_MS);
        cluster_restart(c, 2);
        drain(c);
        uint64_t both = c->links[0][2].bytes + c->links[1][2].bytes;
        c->links[0][2].bytes = both;
        cr_expect_leq(percent_sent(c, first), 105, "at %lu Mbit/s", rates[i] / MBIT);
        end(c);
    }
}

/* The others write more than the member's queue and its memory can hold. */
Test(bandwidth, a_slow_member_beside_a_fast_majority_receives_each_slot_once)
{
    struct cluster *c = start(NODES);
    uint64_t first = cluster_decided(c) + 1;
    cluster_set_link(c, 0, 2, 20 * MBIT, NS_PER_MS);
    cluster_set_link(c, 1, 2, 20 * MBIT, NS_PER_MS);
    for (uint32_t i = 0; i < 400; i++) {
        copy(c, 0, 1, 1);
        cluster_run(c, 50 * NS_PER_MS);
    }
    drain(c);
    c->links[0][2].bytes += c->links[1][2].bytes;
    cr_expect_leq(percent_sent(c, first), 110, "%lu %%", percent_sent(c, first));
    end(c);
}

/* Keeps four commands of node 2 in flight for @ns. */
static void keep_copying(struct cluster *c, uint64_t ids[4], uint64_t ns)
{
    for (uint64_t end_ns = cluster_now_ns(c) + ns; cluster_now_ns(c) < end_ns;) {
        for (uint32_t k = 0; k < 4; k++) {
            if (ids[k] == 0 || finishes(c, ids[k], 0))
                ids[k] = cluster_increment(c, 2, 0);
        }
        cluster_run(c, 20 * NS_PER_MS);
    }
}

static uint64_t small_change(struct cluster *c, uint32_t node)
{
    const uint32_t padding_max = c->options.padding_max;
    c->options.padding_max = 0;
    uint64_t id = cluster_increment(c, node, 0);
    c->options.padding_max = padding_max;
    return id;
}

Test(bandwidth, a_discarded_message_is_repaired_while_the_links_are_full)
{
    const struct losing losses[] = {
        {1, 0, KIND(SUBMIT), 0, 0}, {0, ANY, KIND(P2A), 0, 0}, {ANY, 0, KIND(P2B), 0, 0}};
    for (size_t i = 0; i < ARRAY_COUNT(losses); i++) {
        struct cluster *c = start(NODES);
        struct losing losing = losses[i];
        cluster_set_links(c, 10 * MBIT, 20 * NS_PER_MS);
        uint64_t copying[4] = {0};
        keep_copying(c, copying, 3 * NS_PER_S);
        cluster_filter(c, lose, &losing);
        uint64_t id = small_change(c, 1);
        keep_copying(c, copying, 3 * NS_PER_S);
        cluster_filter(c, NULL, NULL);
        keep_copying(c, copying, 12 * NS_PER_S);
        cr_expect(finishes(c, id, 0), "loss %zu", i);
        end(c);
    }
}

Test(bandwidth, a_lost_page_is_fetched_elsewhere_while_proposals_fill_the_link)
{
    struct cluster *c = start(NODES);
    struct losing losing = {0, 1, KIND(DECISIONS), 0, 0};
    uint64_t copying[4] = {0};
    cluster_set_link(c, 0, 1, 20 * MBIT, NS_PER_MS);
    cluster_set_link(c, 2, 0, 24 * MBIT, NS_PER_MS);
    cluster_crash(c, 1);
    keep_copying(c, copying, NS_PER_S);
    uint64_t missed = cluster_decided(c);
    cluster_filter(c, lose, &losing);
    cluster_restart(c, 1);
    keep_copying(c, copying, 6 * NS_PER_S);
    cr_expect_geq(cluster_applied(c, 1), missed);
    end(c);
}

Test(bandwidth, a_leader_that_fails_in_a_copy_is_replaced_and_a_silent_one_2_s_later)
{
    for (uint32_t hangs = 0; hangs < 2; hangs++) {
        struct cluster *c = start(NODES);
        cluster_set_links(c, 2 * MBIT, 20 * NS_PER_MS);
        for (uint32_t k = 0; k < 6; k++)
            cluster_increment(c, 0, 0);
        cluster_run(c, 100 * NS_PER_MS);
        if (hangs)
            cluster_pause(c, 0, RUN_NS);
        else
            cluster_crash(c, 0);
        RUN_UNTIL(c, STALL_NS_MAX + (hangs ? 2 * NS_PER_S : 0),
                  cluster_view(c, 1).role == ROLE_LEADER || cluster_view(c, 2).role == ROLE_LEADER);
        end(c);
    }
}
