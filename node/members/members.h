/* node/members/members.h: the loop's copy of the replicated membership. The core, the transport and
 * all arrays indexed by member follow this copy. Until the cluster is formed, or a joining host has
 * its first snapshot, it contains the members listed in `config`. Loop thread. */
#ifndef NODE_MEMBERS_MEMBERS_H
#define NODE_MEMBERS_MEMBERS_H

#include "node/host/host.h"

/* Loads the membership from the store, or from `config` if the store has none. Returns 0, or -EPERM
 * with @error if this host was removed from the cluster. */
int members_open(struct host *h, char *error, size_t error_size);
/* Runs members_open() in a running daemon, and starts the core. Member indexes are unchanged but
 * now have the agreed node IDs; connections from other nodes are closed. Returns 0 or -errno. */
int members_begin(struct host *h);
/* Converts @membership to the form that the transport needs. */
void members_for_transport(const struct host *h, const struct membership *membership,
                           struct transport_member members[MEMBERS_MAX]);
/* Tries member @seat at @address immediately, before the change is committed, because the old
 * addresses may not allow a majority. An empty @address reverts to the committed address. */
void members_try_address(struct host *h, uint32_t seat, const char *address);
/* Uses only the committed address of the member @node from now on. */
void members_use_committed_address(struct host *h, uint64_t node);
/* Updates this copy, the transport and the core from the membership in the store. Call before the
 * EVENT_APPLIED of the slot that changed it. */
void members_follow(struct host *h);
/* Makes @next the membership of the loop, the transport and the core. */
void members_change_to(struct host *h, const struct membership *next);
/* Updates this copy and the transport from an installed snapshot. The core must receive the
 * returned configuration through EVENT_INSTALLED in the same iteration of the loop. */
struct configuration members_installed(struct host *h);
/* Stops the daemon because the log or another member reports that this host was removed. */
void members_leave(struct host *h);
/* Retries listening on this host's address after a failure. Twice a second; @host: a struct
 * host. */
void members_tick(void *host);

#endif
