/* node/engine/piggyback.h: messages that can travel with the next one to the same member.
 *
 * A small message costs mostly its system calls and the wake-up of its receiver. With delegated
 * decisions (consensus/delegation.h), two messages are rarely worth that:
 *
 *   - A decider's `lease_ack` to the leader, if its disk is so fast that `p2b` follows shortly.
 *   - The leader's `decided` to a decider that has been sent all it needs to decide by itself.
 *
 * The driver sends them at a tick if no other message has followed. To the core this is a delay of
 * the network. Pure; owned by the loop.
 *
 * Measured gain (bench/beside, round trip of 0.2 ms): 8 % more hand-overs of a lock, for 10 % less
 * processor time each. */
#ifndef NODE_PIGGYBACK_H
#define NODE_PIGGYBACK_H

#include "consensus/configuration.h"
#include "consensus/message.h"

#define PIGGYBACK_SYNC_NS (2 * NS_PER_MS) /* the longest sync for which a `lease_ack` waits */

struct piggyback {
    /* The last p2a that this node received. A leader receives its own. */
    uint64_t slot, received_ns;
    uint32_t leader;   /* mask */
    uint32_t deciders; /* mask; 0 if the leader has a command among the proposals */
    uint32_t voted;    /* mask of the members whose p2b for `slot` has been sent or received */

    bool has_fast_disk;
};

/* Call with every message that this node receives. */
void piggyback_on_receive(struct piggyback *p, uint32_t from, const struct message *m,
                          uint64_t now_ns);
/* Call with every message that member @self sends to others. Returns the mask of the members for
 * which it may wait. */
uint32_t piggyback_on_send(struct piggyback *p, const struct configuration *c, uint32_t self,
                           const struct message *m, uint64_t now_ns);

#endif
