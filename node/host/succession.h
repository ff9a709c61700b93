/* node/host/succession.h: when a leader that is about to exit should hand over.
 *
 * A restarted voter takes part in no election for the length of a lease. A handover that needs such
 * a voter would leave the cluster without a leader until then. Loop thread. */
#ifndef NODE_HOST_SUCCESSION_H
#define NODE_HOST_SUCCESSION_H

#include "node/host/host.h"

/* Returns true if this host should keep leading for now. It has wanted to exit since @since_ns,
 * and waits for at most the length of a lease. */
bool succession_must_wait(const struct host *h, uint64_t since_ns);

#endif
