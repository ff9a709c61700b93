#include "node/engine/piggyback.h"

static bool is_vote_for(const struct message *m, uint64_t slot)
{
    return m->kind == MESSAGE_P2B && m->p2b.count > 0 && m->p2b.slots[m->p2b.count - 1] == slot;
}

void piggyback_on_receive(struct piggyback *p, uint32_t from, const struct message *m,
                          uint64_t now_ns)
{
    if (is_vote_for(m, p->slot))
        p->voted |= UINT32_C(1) << from;
    if (m->kind != MESSAGE_P2A)
        return;
    /* Otherwise a stalled disk would count as fast until its sync returned. */
    p->has_fast_disk &= p->voted != 0;
    p->received_ns = now_ns;
    p->leader = UINT32_C(1) << from;
    p->deciders = m->p2a.deciders;
    p->voted = 0;
    for (uint32_t i = 0; i < m->p2a.count; i++) {
        p->slot = m->p2a.pvalues[i].slot;
        if (m->p2a.pvalues[i].command->node == m->p2a.ballot.leader)
            p->deciders = 0;
    }
}

/* A decider needs its own vote, the leader's, and a majority. An arbiter reports no votes. */
static uint32_t able_to_decide(const struct piggyback *p, const struct configuration *c)
{
    bool is_reported =
        (p->voted & p->leader) && configuration_is_majority(p->voted & ~c->arbiters, c->voters);
    return is_reported ? p->deciders & p->voted : 0;
}

uint32_t piggyback_on_send(struct piggyback *p, const struct configuration *c, uint32_t self,
                           const struct message *m, uint64_t now_ns)
{
    if (is_vote_for(m, p->slot)) {
        p->voted |= UINT32_C(1) << self;
        p->has_fast_disk = now_ns - p->received_ns <= PIGGYBACK_SYNC_NS;
    }
    if (m->kind == MESSAGE_LEASE_ACK)
        return p->has_fast_disk && ((p->deciders & ~p->voted) >> self & 1) ? p->leader : 0;
    if (m->kind == MESSAGE_DECIDED)
        return m->decided.through == p->slot ? able_to_decide(p, c) : 0;
    return 0;
}
