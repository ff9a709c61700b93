/* consensus/links/lease_length.h: the length of the lease that a leader asks for.
 *
 * After a crash of the leader, the other hosts wait until its lease ends, so it should be short.
 * But a stall that outlasts the lease causes an election, and read leases end no later than the
 * leader's. Long stalls are usually preceded by shorter ones, so the leader asks for the long lease
 * for some time after each delay. Safety does not depend on that choice.
 *
 * The leader counts the length that it asked for. A reply does not state it. Pure. */
#ifndef CONSENSUS_LINKS_LEASE_LENGTH_H
#define CONSENSUS_LINKS_LEASE_LENGTH_H

#include <stdint.h>

#include "base/limits.h"

#define LEASE_NS       (1000 * NS_PER_MS) /* the longest, and the silence after a restart */
#define LEASE_SHORT_NS (550 * NS_PER_MS)

/* After a delay of at least LEASE_DELAY_NS, leases are long for LEASE_CAUTION_FACTOR times that
 * delay, up to LEASE_CAUTION_NS_MAX. */
#define LEASE_DELAY_NS       (70 * NS_PER_MS)
#define LEASE_CAUTION_NS_MAX (120 * NS_PER_S)
enum { LEASE_CAUTION_FACTOR = 300 };

struct lease_length {
    uint64_t tick_ns;
    uint64_t long_until_ns;
    uint64_t last_short_ns; /* `sent_ns` of the last heartbeat that asked for the short lease */
};

/* Call it in every role, so that a new leader knows whether its host is busy. */
void lease_length_on_tick(struct lease_length *l, uint64_t now_ns);
/* Records a wait that has lasted from @since_ns until now. */
void lease_length_on_wait(struct lease_length *l, uint64_t since_ns, uint64_t now_ns);
/* Returns the length for a new heartbeat. */
uint64_t lease_length_choose(struct lease_length *l, uint64_t sent_ns);
/* A lower bound of the length in an earlier heartbeat. */
uint64_t lease_length_asked(const struct lease_length *l, uint64_t sent_ns);

#endif
