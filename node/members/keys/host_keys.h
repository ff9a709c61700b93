/* node/members/keys/host_keys.h: this host's own key, and the keys that it trusts
 * (docs/internals/keys.md). Loop thread.
 *
 * Changes to h->config.keys take effect at once, and node/members/keys.c then stores them. Other
 * members rely on a report only if it says that they are stored. */
#ifndef NODE_MEMBERS_KEYS_HOST_KEYS_H
#define NODE_MEMBERS_KEYS_HOST_KEYS_H

#include "node/host/host.h"

/* Brings the keys up to date before the transport opens, and stores a first own key. Returns 0 or
 * -errno. */
[[nodiscard]] int host_keys_open(struct host *h);
/* Brings the keys up to date with the membership and the promised feature level. */
void host_keys_follow(struct host *h);
/* Puts a change of h->config.keys into effect, and reports it. */
void host_keys_note_change(struct host *h);
void host_keys_send(struct host *h);
void host_keys_on_report(struct host *h, uint32_t seat, const struct peer_host_keys *report);

/* Returns the last report of the member @seat, which may be this host. Its `number` is 0 if the
 * member is not connected, or has no key. */
[[nodiscard]] struct peer_host_keys host_keys_report(const struct host *h, uint32_t seat);
/* Returns the members that have not stored exactly one own key, and that of every other member. */
[[nodiscard]] uint32_t host_keys_unsettled(const struct host *h);
/* Returns true if a member that is up reports that it still trusts @node. */
[[nodiscard]] bool host_keys_is_trusted_by_others(const struct host *h, uint64_t node);

#endif
