/* The lengths of the leader leases (consensus/links/lease_length.h). These choices use no numbers
 * of the cluster's generator.
 *
 * A daemon of 1.1.0 can omit the length from its heartbeats until its cluster has reached the
 * floor. It then counts the long lease. */
#include "consensus/paxos_node.h"
#include "tests/support/simulator/cluster_internal.h"

enum { RISE_TICKS = 100, LENGTH_TICKS = 16 }; /* mean times between two changes on a node */
enum { RISE_STEPS = 2 };                      /* the stored seeds depend on this number */

void cluster_omit_lease_length(struct cluster *c, uint32_t node, bool omits)
{
    c->nodes[node].steps_to_rise = omits ? RISE_STEPS : 0;
}

void lengths_on_tick(const struct cluster *c, struct sim_node *n)
{
    struct prng prng = {c->options.seed ^ c->steps};
    if (c->options.rises && n->steps_to_rise > 0 && prng_below(&prng, RISE_TICKS) == 0)
        n->steps_to_rise--;
    /* Otherwise, the first fault would make all later leases of the history long. */
    if (c->options.varies_leases && prng_below(&prng, LENGTH_TICKS) == 0)
        n->paxos->leader.lease_length.long_until_ns = prng_below(&prng, 4) == 0 ? UINT64_MAX : 0;
}

void lengths_on_step(struct sim_node *n, struct effects *out)
{
    if (n->steps_to_rise == 0)
        return;
    n->paxos->leader.lease_length.last_short_ns = 0;
    for (uint32_t i = 0; i < out->count; i++) {
        struct effect *e = &out->list[i];
        if (e->kind == EFFECT_SEND && e->send.message.kind == MESSAGE_HEARTBEAT)
            e->send.message.heartbeat.lease_ns = 0;
    }
}
