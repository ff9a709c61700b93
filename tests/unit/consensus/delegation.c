/* The conditions of consensus/delegation.h that random histories rarely reach. */
#include <criterion/criterion.h>

#include "consensus/leader.h"

enum { LEADER, AUTHOR, THIRD, LIFE = 7, DECIDED = 1000 };

static const uint64_t nodes[] = {101, 102, 103};
static const struct ballot ballot = {2, 101};

static uint32_t deciders_of(uint64_t slot, uint64_t change_from, uint64_t waited_out_ns)
{
    static struct leader l;
    static struct pvalue_table proposals;
    struct configuration c = configuration_of(nodes, 3);
    c.from = change_from;
    leader_init(&l, &proposals);
    l.holders.waited_out_ns = waited_out_ns;
    l.slot_sent = slot;
    l.slot_in = slot + 1;
    delegator_on_proposal(&l.delegator, AUTHOR, slot);

    struct leader_view v = {
        .decided = DECIDED, .applied = DECIDED, .configuration = &c, .promised = c.voters};
    struct pvalue proposal = {.slot = slot};
    struct message m = {.kind = MESSAGE_P2A, .p2a = {.count = 1, .pvalues = &proposal}};
    delegator_fill(&l, &v, &m, &(struct outbox){.others = 1 << AUTHOR | 1 << THIRD});
    return m.p2a.deciders;
}

Test(delegation, no_slot_near_a_change_of_voters_is_delegated)
{
    cr_expect_eq(deciders_of(DECIDED + 1, DECIDED, 0), 1 << AUTHOR);
    cr_expect_eq(deciders_of(DECIDED + 1, DECIDED + 1, 0), 0);
    cr_expect_eq(deciders_of(DECIDED + 1, DECIDED + 2, 0), 0);
    cr_expect_eq(deciders_of(DECIDED + WINDOW - 1, 0, 0), 1 << AUTHOR);
    cr_expect_eq(deciders_of(DECIDED + WINDOW, 0, 0), 0, "an unapplied change could follow it");
}

Test(delegation, nothing_is_delegated_while_a_lease_without_a_holder_lasts)
{
    cr_expect_eq(deciders_of(DECIDED + 1, 0, NS_PER_S), 0);
}

/* The third member acknowledges slot DECIDED + 2. Everything else allows more. */
static uint64_t decided_after_ack(uint64_t node, struct ballot acked, struct ballot promised)
{
    struct configuration c = configuration_of(nodes, 3);
    static struct pvalue_table held = {.base = DECIDED};
    for (uint64_t slot = DECIDED + 1; slot <= DECIDED + 3; slot++)
        pvalue_table_put(
            &held, &(struct pvalue){.ballot = promised, .slot = slot, .command = command_noop()});
    struct witness_view v = {
        .configuration = &c, .held = &held, .decided = DECIDED, .self = AUTHOR};
    struct witness w = {.own = {promised, DECIDED + 3}, .chosen = DECIDED + 3};
    w.reports[LEADER] = (struct witness_report){ballot, DECIDED + 3};
    struct delegation d = {.ballot = ballot,
                           .through = DECIDED + 3,
                           .holder_count = 1,
                           .holders = {{.node = nodes[THIRD], .life = LIFE}}};
    struct message ack = {.kind = MESSAGE_LEASE_ACK, .lease_ack = {acked, LIFE, DECIDED + 2}};
    delegation_on_lease_ack(&d, THIRD, node, &ack);
    return delegation_decided(&d, &w, &v);
}

Test(delegation, replies_count_only_for_their_node_and_ballot)
{
    cr_expect_eq(decided_after_ack(nodes[THIRD], ballot, ballot), DECIDED + 2);
    cr_expect_leq(decided_after_ack(104, ballot, ballot), DECIDED);
    cr_expect_leq(decided_after_ack(nodes[THIRD], (struct ballot){1, 101}, ballot), DECIDED);
    cr_expect_leq(decided_after_ack(nodes[THIRD], ballot, (struct ballot){3, 103}), DECIDED);
}
