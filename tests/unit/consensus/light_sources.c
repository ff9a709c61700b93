/* A light member supplies no votes, slots or snapshots. Most tests also run with a full learner in
 * its place, which shows that the same messages would otherwise have an effect. */
#include <criterion/criterion.h>
#include <stdlib.h>

#include "consensus/paxos_node.h"
#include "tests/support/core_fixture.h"

enum { SELF, LEARNER, LEADER, FOLLOWER, MEMBERS };
enum { VOTERS = 1 << SELF | 1 << LEADER | 1 << FOLLOWER };
enum kind { FULL, LIGHT, LIGHT_ADDED_LATER, KINDS };
enum { APPLIED = 5, FAR_AHEAD = 10 * WINDOW };
#define TICK_NS (20 * NS_PER_MS)

static struct paxos *node;
static uint64_t now_ns;
/* The members to which the node has sent each kind of message, or a request for a snapshot. */
static uint32_t sent_to[MESSAGE_KIND_COUNT], donors;

static void stop(void)
{
    fixture_clear();
    if (node)
        paxos_deinit(node);
    free(node);
}

TestSuite(light_sources, .fini = stop);

static void step(struct event event)
{
    struct effects *out = fixture_outbox(MEMBERS)->out;
    event.now_ns = event.wall_ns = now_ns;
    paxos_step(node, &event, out);
    for (const struct effect *e = out->list; e < out->list + out->count; e++) {
        if (e->kind == EFFECT_SEND)
            sent_to[e->send.message.kind] |= e->send.to;
        if (e->kind == EFFECT_SNAPSHOT)
            donors |= UINT32_C(1) << e->snapshot.from;
    }
}

static void tell(uint32_t from, struct message m)
{
    step((struct event){.kind = EVENT_MESSAGE, .message = {.from = from, .message = &m}});
}

static void run_for(uint64_t ns)
{
    for (uint64_t end_ns = now_ns + ns; now_ns < end_ns; now_ns += TICK_NS) {
        step((struct event){.kind = EVENT_TICK});
        step((struct event){.kind = EVENT_FLUSH});
    }
}

/* Starts member @self of a cluster whose learner is of @kind. */
static void start(uint32_t self, enum kind kind)
{
    struct configuration c = configuration_of((uint64_t[]){1, 2, 3, 4}, MEMBERS);
    c.voters = c.voters_before = VOTERS;
    c.light = kind == FULL ? 0 : 1 << LEARNER;
    struct paxos_config config = {.configuration = c, .node = c.members[self], .life = 1};
    if (kind == LIGHT_ADDED_LATER)
        config.configuration.members[LEARNER] = config.configuration.light = 0;
    stop();
    now_ns = 10 * NS_PER_S;
    node = paxos_init(calloc(1, paxos_size()), &config,
                      &(struct paxos_recovered){.applied = APPLIED}, true, now_ns);
    if (kind == LIGHT_ADDED_LATER)
        step((struct event){.kind = EVENT_CONFIGURE, .configure = &c});
    for (size_t i = 0; i < ARRAY_COUNT(sent_to); i++)
        sent_to[i] = 0;
    donors = 0;
}

static uint32_t sources(enum kind kind)
{
    return kind == FULL ? VOTERS | 1 << LEARNER : VOTERS;
}

/* ---- requests to a light member ---- */

Test(light_sources, a_light_member_answers_no_prevote)
{
    for (enum kind kind = FULL; kind <= LIGHT; kind++) {
        start(LEARNER, kind);
        tell(LEADER, (struct message){.kind = MESSAGE_PREVOTE, .prevote = {.ballot = {1, 3}}});
        cr_expect_eq(sent_to[MESSAGE_PREVOTE_ACK] != 0, kind == FULL);
    }
}

Test(light_sources, a_light_member_answers_no_p1a)
{
    for (enum kind kind = FULL; kind <= LIGHT; kind++) {
        start(LEARNER, kind);
        tell(LEADER,
             (struct message){.kind = MESSAGE_P1A, .p1a = {.ballot = {1, 3}, .slot_first = 1}});
        cr_expect_eq(sent_to[MESSAGE_P1B] != 0, kind == FULL);
    }
}

Test(light_sources, a_light_member_answers_no_fetch)
{
    for (enum kind kind = FULL; kind <= LIGHT; kind++) {
        start(LEARNER, kind);
        tell(LEADER, (struct message){.kind = MESSAGE_FETCH, .fetch = {1, APPLIED}});
        cr_expect_eq(fixture_effects(EFFECT_FETCH), kind == FULL);
        cr_expect_eq(sent_to[MESSAGE_DECISIONS], 0);
    }
}

/* ---- elections ---- */

static void begin_phase_1(void)
{
    now_ns += NS_PER_S;
    step((struct event){.kind = EVENT_TICK});
    struct message m = {.kind = MESSAGE_PREVOTE_ACK,
                        .prevote_ack = {.ballot = node->scout.ballot, .would_promise = true}};
    tell(SELF, m);
    tell(FOLLOWER, m);
    cr_assert_eq(node->scout.phase, SCOUT_PHASE1);
}

static struct message promise(struct pvalue *vote)
{
    struct message m = fixture_p1b(node->scout.ballot, vote, vote != NULL);
    m.p1b.slot_first = APPLIED + 1;
    return m;
}

static void win(void)
{
    tell(SELF, promise(NULL));
    tell(FOLLOWER, promise(NULL));
    cr_assert_eq(node->role, ROLE_LEADER);
}

Test(light_sources, a_candidate_neither_asks_nor_waits_for_a_light_member)
{
    for (enum kind kind = FULL; kind < KINDS; kind++) {
        start(SELF, kind);
        begin_phase_1();
        cr_expect_eq(sent_to[MESSAGE_PREVOTE], sources(kind));
        cr_expect_eq(sent_to[MESSAGE_P1A], sources(kind));
        sent_to[MESSAGE_P1A] = 0;
        run_for(SCOUT_RETRY_NS_MIN + 2 * TICK_NS);
        cr_expect_eq(sent_to[MESSAGE_P1A], sources(kind), "the repeated requests");
        win();
    }
}

Test(light_sources, the_prevote_ack_of_a_light_member_starts_no_fetch)
{
    for (enum kind kind = FULL; kind < KINDS; kind++) {
        start(SELF, kind);
        tell(LEARNER,
             (struct message){.kind = MESSAGE_PREVOTE_ACK, .prevote_ack = {.decided = FAR_AHEAD}});
        run_for(TICK_NS);
        cr_expect_eq(sent_to[MESSAGE_FETCH] != 0, kind == FULL);
    }
}

Test(light_sources, the_vote_of_a_light_member_is_not_adopted)
{
    struct pvalue vote = fixture_pvalue((struct ballot){0, 3}, APPLIED + 1, 1);
    for (enum kind kind = FULL; kind < KINDS; kind++) {
        start(SELF, kind);
        begin_phase_1();
        tell(LEARNER, promise(&vote));
        win();
        run_for(TICK_NS);
        const struct pvalue *proposed = pvalue_table_get(&node->proposals, vote.slot);
        cr_expect_eq(proposed && proposed->command == vote.command, kind == FULL);
    }
}

Test(light_sources, the_heartbeat_ack_of_a_light_member_shows_progress_but_starts_no_fetch)
{
    for (enum kind kind = FULL; kind < KINDS; kind++) {
        start(SELF, kind);
        begin_phase_1();
        win();
        struct ballot ballot = node->leader.ballot;
        tell(LEARNER, (struct message){.kind = MESSAGE_HEARTBEAT_ACK,
                                       .heartbeat_ack = {.ballot = ballot,
                                                         .promised = ballot,
                                                         .decided_through = APPLIED + 1}});
        cr_expect_eq(node->leader.members_decided[LEARNER], APPLIED + 1);
        run_for(TICK_NS);
        cr_expect_eq(sent_to[MESSAGE_FETCH] != 0, kind == FULL);
    }
}

/* ---- catching up ---- */

static void start_behind(enum kind kind)
{
    start(SELF, kind);
    tell(LEADER, (struct message){.kind = MESSAGE_HEARTBEAT,
                                  .heartbeat = {.ballot = {1, 3}, .decided_through = FAR_AHEAD}});
    run_for(TICK_NS);
}

static void report_short_log(uint32_t from)
{
    tell(from, (struct message){.kind = MESSAGE_DECISIONS, .decisions = {.slot_first = FAR_AHEAD}});
    run_for(TICK_NS);
}

Test(light_sources, the_slots_of_a_light_member_are_not_used)
{
    struct pvalue slot = fixture_pvalue((struct ballot){0}, APPLIED + 1, 1);
    for (enum kind kind = FULL; kind < KINDS; kind++) {
        start_behind(kind);
        tell(LEARNER, (struct message){.kind = MESSAGE_DECISIONS,
                                       .decisions = {.count = 1, .pvalues = &slot}});
        run_for(TICK_NS);
        cr_expect_eq(node->replica.decided, kind == FULL ? APPLIED + 1 : APPLIED);
    }
}

Test(light_sources, unanswered_fetches_go_to_all_but_light_members)
{
    for (enum kind kind = FULL; kind < KINDS; kind++) {
        start_behind(kind);
        run_for(10 * NS_PER_S);
        cr_expect_eq(sent_to[MESSAGE_FETCH] | 1 << SELF, sources(kind));
    }
}

Test(light_sources, a_snapshot_does_not_wait_for_the_log_of_a_light_member)
{
    for (enum kind kind = FULL; kind < KINDS; kind++) {
        start_behind(kind);
        report_short_log(LEADER);
        cr_expect_eq(donors, 0);
        report_short_log(FOLLOWER);
        cr_expect_eq(donors != 0, kind != FULL);
    }
}

Test(light_sources, unanswered_snapshot_requests_go_to_all_but_light_members)
{
    for (enum kind kind = FULL; kind < KINDS; kind++) {
        start_behind(kind);
        report_short_log(LEADER);
        run_for(30 * NS_PER_S);
        cr_expect_eq(donors | 1 << SELF, sources(kind));
    }
}

Test(light_sources, a_light_member_is_not_the_donor_in_place_of_an_arbiter)
{
    start_behind(LIGHT);
    struct configuration c = node->configuration;
    c.arbiters = 1 << FOLLOWER;
    step((struct event){.kind = EVENT_CONFIGURE, .configure = &c});
    report_short_log(LEADER);
    report_short_log(FOLLOWER);
    run_for(30 * NS_PER_S);
    cr_expect_eq(donors, 1 << LEADER);
}
