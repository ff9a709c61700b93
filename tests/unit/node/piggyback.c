/* Which messages wait for the next one to the same member. */
#include <criterion/criterion.h>

#include "node/engine/piggyback.h"

enum { LEADER, A, B };

static struct piggyback p;
static struct configuration c = {.voters = 7};
static uint64_t slot, now_ns;
static const struct message vote = {.kind = MESSAGE_P2B, .p2b = {.count = 1, .slots = &slot}};

static void propose(uint64_t author, uint32_t deciders)
{
    struct command command = {.node = author + 1};
    struct pvalue pvalue = {.slot = ++slot, .command = &command};
    struct message m = {.kind = MESSAGE_P2A,
                        .p2a = {.count = 1, .pvalues = &pvalue, .deciders = deciders}};
    m.p2a.ballot.leader = LEADER + 1;
    piggyback_on_receive(&p, LEADER, &m, now_ns);
}

static void sync_in(uint64_t ns)
{
    now_ns += ns;
    cr_assert_eq(piggyback_on_send(&p, &c, A, &vote, now_ns), 0);
}

static uint32_t ack_waits_for(uint64_t author, uint32_t deciders)
{
    propose(author, deciders);
    return piggyback_on_send(&p, &c, A, &(struct message){.kind = MESSAGE_LEASE_ACK}, now_ns);
}

static uint32_t decided_waits_for(uint32_t deciders, uint32_t voted)
{
    propose(A, deciders);
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        if (voted >> i & 1)
            piggyback_on_receive(&p, i, &vote, now_ns);
    struct message m = {.kind = MESSAGE_DECIDED, .decided = {.through = slot - 1}};
    cr_assert_eq(piggyback_on_send(&p, &c, LEADER, &m, now_ns), 0);
    m.decided.through = slot;
    return piggyback_on_send(&p, &c, LEADER, &m, now_ns);
}

Test(piggyback, a_lease_ack_waits_only_on_a_decider_with_a_fast_disk)
{
    cr_expect_eq(ack_waits_for(A, 1 << A), 0);
    sync_in(PIGGYBACK_SYNC_NS);
    cr_expect_eq(ack_waits_for(A, 1 << A | 1 << B), 1 << LEADER);
    cr_expect_eq(ack_waits_for(A, 1 << A), 0, "the previous sync has not returned");
    sync_in(PIGGYBACK_SYNC_NS + 1);
    cr_expect_eq(ack_waits_for(A, 1 << A), 0);
    sync_in(0);
    cr_expect_eq(ack_waits_for(B, 1 << B), 0);
    sync_in(0);
    cr_expect_eq(ack_waits_for(LEADER, 1 << A), 0, "a call on the leader waits");
}

Test(piggyback, decided_waits_only_for_members_that_can_decide_without_it)
{
    cr_expect_eq(decided_waits_for(1 << A | 1 << B, 7), 1 << A | 1 << B);
    cr_expect_eq(decided_waits_for(1 << A, 7), 1 << A);
    cr_expect_eq(decided_waits_for(1 << A, 1 << LEADER | 1 << B), 0, "A has a slow disk");
    cr_expect_eq(decided_waits_for(1 << A, 1 << A | 1 << B), 0, "the leader has a slow disk");
    c = (struct configuration){.voters = 31, .arbiters = 1 << B};
    cr_expect_eq(decided_waits_for(1 << A, 7), 0, "the arbiter does not report its vote");
}
