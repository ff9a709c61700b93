/* node/members/arbiter.h: what an arbiter's daemon does in place of a store's work
 * (consensus/arbiter/README.md). node/dispatch.c lists the services that it runs. Loop thread.
 *
 * An arbiter does not read commands, so the data members send it their membership record. */
#ifndef NODE_MEMBERS_ARBITER_H
#define NODE_MEMBERS_ARBITER_H

#include "node/host/host.h"

/* Opens a store without files, at the last slot that @log shows as decided. @known is the content
 * of the file `members`. Returns 0 or -errno. */
int arbiter_open_placeholder(struct host *h, const struct wal_recovered *log,
                             const struct membership *known);

/* In the following functions, @host is a struct host. */

/* Passes a tick to an arbiter's core, together with the state of its log. */
void arbiter_tick_core(void *host);
void arbiter_on_members(void *host, uint32_t seat, const struct peer_message *m);
/* On a data member: sends the membership record to the arbiters. */
void arbiter_send_members(void *host);

#endif
