/* consensus/wall.h: the time that a leader gives to what it proposes, and that files get.
 *
 * The median of the voters' clocks tells it, so that no single clock does, in 2100 or an hour late.
 * The leader's own clock is finer than what it hears of the others, and is taken as long as it is
 * within WALL_NEAR_NS of the median. Of two clocks that differ, the one goes on that the slots have
 * followed.
 *
 * Where the slots are ahead, since clocks were set back, the time goes on at half speed until the
 * clocks have caught up, or until it goes back to them once (struct configuration, `clock_from`).
 * If it stood still instead, files changed one after the other would have times that programs take
 * for the same. Pure. */
#ifndef CONSENSUS_WALL_H
#define CONSENSUS_WALL_H

#include <stdbool.h>

#include "base/limits.h"

#define WALL_NEAR_NS NS_PER_S

struct wall {
    uint32_t known;              /* mask */
    int64_t offset[MEMBERS_MAX]; /* of the member's wall clock against this node's event clock */
    uint64_t given_ns;           /* event clock when a time was last given; 0: not yet */
};

void wall_init(struct wall *w);
/* @wall_ns has been on its way since the member read it: it is late by that, never early. */
void wall_heard(struct wall *w, uint32_t member, uint64_t wall_ns, uint64_t now_ns);
void wall_forget(struct wall *w, uint32_t member);
/* Enough clocks of @voters are known for the median to mean something. */
bool wall_is_known(const struct wall *w, uint32_t voters);
/* The time of the next proposal, later than @last_ns, that of the one before. @wall_ns: the own
 * clock. */
uint64_t wall_give(struct wall *w, uint32_t voters, uint64_t wall_ns, uint64_t now_ns,
                   uint64_t last_ns);
/* The median of the clocks of @voters, as wall_give() follows it; 0: too few are known. */
uint64_t wall_median_ns(const struct wall *w, uint32_t voters, uint64_t now_ns, uint64_t last_ns);
/* How far @time_ns is ahead of what the clocks of a majority of @voters say; 0: it is not, or too
 * few are known. */
uint64_t wall_lag_ns(const struct wall *w, uint32_t voters, uint64_t now_ns, uint64_t time_ns);
/* How far the clock of @member, which is known, is ahead of the median of all that are; below 0:
 * behind. Of two in the middle the one counts that is nearer to the own clock, @wall_ns. */
int64_t wall_ahead_ns(const struct wall *w, uint32_t member, uint64_t wall_ns, uint64_t now_ns);

#endif
