/* When a replica gives up on the logs of the other members. The leader's log is too short in all
 * these tests, and the follower's log is complete. */
#include <criterion/criterion.h>

#include "consensus/paxos.h"
#include "consensus/replica.h"
#include "tests/support/core_fixture.h"

enum { SELF, LEADER, FOLLOWER };
#define KNOWN   (UINT64_C(4) * SLOTS_HELD_MAX)
#define STEP_NS (10 * NS_PER_MS)

static struct pvalue_table held;
static struct replica replica;
static struct command command = {.refs = 1, .size = KIB, .node = 9, .epoch = 1, .sequence = 1};
static uint64_t now_ns;
static uint64_t asked_first, asked_last; /* of the follower; 0: nothing is unanswered */

static void tick(uint64_t ns)
{
    struct outbox *out = fixture_outbox(3);
    now_ns += ns;
    replica_on_tick(&replica, 0, false, now_ns);
    replica_fetch(&replica, LEADER, now_ns, out);
    const struct send *send = fixture_send(MESSAGE_FETCH, 0);
    if (send && send->to == 1 << FOLLOWER) {
        asked_first = send->message.fetch.first;
        asked_last = send->message.fetch.last;
    }
}

static void answer(void)
{
    struct pvalue pvalues[ENTRIES_MAX];
    struct message m = {.kind = MESSAGE_DECISIONS, .decisions = {.pvalues = pvalues}};
    for (uint64_t slot = asked_first; slot != 0 && slot <= asked_last; slot++)
        pvalues[m.decisions.count++] = (struct pvalue){.slot = slot, .command = &command};
    asked_first = 0;
    if (m.decisions.count > 0)
        replica_on_decisions(&replica, FOLLOWER, &m, fixture_outbox(3));
}

static void setup(void)
{
    held.bytes_max = UINT64_MAX;
    replica_init(&replica, &held, SELF);
    replica_on_others_decided(&replica, LEADER, KNOWN);
    tick(NS_PER_S);
    struct message none = {.kind = MESSAGE_DECISIONS, .decisions = {.slot_first = KNOWN}};
    replica_on_decisions(&replica, LEADER, &none, fixture_outbox(3));
    tick(STEP_NS);
    cr_assert_eq(asked_first, 1);
}

static void teardown(void)
{
    pvalue_table_clear(&held);
    fetcher_deinit(&replica.fetcher);
    fixture_clear();
}

TestSuite(fetcher, .init = setup, .fini = teardown);

Test(fetcher, needs_a_snapshot_after_about_four_seconds_of_silence)
{
    uint64_t began_ns = now_ns;
    while (!replica_needs_snapshot(&replica) && now_ns - began_ns < 10 * NS_PER_S)
        tick(STEP_NS);
    cr_expect_gt(now_ns - began_ns, 3 * NS_PER_S);
    cr_expect_lt(now_ns - began_ns, 5 * NS_PER_S);
}

Test(fetcher, does_not_take_its_own_pause_for_silence)
{
    for (int i = 0; i < 10; i++) {
        tick(10 * NS_PER_S);
        tick(STEP_NS);
        cr_assert_not(replica_needs_snapshot(&replica));
        answer();
    }
    cr_expect_gt(replica.decided, 0);
}

/* The store applies nothing, while the follower answers every request. */
static void stall_store(void)
{
    for (uint64_t began_ns = now_ns; now_ns - began_ns < 60 * NS_PER_S;) {
        answer();
        tick(STEP_NS);
        cr_assert_not(replica_needs_snapshot(&replica));
    }
}

Test(fetcher, waits_for_a_store_that_has_all_the_slots_that_it_may_hold)
{
    stall_store();
    cr_expect_eq(replica.decided, SLOTS_HELD_MAX);
}

Test(fetcher, waits_for_a_store_that_has_all_the_bytes_that_it_may_hold)
{
    held.bytes_max = replica.fetcher.early.bytes_max = 100 * KIB;
    stall_store();
    cr_expect_eq(replica.decided, 100);
}

Test(fetcher, asks_the_arbiter_again_while_it_waits_for_a_snapshot_without_a_leader)
{
    while (!replica_needs_snapshot(&replica))
        tick(STEP_NS);
    struct outbox *out = fixture_outbox(3);
    out->arbiters = 1 << FOLLOWER;
    replica_fetch(&replica, MEMBERS_MAX, now_ns + 10 * NS_PER_S, out);
    const struct send *send = fixture_send(MESSAGE_FETCH, 0);
    cr_assert_not_null(send);
    cr_expect_eq(send->to, 1 << FOLLOWER);
    cr_expect_eq(send->message.fetch.first, 1);
}

/* The follower's page arrives for 3 s, and meanwhile it proposes @size bytes. Returns true if the
 * page is then requested again. */
static bool is_asked_again_after_proposal(uint32_t size)
{
    const struct transit transit = {.arriving_ns[FOLLOWER] = 1};
    struct command proposed = {.refs = 1, .size = size};
    struct pvalue p = {.slot = KNOWN + 1, .command = &proposed};
    const struct message m = fixture_p2a((struct ballot){1, 1}, &p, 1);
    for (uint64_t ns = 0; ns < 4 * NS_PER_S; ns += STEP_NS) {
        struct outbox *out = fixture_outbox(3);
        out->transit = &transit;
        now_ns += STEP_NS;
        if (ns == 3 * NS_PER_S)
            fetcher_on_proposal(&replica.fetcher, FOLLOWER, &m, now_ns);
        replica_fetch(&replica, LEADER, now_ns, out);
        if (fixture_send(MESSAGE_FETCH, 0))
            return true;
    }
    return false;
}

Test(fetcher, only_large_proposals_end_the_wait_for_an_arriving_page)
{
    cr_expect_not(is_asked_again_after_proposal(100));
    cr_expect(is_asked_again_after_proposal(MIB));
}
