/* consensus/links/voter_links.h: a voter's judgement of its links.
 *
 * At the request of the leader (leader_links.h), a voter compares its links with the leader's, and
 * measures its distance from a majority. It also judges whether bulk data explains the silence of a
 * leader or a candidate. The caller sends the pings and fetches, and reports their replies. Pure.
 */
#ifndef CONSENSUS_LINKS_VOTER_LINKS_H
#define CONSENSUS_LINKS_VOTER_LINKS_H

#include "consensus/links/comparison.h"
#include "consensus/links/distance.h"

struct voter_links {
    struct comparison comparison; /* for a slow leader */
    struct distances distances;   /* for a distant leader */
};

/* Returns the mask of the members to ping now. @measured: those whose distance is asked for. */
static inline uint32_t voter_links_on_heartbeat(struct voter_links *l,
                                                const struct comparison_view *v, uint32_t measured)
{
    return comparison_on_heartbeat(&l->comparison, v) |
           distances_ping(&l->distances, measured, v->now_ns);
}

/* The round-trip time to a majority; 0: unknown. */
static inline uint64_t voter_links_trip_ns(const struct voter_links *l, struct quorum_peers peers,
                                           uint64_t now_ns)
{
    return distances_nearest_ns(&l->distances, peers.mask, peers.needed, DISTANCE_MEDIAN, now_ns);
}

/* The limit is for a leader or a candidate that has given up, but whose data still arrives. */
#define VOTER_PATIENCE_NS (10 * NS_PER_S)

/* The heartbeats of @leader, which was last heard at @heard_ns, can be waiting behind data. */
static inline bool voter_links_excuse_leader(const struct transit *t, uint32_t leader,
                                             uint64_t heard_ns, uint64_t now_ns)
{
    return now_ns < heard_ns + VOTER_PATIENCE_NS && transit_is_delayed(t, leader);
}

/* Phase 1 of @candidate, which began at @since_ns, can be waiting behind data. */
static inline bool voter_links_excuse_candidate(const struct transit *t, uint32_t candidate,
                                                uint64_t since_ns, uint64_t now_ns)
{
    return now_ns < since_ns + VOTER_PATIENCE_NS && transit_is_backed_up(t, candidate, now_ns);
}

#endif
