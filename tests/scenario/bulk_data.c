/* Bulk data alone neither replaces a leader nor disturbs an election, although small messages wait
 * behind it (consensus/links/). */
#include "tests/scenario/pace.h"

#define RUN_NS (600 * NS_PER_S)

enum { LARGE_BYTES = 1000000 };

/* A cluster whose links have buffers, in which messages without commands cannot overtake. */
struct site {
    struct cluster *c;
    uint64_t buffer_ns;
    bool has_one_uplink;  /* the links from a node share their buffer */
    struct ballot ballot; /* the highest that has begun phase 1 */
    uint32_t ballots;     /* how many have */
};

static uint64_t wait_in_buffer(void *context, uint32_t from, uint32_t to, const struct message *m)
{
    const struct site *s = context;
    if (m->kind == MESSAGE_P2A || m->kind == MESSAGE_SUBMIT || m->kind == MESSAGE_DECISIONS)
        return 0;
    uint64_t queue_ns = 0, now_ns = cluster_now_ns(s->c);
    for (uint32_t i = 0; i < cluster_count(s->c); i++) {
        uint64_t idle_ns = s->c->links[from][i].idle_ns;
        if ((i == to || s->has_one_uplink) && idle_ns > now_ns + queue_ns)
            queue_ns = idle_ns - now_ns;
    }
    return queue_ns < s->buffer_ns ? queue_ns : s->buffer_ns;
}

static bool count_ballots(void *context, uint32_t from, uint32_t to, const struct message *m)
{
    (void)from;
    (void)to;
    struct site *s = context;
    if (m->kind == MESSAGE_P1A && ballot_cmp(m->p1a.ballot, s->ballot) > 0) {
        s->ballot = m->p1a.ballot;
        s->ballots++;
    }
    return false;
}

static void watch(struct site *s)
{
    cluster_delay(s->c, wait_in_buffer, s);
    cluster_filter(s->c, count_ballots, s);
}

/* Node 0 leads, and has been idle for long enough to use the short lease. */
static struct cluster *start(uint32_t nodes, bool measures_distance)
{
    struct cluster_options options = cluster_calm(nodes, 42);
    options.measures_distance = measures_distance;
    struct cluster *c = cluster_with_sessions(&options, 0);
    cluster_run(c, 2 * NS_PER_S);
    c->options.padding_max = LARGE_BYTES;
    return c;
}

static uint64_t submit_large(struct cluster *c, uint32_t node, uint32_t count)
{
    uint64_t id = 0;
    for (uint32_t i = 0; i < count; i++)
        id = cluster_increment(c, node, 0);
    return id;
}

static void expect_ballots(struct site *s, uint32_t count, const char *situation, uint64_t number)
{
    cluster_run(s->c, 5 * NS_PER_S);
    cr_expect_eq(s->ballots, count, "%u ballots with %s %lu", s->ballots, situation, number);
    end(s->c);
}

/* As the buffer fills, no heartbeat arrives for longer than a lease. */
Test(bulk_data, that_fills_a_deep_buffer_causes_no_election)
{
    for (uint32_t nodes = 3; nodes <= 5; nodes += 2) {
        struct site s = {start(nodes, true), .buffer_ns = 2 * NS_PER_S};
        cluster_set_links(s.c, 2 * MBIT, 2 * NS_PER_MS);
        watch(&s);
        cr_expect(finishes(s.c, submit_large(s.c, 0, 6), RUN_NS));
        expect_ballots(&s, 0, "voters:", nodes);
    }
}

static bool lose_from_0_to_2(void *context, uint32_t from, uint32_t to, const struct message *m)
{
    return count_ballots(context, from, to, m) || (from == 0 && to == 2);
}

/* Node 2 cannot hear the leader, and runs. Node 1 knows why its own lease has ended. */
Test(bulk_data, from_the_leader_keeps_a_voter_from_supporting_a_rival)
{
    struct site s = {start(3, true), .buffer_ns = 2 * NS_PER_S};
    cluster_set_link(s.c, 0, 1, 2 * MBIT, NS_PER_MS);
    watch(&s);
    cluster_filter(s.c, lose_from_0_to_2, &s);
    cr_expect(finishes(s.c, submit_large(s.c, 0, 6), RUN_NS));
    expect_ballots(&s, 0, "voters:", 3);
}

/* The leader has failed, and only node 2 holds its last proposals. Returns their size. */
static uint64_t leave_votes_on_2(struct cluster *c)
{
    cluster_cut(c, 0, 1, true);
    cluster_cut(c, 2, 0, true);
    submit_large(c, 0, 2); /* 6 s at 2 Mbit/s, and so within the limit of the wait */
    cluster_run(c, 20 * NS_PER_MS);
    cluster_crash(c, 0);
    return cluster_view(c, 2).bytes_held;
}

Test(bulk_data, in_phase_1_is_sent_once_and_its_sender_waits_for_the_candidate)
{
    for (uint64_t mbit = 2; mbit <= 10; mbit += 8) {
        struct site s = {start(3, true), .buffer_ns = 0};
        uint64_t bytes = leave_votes_on_2(s.c);
        cr_assert_gt(bytes, LARGE_BYTES);
        cluster_set_links(s.c, mbit * MBIT, 2 * NS_PER_MS);
        watch(&s);
        RUN_UNTIL(s.c, 60 * NS_PER_S,
                  cluster_view(s.c, 1).role == ROLE_LEADER ||
                      cluster_view(s.c, 2).role == ROLE_LEADER);
        cr_expect_eq(cluster_view(s.c, 1).role, ROLE_LEADER);
        uint64_t percent = s.c->links[2][1].bytes * 100 / bytes;
        cr_expect_leq(percent, 105, "%lu %% at %lu Mbit/s", percent, mbit);
        expect_ballots(&s, 1, "Mbit/s:", mbit);
    }
}

/* The voters' links are idle and fast, but any other leader would have to supply the data too. */
Test(bulk_data, for_a_new_member_causes_no_handover)
{
    for (uint32_t measures_distance = 0; measures_distance <= 1; measures_distance++) {
        struct site s = {start(3, measures_distance), .buffer_ns = 200 * NS_PER_MS,
                         .has_one_uplink = true};
        cr_assert(finishes(s.c, submit_large(s.c, 0, 6), SOON)); /* for the comparison to fetch */
        s.c->options.padding_max = 0;
        s.c->options.snapshot_bytes = 8 * MIB;
        for (uint32_t i = 0; i < 3; i++)
            cluster_set_link(s.c, i, 3, 2 * MBIT, NS_PER_MS);
        watch(&s);
        cluster_hold_promotions(s.c, true);
        uint32_t learner = cluster_add(s.c, MEMBERS_MAX);
        RUN_UNTIL(s.c, RUN_NS, cluster_applied(s.c, learner) > 0);
        cr_assert_geq(s.c->links[0][learner].bytes, 8 * MIB, "the leader was not the donor");
        expect_ballots(&s, 0, "measures_distance", measures_distance);
    }
}

/* The round trips of the leader include its queues, and those between the voters do not. */
Test(bulk_data, does_not_make_the_leader_seem_distant)
{
    static const struct {
        uint64_t mbit;
        uint32_t commands, rounds;
    } cases[] = {{2, 6, 1}, {10, 24, 1}, {100, 4, 60}};
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        struct site s = {start(3, true), .buffer_ns = 20 * NS_PER_MS};
        cluster_set_links(s.c, cases[i].mbit * MBIT, 2 * NS_PER_MS);
        watch(&s);
        for (uint32_t k = 0; k < cases[i].rounds; k++)
            cr_assert(finishes(s.c, submit_large(s.c, 0, cases[i].commands), RUN_NS));
        expect_ballots(&s, 0, "Mbit/s:", cases[i].mbit);
    }
}

/* The leader has nothing to propose until the first command has arrived. */
Test(bulk_data, from_all_followers_does_not_make_the_leader_seem_distant)
{
    struct site s = {start(3, true), .buffer_ns = 20 * NS_PER_MS};
    cluster_set_link(s.c, 1, 0, 2 * MBIT, NS_PER_MS);
    cluster_set_link(s.c, 2, 0, 2 * MBIT, NS_PER_MS);
    watch(&s);
    submit_large(s.c, 1, 2);
    submit_large(s.c, 2, 2);
    cluster_run(s.c, 4 * NS_PER_S);
    cr_expect_eq(s.ballots, 0);
    end(s.c);
}
