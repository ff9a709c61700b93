/* consensus/links/laggards.h: detects members that are more than a window behind the leader: WINDOW
 * slots, or WINDOW_BYTES.
 *
 * Such a member must fetch earlier decisions first. New proposals would only compete with those for
 * its link, so the leader sends it none. Pure. */
#ifndef CONSENSUS_LINKS_LAGGARDS_H
#define CONSENSUS_LINKS_LAGGARDS_H

#include "base/limits.h"

#define BEAT_KEPT_NS (50 * NS_PER_MS) /* sampling interval; reads can cause many heartbeats */
enum { BEATS_KEPT_MAX = 64 };         /* a reply may be seconds late */

struct log_position {
    uint64_t slot;
    uint64_t bytes; /* of the leader's proposals up to that slot; 0: unknown */
};

static inline bool laggards_is_near(struct log_position member, struct log_position leader)
{
    return member.slot + WINDOW >= leader.slot &&
           (member.bytes == 0 || member.bytes + WINDOW_BYTES >= leader.bytes);
}

struct laggards {
    struct {
        uint64_t sent_ns; /* of a heartbeat */
        struct log_position decided;
    } beats[BEATS_KEPT_MAX];
    uint32_t next;
    uint32_t mask; /* members that were over a window behind the heartbeat they acknowledged */
};

static inline void laggards_on_heartbeat(struct laggards *l, uint64_t sent_ns,
                                         struct log_position decided)
{
    uint32_t last = (l->next + BEATS_KEPT_MAX - 1) % BEATS_KEPT_MAX;
    if (sent_ns < l->beats[last].sent_ns + BEAT_KEPT_NS)
        return;
    l->beats[l->next].sent_ns = sent_ns;
    l->beats[l->next].decided = decided;
    l->next = (l->next + 1) % BEATS_KEPT_MAX;
}

/* @member acknowledged the heartbeat sent at @sent_ns and has the decisions up to @decided. The
 * leader now has the decisions up to @now_decided. */
static inline void laggards_on_ack(struct laggards *l, uint32_t member, uint64_t sent_ns,
                                   struct log_position decided, struct log_position now_decided)
{
    uint32_t bit = UINT32_C(1) << member;
    bool is_near = laggards_is_near(decided, now_decided), is_known = is_near;
    for (uint32_t i = 0; i < BEATS_KEPT_MAX && !is_known; i++) {
        is_known = l->beats[i].sent_ns == sent_ns;
        is_near = is_known && laggards_is_near(decided, l->beats[i].decided);
    }
    if (is_near)
        l->mask &= ~bit;
    else if (is_known)
        l->mask |= bit;
}

#endif
