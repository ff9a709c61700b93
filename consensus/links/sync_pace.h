/* consensus/links/sync_pace.h: measures the sync latency of this node's log. Pure. */
#ifndef CONSENSUS_LINKS_SYNC_PACE_H
#define CONSENSUS_LINKS_SYNC_PACE_H

#include "base/limits.h"

/* The limit on a single interval between steps. A longer interval means that the process paused. */
#define SYNC_STEP_NS_MAX (100 * NS_PER_MS)

struct sync_pace {
    uint64_t number;    /* the PERSIST that is being timed; 0: none */
    uint64_t waited_ns; /* elapsed time of that PERSIST */
    uint64_t stepped_ns;
    uint64_t took_ns; /* latency of the last timed PERSIST */
};

/* Call after each step. @persists records were passed to the log so far, and @durable are
 * synced. */
static inline void sync_pace_note(struct sync_pace *s, uint64_t persists, uint64_t durable,
                                  uint64_t now_ns)
{
    uint64_t ns = now_ns - s->stepped_ns;
    s->stepped_ns = now_ns;
    if (s->number != 0)
        s->waited_ns += ns < SYNC_STEP_NS_MAX ? ns : SYNC_STEP_NS_MAX;
    if (s->number != 0 && s->number <= durable) {
        s->took_ns = s->waited_ns;
        s->number = 0;
    }
    if (s->number == 0 && persists > durable) {
        s->number = persists;
        s->waited_ns = 0;
    }
}

/* An estimated lower bound on the latency of the next record. */
static inline uint64_t sync_pace_ns(const struct sync_pace *s)
{
    return s->number != 0 && s->waited_ns > s->took_ns ? s->waited_ns : s->took_ns;
}

#endif
