/* node/restart.h: `paxfs restart`, and the restart of the service. This daemon exits, and the next
 * daemon takes over its mount and session (node/takeover.h). Programs see only slower calls. The
 * phases are:
 *
 *   deferred   a leader keeps serving until a successor can be elected (host/succession.h)
 *   pausing    finish the requests in progress, leave new ones to the next daemon, yield the claims
 *   awaiting   only for the paxfs command of 0.3.0 and older: wait for the manager's signal
 *   departing  give up the read lease and the leadership, for the rest of this process
 *
 * The process then exits without unmounting. A stop or the death of the holder cancels the restart
 * in any phase. Loop thread. */
#ifndef NODE_RESTART_H
#define NODE_RESTART_H

#include "node/host/host.h"

struct restart {
    struct host *host;
    struct admin_request *request; /* NULL: no request is pending */
    uint64_t since_ns;             /* 0: no restart is in progress */
    uint64_t departed_ns;          /* when the last phase began; 0: not yet */
    bool is_deferred;              /* it is in the first phase */
    bool awaits_signal;            /* false: the holder starts the next daemon without a signal */
    bool can_wait;                 /* it is retried until it would keep the mount */
};

/* Starts a restart as part of a restart of the service. It cannot be refused. */
void restart_on_signal(struct restart *s);
/* Starts a restart under a new holder. Before Linux 6.9, it waits until no call is in progress. */
void restart_on_adoption(struct restart *s);
void restart_on_request(void *restart, struct admin_request *r, const msgpack_object *params);
/* Every tick; @restart: a struct restart. */
void restart_tick(void *restart);

#endif
