/* Versions that differ in the length of the leader lease (consensus/links/lease_length.h). These
 * choices use no numbers of the cluster's generator. */
#include "consensus/paxos_node.h"
#include "tests/support/simulator/cluster_internal.h"

enum { UPGRADE_TICKS = 100, LENGTH_TICKS = 16 }; /* mean times between two changes on a node */

void cluster_set_version(struct cluster *c, uint32_t node, enum sim_version version)
{
    c->nodes[node].version = version;
}

bool version_on_tick(const struct cluster *c, struct sim_node *n)
{
    struct prng prng = {c->options.seed ^ c->steps};
    if (c->options.upgrades && n->version != VERSION_CURRENT &&
        prng_below(&prng, UPGRADE_TICKS) == 0)
        n->version = n->version == VERSION_OLD ? VERSION_BELOW_LEVEL : VERSION_CURRENT;
    /* Otherwise, the first fault would make all later leases of the history long. */
    if (c->options.varies_leases && prng_below(&prng, LENGTH_TICKS) == 0)
        n->paxos->leader.lease_length.long_until_ns = prng_below(&prng, 4) == 0 ? UINT64_MAX : 0;
    return n->version == VERSION_CURRENT;
}

struct message version_decode(const struct sim_node *from, const struct sim_node *to,
                              const struct message *m)
{
    struct message decoded = *m;
    bool has_length = from->version == VERSION_CURRENT && to->version != VERSION_OLD;
    if (m->kind == MESSAGE_HEARTBEAT && !has_length)
        decoded.heartbeat.lease_ns = 0;
    return decoded;
}
