/* node/members/forming.h: the hosts of a new cluster agree on each other's node IDs. Loop thread.
 *
 * A node ID is generated with the state directory and is never reused, so that a host with a wiped
 * disk cannot vote under its old identity.
 *
 * 1. `init` runs separately on each host, so at first each host knows only its own ID. The other
 *    IDs arrive in hello messages.
 * 2. A node that knows all IDs announces their hash. Once all other members have announced the same
 *    hash, it pins the IDs durably, and only then votes. Each voter thus knows that no node can
 *    vote with a different set of IDs. All members must have connected once.
 * 3. The pinned members are the initial replicated membership, before slot 1. From then on, a
 *    member that connects with a different ID is refused, because its directory was wiped.
 * 4. A node with pinned IDs sends them in its hello. A member that missed the end of step 2 adopts
 *    them and discards the IDs that it had collected. So if a host was wiped after some members had
 *    pinned its old ID, its new ID is not a member, and connections to it are closed.
 *
 * Step 2 also waits until all have stored each other's own keys, because the founders' key then
 * ends.
 *
 * The hash also covers the feature level at which the cluster is to begin, which is that of the
 * program that ran `init`. Founders of different versions therefore form no cluster. */
#ifndef NODE_MEMBERS_FORMING_H
#define NODE_MEMBERS_FORMING_H

#include "node/host/host.h"

/* Writes the pinned members into a store that has no membership. Returns 0 or -errno. */
int forming_begin_membership(struct host *h);
/* Returns the founders that have announced the same node IDs, but another feature level. */
uint32_t forming_other_versions(const struct host *h);
/* Forms the cluster if all members have announced the same hash. */
void forming_on_status(struct host *h);
/* Checks @hello while the cluster is not formed. Returns the reason to refuse it, or NULL. */
const char *forming_check_hello(struct host *h, uint32_t seat, const struct peer_hello *hello);
/* Returns true if the sender of @hello, whose cluster ID differs from this host's, is a founder
 * with the same member list: the ID changes when the cluster is formed. @host: a struct host. */
bool forming_is_same_cluster(void *host, const struct peer_hello *hello);

#endif
