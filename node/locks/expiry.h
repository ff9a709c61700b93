/* node/locks/expiry.h: expires the sessions of unresponsive hosts, so that their locks and open
 * files are not held indefinitely. Loop thread.
 *
 * The leader measures how long each host has been silent. It counts from its election or from the
 * end of its last pause at the earliest, because it received no messages before that. The expiry
 * command carries the host's highest applied sequence number, so a host that has been active since
 * then keeps its session. A host that returns opens a new session. */
#ifndef NODE_LOCKS_EXPIRY_H
#define NODE_LOCKS_EXPIRY_H

#include "node/host/host.h"

#define EXPIRY_STALL_NS (60 * NS_PER_S) /* so that freezing a disk for a snapshot costs no lock */

struct expiry {
    struct host *host;
    uint64_t leads_since_ns; /* since when this host has led without a pause; 0: not the leader */
    uint64_t own_stall_ns;   /* when the store of this host last stalled, perhaps on a shared disk */
    uint64_t looked_ns;
    bool is_pending; /* the command that expires `asked` is in flight */
    struct store_session asked;
    uint32_t count;
    struct store_session ended[SESSIONS_MAX]; /* already expired by this host */
};

/* Twice a second; @expiry: a struct expiry. */
void expiry_tick(void *expiry);

#endif
