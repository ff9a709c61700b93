/* consensus/links/leader_links.h: a leader's judgement of its own links.
 *
 * A leader hands over if its links are slow (reply_delay.h, comparison.h), or if a voter is much
 * closer to a majority (distance.h). Bulk data lengthens the same times, and would load any
 * successor as much, so times that it can explain start no comparison. Pure. */
#ifndef CONSENSUS_LINKS_LEADER_LINKS_H
#define CONSENSUS_LINKS_LEADER_LINKS_H

#include "consensus/links/distance.h"
#include "consensus/links/reply_delay.h"
#include "consensus/links/transit.h"

struct leader_links {
    struct reply_delay delay;     /* omits waits while supplying; starts comparisons */
    struct reply_delay any_delay; /* includes waits while supplying; confirms the voters' results */
    struct distances distances;
    uint32_t faster;    /* mask of the members whose last heartbeat_ack reported faster links */
    uint32_t nearer;    /* mask of the voters that are much closer to a majority than this leader */
    uint64_t busy_ns;   /* when it last proposed much */
    uint64_t loaded_ns; /* when a queue could last delay replies */
};

/* Call it at the start of a ballot. The times of the load remain, because the queues do. */
void leader_links_reset(struct leader_links *l);
/* The member indexes in @changed were freed or reassigned. */
void leader_links_forget(struct leader_links *l, uint32_t changed);

static inline bool leader_links_is_sample_due(const struct leader_links *l, uint64_t now_ns)
{
    return now_ns >= l->delay.next_ns;
}
/* @waited_ns and @bytes are as for reply_delay_sample(). @transit may be NULL. */
void leader_links_sample(struct leader_links *l, uint64_t waited_ns, uint64_t bytes,
                         const struct transit *transit, uint64_t now_ns);
/* Call it before each heartbeat. @transit may be NULL. */
void leader_links_note_load(struct leader_links *l, uint32_t voters, const struct transit *transit,
                            uint64_t now_ns);
/* The reply of @member to a heartbeat has the result of its comparison. */
void leader_links_on_comparison(struct leader_links *l, uint32_t member, bool has_faster_links);
/* @member has replied to the heartbeat of @sent_ns, and is @trip_ns away from a majority. */
void leader_links_on_trip(struct leader_links *l, uint32_t member, uint64_t sent_ns,
                          uint64_t trip_ns, struct quorum_peers peers, uint64_t now_ns);

/* The leader is idle and far from a majority, so the voters are to measure their own distances. */
bool leader_links_ask_trips(const struct leader_links *l, struct quorum_peers peers,
                            uint64_t now_ns);
/* A round trip to @member takes much longer than one to a majority. */
bool leader_links_is_distant(const struct leader_links *l, uint32_t member,
                             struct quorum_peers peers, uint64_t now_ns);
/* The mask of the members that have faster links; 0 unless the leader is still delayed. */
uint32_t leader_links_faster(const struct leader_links *l);

#endif
