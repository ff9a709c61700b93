/* node/members/handover.h: `paxfs leader transfer` makes another voter the leader. A voter that
 * lags or has not responded recently cannot take over, so the command waits for it. A follower
 * forwards the request to the leader. The reply is sent once this host follows another leader. Loop
 * thread. */
#ifndef NODE_MEMBERS_HANDOVER_H
#define NODE_MEMBERS_HANDOVER_H

#include "node/host/host.h"

struct handover {
    struct host *host;
    struct admin_request *request; /* NULL: no local command is waiting */
    uint64_t leader; /* node ID of the outgoing leader; 0: no transfer is in progress */
    uint64_t deadline_ns;
};

void handover_on_request(void *handover, struct admin_request *r, const msgpack_object *params);
/* Handles a request forwarded by another host. */
void handover_on_message(void *handover, uint32_t seat, const struct peer_message *m);
/* Tries again, or gives up. Every tick; @handover: a struct handover. */
void handover_tick(void *handover);

#endif
