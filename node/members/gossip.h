/* node/members/gossip.h: keeps host->positions, the last known position of each member in the log.
 * Loop thread.
 *
 * After a disaster, the hosts with the newest data cannot be asked, and a survivor may have been
 * down while they worked. Each member therefore sends its whole table with its progress, and
 * stores it (node/members/copies.h does both). */
#ifndef NODE_MEMBERS_GOSSIP_H
#define NODE_MEMBERS_GOSSIP_H

#include "node/host/host.h"

/* When the table must be written. */
enum gossip_write { GOSSIP_NEVER, GOSSIP_SOON, GOSSIP_NOW };

/* Reads the table. Returns what the previous daemon knew of the arbiter, for the core. */
struct standby_state gossip_load(struct host *h);
bool gossip_is_stored(const struct host *h);
/* Copies the table to @out, with the present members and this host's present position. */
void gossip_view(const struct host *h, struct positions *out);
/* Replaces the table with that view. */
enum gossip_write gossip_refresh(struct host *h);
void gossip_fill(const struct host *h, struct peer_progress *out);
enum gossip_write gossip_on_progress(struct host *h, uint32_t seat, const struct peer_progress *in);

#endif
