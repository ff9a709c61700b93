/* rpc/proof/tolerance.h: which members can form a quorum over a given set of links. Pure. */
#ifndef RPC_PROOF_TOLERANCE_H
#define RPC_PROOF_TOLERANCE_H

#include <stdint.h>

#include "base/limits.h"

/* Each set of members is a bit mask of member indexes. */
struct topology {
    uint32_t voters, voters_before; /* a quorum is a majority of both */
    uint32_t able;                  /* the members that can sync a vote */
    uint32_t candidates;            /* the members that have the files, so they can lead */
    uint32_t relays;                /* the members that can forward messages */
    uint32_t links[MEMBERS_MAX];
};

/* Returns the members that could reach a leader with a quorum after the loss of @lost, directly or
 * through one relay. 0: there would be no quorum. */
uint32_t tolerance_served(const struct topology *t, uint32_t lost);
/* Returns how many arbitrary voters may fail with a quorum remaining; 0 also without a quorum. */
uint32_t tolerance_may_fail(const struct topology *t);
/* Returns true if no single relay connects @member to @leader, but a different leader with a quorum
 * could serve it. */
bool tolerance_needs_other_leader(const struct topology *t, uint32_t member, uint32_t leader);

#endif
