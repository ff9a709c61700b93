/* node/members/recovery.h: keeps the hosts that `paxfs recover` left behind from forming a second
 * cluster. Loop thread.
 *
 * The recovered host accepts their keys only to refuse their `hello`, with the new cluster's ID and
 * the time of the recovery. A refused host stops as outdated (node/members/copies.h), unless its
 * cluster has worked since then. Such a cluster has changes of its own, and the recovery may have
 * been a mistake, so both sides only report the other. */
#ifndef NODE_MEMBERS_RECOVERY_H
#define NODE_MEMBERS_RECOVERY_H

#include "node/host/host.h"
#include "node/host/roster.h"

/* Prepares both sides, before the transport opens with @config and before the core runs. */
void recovery_begin(struct host *h, struct transport_config *config);
/* Member @seat has refused this host for @reason. Does nothing if it is another reason. */
void recovery_on_refused(struct host *h, uint32_t seat, const char *reason);
/* Lists the hosts of the previous cluster that keep running although this one refuses them. Returns
 * false if there are none. */
bool recovery_list_old_hosts(const struct host *h, char names[ROSTER_NAMES_SIZE]);

#endif
