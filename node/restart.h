/* node/restart.h: `paxfs restart`, and the restart of the service. This daemon exits, and the next
 * daemon takes over its mount and session (node/takeover.h). Programs see only slower calls.
 *
 * After the last phase, the process exits without unmounting. A stop or the death of the holder
 * cancels the restart in any phase. Loop thread. */
#ifndef NODE_RESTART_H
#define NODE_RESTART_H

#include "node/host/host.h"

enum restart_phase {
    RESTART_NONE,
    /* A leader keeps serving until a successor can be elected (host/succession.h). */
    RESTART_DEFERRED,
    /* Finish the requests in progress, leave new ones to the next daemon, and yield the claims. */
    RESTART_PAUSING,
    /* Give up the read lease and the leadership, for the rest of this process. */
    RESTART_DEPARTING,
};

struct restart {
    struct host *host;
    struct admin_request *request; /* NULL: no request is pending */
    enum restart_phase phase;
    uint64_t since_ns; /* when the phase began */
    bool can_refuse;   /* if it would end the mount; a request always can be refused */
};

/* Starts a restart as part of a restart of the service. It cannot be refused. */
void restart_on_signal(struct restart *s);
/* Starts a restart under a new holder. Before Linux 6.9, it is refused while calls wait. */
void restart_on_adoption(struct restart *s);
void restart_on_request(void *restart, struct admin_request *r, const msgpack_object *params);
/* Every tick; @restart: a struct restart. */
void restart_tick(void *restart);

#endif
