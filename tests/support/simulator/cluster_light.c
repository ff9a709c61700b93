/* Simulated light members, and the checks of their rules (node/light/README.md).
 * Their copies of other hosts' commands count as lacking data, so no such copy may leave them. */
#include "consensus/paxos_node.h"
#include "tests/support/simulator/cluster_internal.h"

uint32_t cluster_add_light(struct cluster *c)
{
    uint32_t node = cluster_add(c, MEMBERS_MAX);
    if (node < MEMBERS_MAX)
        c->nodes[node].is_light = true;
    return node;
}

uint32_t cluster_light_nodes(const struct cluster *c)
{
    uint32_t nodes = 0;
    for (uint32_t i = 0; i < c->count; i++)
        nodes |= (uint32_t)c->nodes[i].is_light << i;
    return nodes;
}

void cluster_rejoin_light(struct cluster *c, uint32_t former)
{
    uint32_t node = c->nodes[former].up ? cluster_add_light(c) : MEMBERS_MAX;
    if (node == MEMBERS_MAX)
        return;
    cluster_lose(c, former);
    c->joining[node] = (struct joining){.stage = JOIN_COME, .former = c->nodes[former].id};
}

void cluster_promote(struct cluster *c, uint32_t via, uint32_t node, uint32_t replaces)
{
    struct machine_change change = {.kind = MACHINE_PROMOTE, .arguments = {c->nodes[node].id}};
    if (replaces < MEMBERS_MAX)
        change = (struct machine_change){.kind = MACHINE_REPLACE,
                                         .arguments = {c->nodes[replaces].id, c->nodes[node].id}};
    client_change(c, &c->nodes[via], change);
}

static bool asks_for_votes_or_slots(const struct message *m)
{
    return m->kind == MESSAGE_PREVOTE || m->kind == MESSAGE_P1A || m->kind == MESSAGE_FETCH;
}

uint32_t light_stray_receivers(struct cluster *c, const struct message *m)
{
    uint32_t nodes = asks_for_votes_or_slots(m) && !c->clients_stopped ? cluster_light_nodes(c) : 0;
    return nodes && prng_below(&c->prng, 4) == 0 ? nodes : 0;
}

/* ---- checks ---- */

static bool may_light_member_send(const struct sim_node *n, const struct message *m)
{
    if (m->kind != MESSAGE_SUBMIT)
        return m->kind == MESSAGE_P2B || m->kind == MESSAGE_HEARTBEAT_ACK ||
               m->kind == MESSAGE_HELD || m->kind == MESSAGE_PREVOTE || m->kind == MESSAGE_READ ||
               m->kind == MESSAGE_FETCH || m->kind == MESSAGE_LEASE_ASK ||
               m->kind == MESSAGE_LEASE_ACK;
    for (uint32_t i = 0; i < m->submit.count; i++)
        if (m->submit.commands[i]->node != n->id)
            return false;
    return true;
}

void light_check_sent(struct cluster *c, const struct sim_node *n, uint32_t to,
                      const struct message *m)
{
    if (n->is_light && !may_light_member_send(n, m))
        cluster_fail(c, "light: node %u sends a message of kind %d", n->index, m->kind);
    /* A node that cannot lead uses a prevote to ask all members what is decided. */
    bool is_question = m->kind == MESSAGE_PREVOTE && !(to >> n->index & 1);
    if (asks_for_votes_or_slots(m) && !is_question && (to & cluster_light_nodes(c)))
        cluster_fail(c, "light: node %u sends a request of kind %d to a light member", n->index,
                     m->kind);
}

void light_check_step(struct cluster *c, const struct sim_node *n)
{
    const struct paxos *p = n->paxos;
    uint32_t used = p->scout.done | p->scout.prevotes;
    if (p->replica.known_by != p->self && paxos_has_seat(p))
        used |= UINT32_C(1) << p->replica.known_by;
    if (used & n->seats.light)
        cluster_fail(c, "light: node %u relies on the promise or log of a light member", n->index);
}

void light_check_members(struct cluster *c, const struct configuration *members)
{
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        if (members->members[i] == 0)
            continue;
        const struct sim_node *n = &c->nodes[cluster_node_of(c, members->members[i])];
        if (n->is_light != (members->light >> i & 1))
            cluster_fail(c, "light: the membership has the wrong kind for node %u", n->index);
        if (n->is_light && ((members->voters | members->voters_before) >> i & 1))
            cluster_fail(c, "light: node %u is a voter", n->index);
    }
}
