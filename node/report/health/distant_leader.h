/* node/report/health/distant_leader.h: the advice for a host that is too far from the leader.
 *
 * A message passes through at most one relay. After several links have failed, the leader can keep
 * its quorum although one host cannot reach it. That host cannot start an election either, because
 * the other voters still follow the leader. Their replies to its prevotes name that leader.
 * Loop thread. */
#ifndef NODE_REPORT_HEALTH_DISTANT_LEADER_H
#define NODE_REPORT_HEALTH_DISTANT_LEADER_H

#include "node/host/host.h"
#include "node/report/health/reasons.h"

/* A failed leader also looks distant, until its lease has expired and another voter is elected. */
#define DISTANT_LEADER_NS (5 * NS_PER_S)

struct distant_leader {
    uint64_t node;   /* the leader's node ID; 0: there is no distant leader */
    uint64_t for_ns; /* for how long it has been distant */
};

/* Returns the node ID of the leader for which voters have recently refused prevotes, or 0. */
uint64_t distant_leader_of_others(const struct host *h, uint64_t now_ns);
/* Returns the leader's node ID if it is out of reach and another voter could serve @h, or 0. */
uint64_t distant_leader_find(const struct host *h);
/* Records the result of distant_leader_find(), @elapsed_ns after the previous one. */
void distant_leader_count(struct distant_leader *d, uint64_t node, uint64_t elapsed_ns);
/* Replaces the advice of the reasons that a distant leader causes. The verdict stays the same. */
void distant_leader_advise(const struct distant_leader *d, const struct host *h,
                           struct health *health);

#endif
