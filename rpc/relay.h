/* rpc/relay.h: through whom to reach a member that the own connection does not reach. Pure.
 *
 * Members tell each other every ALIVE_NS whom they hear. A member that is silent here, or does not
 * hear us, is sent to through another one that hears it; one that nobody hears is dead, and costs
 * nothing. The lengths make sure of that order: by the time a member counts as silent here, the
 * others have told that they no longer hear it, if so it is. Congestion can extend the time for
 * which a member is heard (connection_heard_ns()). */
#ifndef RPC_RELAY_H
#define RPC_RELAY_H

#include <stdbool.h>
#include <stdint.h>

#include "base/limits.h"

#define HEARS_NS       (2 * ALIVE_NS)        /* heard within that: told to others as heard */
#define RELAY_AFTER_NS (HEARS_NS + ALIVE_NS) /* silent for that: not reached directly */

/* The own connection to a member. */
struct relay_link {
    bool is_up;
    uint64_t heard_ns; /* when bytes came from it last, over any connection; 0: never */
    uint32_t hears;    /* mask: whom it hears, as it said last */
    bool is_light;     /* it should receive no file data, so it relays only if no other can */
    uint32_t proved;   /* mask: its links that are known to carry large messages */
    bool is_failing;   /* the own connection's proof is overdue */
};

/* The mask of the members that are heard. */
uint32_t relay_hears(const struct relay_link *links, uint32_t count, uint64_t now_ns);

/* Member @witness is heard, and has said that it hears @target. */
bool relay_is_witness(const struct relay_link *witness, uint32_t target, uint64_t now_ns);

/* The index of the member that should pass on messages to @target; -1: the own connection does, or
 * nobody can. @current is kept while it can, but light members rank last, and otherwise a
 * member with proved links to both ends ranks first; -1: none yet. Such a member also relays
 * beside an own connection that is failing. */
int relay_choose(const struct relay_link *links, uint32_t count, uint32_t self, uint32_t target,
                 int current, uint64_t now_ns);

#endif
