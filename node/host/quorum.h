/* node/host/quorum.h: whether there is a quorum, and which voters it can do without. Loop thread.
 *
 * A missing quorum is reported only because of known faults, and redundancy only because of proofs
 * (rpc/proof/README.md). The consensus core uses neither result. */
#ifndef NODE_HOST_QUORUM_H
#define NODE_HOST_QUORUM_H

#include "node/host/host.h"

/* Returns the members that are known to be unable to sync their log now. */
uint32_t quorum_stuck(const struct host *h);
/* Returns true if this host reaches a voter that reaches a majority which is not stuck. */
bool quorum_is_reachable(const struct host *h);

/* Returns the number of arbitrary voters after whose loss the rest has a proved quorum. */
uint32_t quorum_may_fail(const struct host *h);
/* Returns true if the other voters have a proved quorum without this host. */
bool quorum_can_spare_self(const struct host *h);
/* The same, counting only voters that have caught up, and that respond and apply within UP_NS. */
bool quorum_can_stop_self(const struct host *h);
/* Returns true if those of @voters that have caught up would be a proved quorum of @voters. */
bool quorum_would_form(const struct host *h, uint32_t voters);
/* Returns true if this host has no proved path to the member @leader, but has one to a voter that
 * could lead a proved quorum. */
bool quorum_needs_other_leader(const struct host *h, uint32_t leader);
/* Returns true while a link between connected voters is neither proved nor reported as failing. */
bool quorum_is_proving(const struct host *h);

#endif
