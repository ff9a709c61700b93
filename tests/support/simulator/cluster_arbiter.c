/* The simulated arbiter's daemon, and the checks of its rules (consensus/arbiter/README.md). */
#include <inttypes.h>

#include "consensus/paxos_node.h"
#include "tests/support/simulator/cluster_internal.h"

uint32_t cluster_add_arbiter(struct cluster *c, uint32_t replaces)
{
    uint32_t node = cluster_add(c, replaces);
    if (node < MEMBERS_MAX)
        c->nodes[node].is_arbiter = true;
    return node;
}

bool cluster_is_arbiter(const struct cluster *c, uint32_t node)
{
    return c->nodes[node].is_arbiter;
}

uint64_t cluster_log_records(const struct cluster *c, uint32_t node)
{
    return c->nodes[node].log.count;
}

static uint64_t mark_on_disk(const struct sim_node *n)
{
    uint64_t checkpointed = n->checkpoint.state.applied;
    return n->witness.synced_decided > checkpointed ? n->witness.synced_decided : checkpointed;
}

bool cluster_is_outdated(const struct cluster *c, uint32_t node)
{
    return !c->nodes[node].is_arbiter && mark_on_disk(&c->nodes[node]) < c->base_max;
}

/* ---- the daemon ---- */

uint32_t arbiter_log_percent(const struct cluster *c, const struct sim_node *n)
{
    uint64_t limit = c->options.arbiter_slots_max;
    return n->is_arbiter && limit ? (uint32_t)((n->decided_seen - n->collected) * 100 / limit) : 0;
}

void arbiter_collect(struct cluster *c, struct sim_node *n, uint64_t base)
{
    if (base > c->base_max)
        cluster_fail(c, "base: arbiter %u drops slot %" PRIu64 " by itself", n->index, base);
    n->collected = base;
    if (base <= n->decided_seen)
        return;
    n->decided_seen = n->told = base;
    n->untold.count = 0;
}

/* Every second crash leaves an old file, beginning with a data member's first. */
void arbiter_save(struct sim_node *n)
{
    if ((n->life + n->is_arbiter) % 2 == 1)
        n->saved_standby = n->paxos->base.heard;
}

/* The records travel at random times, so the arbiter's list of members is often old. */
bool arbiter_receive_members(struct cluster *c, struct sim_node *n)
{
    const struct sim_node *from = &c->nodes[prng_below(&c->prng, c->count)];
    const struct membership *m = &from->machine.membership;
    if (prng_below(&c->prng, 4) != 0 || !from->up || from->is_arbiter ||
        c->cut[from->index][n->index] || m->version <= n->machine.membership.version ||
        membership_seat(m, n->id) == MEMBERS_MAX)
        return false;
    n->machine.membership = *m;
    return true;
}

/* ---- checks ---- */

static void check_base(struct cluster *c, const struct sim_node *n, const struct standby_state *s)
{
    if (s->base <= c->base_max)
        return;
    c->base_max = s->base;
    bool is_covered = false;
    for (uint32_t left = n->seats.voters & ~n->seats.arbiters; left != 0; left &= left - 1) {
        uint32_t seat = (uint32_t)__builtin_ctz(left);
        uint32_t node = cluster_node_of(c, n->seats.members[seat]);
        is_covered |= !cluster_is_outdated(c, node);
        if (!cluster_is_outdated(c, node))
            continue;
        c->counts.outdated++;
        if (!(s->outdated >> seat & 1))
            cluster_fail(c, "base: node %u is outdated without notice", node);
        if (!c->was_nearly_full)
            cluster_fail(c, "base: node %u is outdated although the arbiter has room", node);
    }
    if (!is_covered)
        cluster_fail(c, "base: no disk shows that slot %" PRIu64 " is decided", s->base);
}

static void check_sent_by_arbiter(struct cluster *c, const struct sim_node *n,
                                  const struct message *m)
{
    if (m->kind == MESSAGE_HELD || m->kind == MESSAGE_P1A || m->kind == MESSAGE_LEASE_ASK)
        cluster_fail(c, "arbiter: node %u sends a message of kind %d", n->index, m->kind);
    if (m->kind == MESSAGE_HEARTBEAT_ACK)
        c->was_nearly_full |= m->heartbeat_ack.standby.log_percent >= STANDBY_NEARLY_FULL_PERCENT;
    c->counts.arbiter_votes += m->kind == MESSAGE_P2B ? m->p2b.count : 0;
}

void arbiter_check_sent(struct cluster *c, const struct sim_node *n, uint32_t to,
                        const struct message *m)
{
    if (n->is_arbiter) {
        check_sent_by_arbiter(c, n, m);
    } else if (m->kind == MESSAGE_HEARTBEAT) {
        check_base(c, n, &m->heartbeat.standby);
    } else if (m->kind == MESSAGE_HEARTBEAT_ACK) {
        uint64_t mark = m->heartbeat_ack.standby.mark;
        if (mark > STANDBY_MARK_BLANK && mark > mark_on_disk(n))
            cluster_fail(c, "mark: node %u reports %" PRIu64 ", which is not on its disk", n->index,
                         mark);
    } else if (m->kind == MESSAGE_DECISIONS && to != 0 && c->nodes[__builtin_ctz(to)].is_arbiter &&
               m->decisions.slot_first > c->base_max + 1) {
        c->base_max = m->decisions.slot_first - 1; /* the arbiter may skip to there */
    }
}
