/* consensus/links/comparison.h: a voter compares its links to the other voters with its link to a
 * slow leader (reply_delay.h).
 *
 * The leader alone cannot distinguish its own slow links from a slow network or slow disks. Idle
 * links always look fast, so round-trip times are not enough either. For COMPARISON_NS, the voter
 * therefore pings each other voter, and repeatedly fetches decided slots from it. A peer is faster
 * if it supplies bytes at several times the rate of the leader, and if a round trip to it plus a
 * local sync takes a fraction of the leader's delay.
 *
 * The result only asks the leader to hand over, so it cannot affect safety. Pure. */
#ifndef CONSENSUS_LINKS_COMPARISON_H
#define CONSENSUS_LINKS_COMPARISON_H

#include "consensus/links/transit.h"

#define COMPARISON_NS (3 * NS_PER_S)

struct compared_peer {
    uint64_t pinged_ns;       /* when the unanswered ping was sent; 0: none */
    uint64_t trips, trips_ns; /* number and total time of the answered pings */
    uint64_t first, last;     /* the slots that the peer can supply */
    uint64_t page;            /* slots in the last fetch */
    uint64_t bytes;           /* supplied so far */
    uint64_t fetched_ns;      /* when the unanswered fetch was sent */
    uint64_t fetches_ns;      /* total time of the answered fetches */
    bool is_fetching;
};

struct comparison {
    uint64_t end_ns;     /* of the running comparison; 0: none is running */
    uint64_t resume_ns;  /* the earliest start of the next comparison */
    uint64_t pause_ns;   /* the last pause between two comparisons */
    uint64_t delayed_ns; /* when a heartbeat last reported a delay */
    uint32_t faster;     /* mask of the faster peers; cleared 5 s after the last delay */

    uint32_t peers;               /* mask of the compared members */
    uint32_t receivers;           /* members to which the leader sends all file data */
    uint64_t heartbeats;          /* received during this comparison */
    uint64_t delays_ns, syncs_ns; /* sums over those heartbeats */
    uint64_t leader_bytes;
    bool has_large_command;               /* a heartbeat has overtaken a part of one */
    struct compared_peer at[MEMBERS_MAX]; /* by member index */
};

struct comparison_view {
    uint64_t delay_ns; /* from the heartbeat; 0: the leader is not slow */
    uint64_t sync_ns;  /* latency of the local log */
    uint32_t peers; /* mask of the voters other than this node and the leader, if it could lead */
    uint32_t receivers;
    uint32_t leader;
    const struct transit *transit; /* may be NULL */
    uint64_t now_ns;
};

/* Forgets all results. Call it when the leader changes. */
void comparison_reset(struct comparison *c);
/* Starts, continues or ends a comparison. Returns the mask of the peers to ping now. */
uint32_t comparison_on_heartbeat(struct comparison *c, const struct comparison_view *v);
/* Records the reply to a ping. Both nodes know that the slots up to @decided are decided. */
void comparison_on_pong(struct comparison *c, uint32_t peer, uint64_t decided, uint64_t now_ns);
/* Records the reply to a fetch. The log of @peer has no slot below @slot_first. */
void comparison_on_page(struct comparison *c, uint32_t peer, uint64_t bytes, uint64_t slot_first,
                        uint64_t now_ns);
static inline void comparison_on_leader_bytes(struct comparison *c, uint64_t bytes)
{
    c->leader_bytes += bytes;
}
static inline bool comparison_is_fetching(const struct comparison *c, uint32_t peer)
{
    return c->end_ns != 0 && c->at[peer].is_fetching;
}
/* True if the caller must now fetch the slots @first to @last from @peer. */
bool comparison_next_fetch(struct comparison *c, uint32_t peer, uint64_t now_ns, uint64_t *first,
                           uint64_t *last);

#endif
