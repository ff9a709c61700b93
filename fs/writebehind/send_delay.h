/* fs/writebehind/send_delay.h: sending write-behind proposals in batches where no call waits.
 *
 * A write-behind call returns once one majority has accepted its change. The other members need the
 * proposal only for the decision, which waits for the delayed sync anyway (sync_delay.h). Waking
 * them for every change would double the cost of a call. So the leader sends such proposals
 * immediately to one majority, and to the others in batches of the same size. If a member of that
 * majority is slow, the others report first after their batch, and take its place. A proposal that
 * asks for a sync goes to the majority with the quickest disks.
 *
 * This is only an optimization: to the core it is a delay of the network. Pure; owned by the loop.
 *
 * Measured gain (bench/beside on a follower of three hosts): without the delay, creates are 12 %
 * slower, renames 18 %, SQLite 22 %, and synced appends 25 %. */
#ifndef FS_SEND_DELAY_H
#define FS_SEND_DELAY_H

#include "consensus/configuration.h"
#include "consensus/message.h"

/* Which voters report the leader's own changes first. */
struct report_race {
    uint64_t through;  /* the highest slot that a voter has reported */
    uint32_t reported; /* the first voters that reported it */
    uint32_t quickest; /* the last such set that was a majority with the leader */
};

struct send_delay {
    struct report_race held, synced;
};

/* Member @from has sent held(@through, @is_synced) to member @self. */
void send_delay_on_report(struct send_delay *d, const struct configuration *c, uint32_t self,
                          uint32_t from, uint64_t through, bool is_synced);
/* The members that need @p2a, which member @self sends, immediately. */
uint32_t send_delay_needed(const struct send_delay *d, const struct configuration *c, uint32_t self,
                           const struct message *p2a);

#endif
