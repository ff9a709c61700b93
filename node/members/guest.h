/* node/members/guest.h: updates a host whose member list is so outdated that it knows none of the
 * current members.
 *
 * This happens if the host was down while all other members rejoined under new node IDs, or if it
 * lost its store and knows only the founding members. The transport admits only a host whose key
 * this one trusts. The current members know
 * this host, connect to it, and have a newer membership. When no leader has been known for some
 * seconds, the first such node becomes the single guest. It gets a member index in the transport,
 * the index of its name if possible. The core ignores its messages, because it is not in the
 * configuration. The guest sends a snapshot, in which it is a member. Loop thread. */
#ifndef NODE_MEMBERS_GUEST_H
#define NODE_MEMBERS_GUEST_H

#include "node/host/host.h"

/* Makes the unknown sender of @hello the guest, if a guest is needed. Returns the reason to refuse
 * it until it has a member index, or NULL if it is not the guest. */
const char *guest_meet(struct host *h, const struct peer_hello *hello);
/* Returns true if a snapshot from the guest is needed, although the core has not requested it. */
bool guest_snapshot_is_needed(const struct host *h);
/* Twice a second; @host: a struct host. */
void guest_tick(void *host);

#endif
