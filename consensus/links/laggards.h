/* consensus/links/laggards.h: detects members that are more than WINDOW slots behind the leader.
 *
 * Such a member must fetch earlier decisions first. New proposals would only compete with those for
 * its link, so the leader sends it none. Pure. */
#ifndef CONSENSUS_LINKS_LAGGARDS_H
#define CONSENSUS_LINKS_LAGGARDS_H

#include <stdbool.h>

#include "base/limits.h"

#define BEAT_KEPT_NS (50 * NS_PER_MS) /* sampling interval; reads can cause many heartbeats */
enum { BEATS_KEPT_MAX = 64 };         /* a reply may be seconds late */

struct laggards {
    struct {
        uint64_t sent_ns, decided; /* of a heartbeat: its time, and the last decided slot */
    } beats[BEATS_KEPT_MAX];
    uint32_t next;
    uint32_t mask; /* members that were over WINDOW slots behind the heartbeat they acknowledged */
};

static inline void laggards_on_heartbeat(struct laggards *l, uint64_t sent_ns, uint64_t decided)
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
                                   uint64_t decided, uint64_t now_decided)
{
    uint32_t bit = UINT32_C(1) << member;
    bool is_near = decided + WINDOW >= now_decided, is_known = is_near;
    for (uint32_t i = 0; i < BEATS_KEPT_MAX && !is_known; i++) {
        is_known = l->beats[i].sent_ns == sent_ns;
        is_near = is_known && l->beats[i].decided <= decided + WINDOW;
    }
    if (is_near)
        l->mask &= ~bit;
    else if (is_known)
        l->mask |= bit;
}

#endif
