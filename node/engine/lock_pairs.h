/* node/engine/lock_pairs.h: proposing the two commands of a lock's hand-over together.
 *
 * When two followers take turns with a lock, the FS_UNLOCK of one and the next FS_LOCK of the other
 * reach the leader almost simultaneously. Separate proposals double the messages, and the second
 * sync waits for the first. While the lock commands of a file arrive in such pairs, the leader
 * therefore postpones its flush after the first command until the second arrives.
 *
 * Pairs are recognized without waiting, so long critical sections never start a wait. Any other
 * command or read ends one. To the core this is a delay of the network. Pure; owned by the loop.
 *
 * Measured gain, together with gathering.h (bench/beside, round trip of 0.2 ms): 20 % more
 * hand-overs, for 25 % less processor time each. */
#ifndef NODE_LOCK_PAIRS_H
#define NODE_LOCK_PAIRS_H

#include "consensus/paxos.h"

#define LOCK_PAIR_NS NS_PER_MS /* the longest time between the commands of a pair */

struct lock_pairs {
    uint64_t ino;      /* the file of the last lock command */
    uint64_t node;     /* its author, if it may be the first of a pair; otherwise 0 */
    uint64_t until_ns; /* the second command must arrive before this time */
    uint32_t score;    /* rises with each pair, and falls with each single command */
    bool is_waiting;
    bool has_other_work; /* the next flush is needed for more than the first command */
};

/* Call with every event of the core, including EVENT_FLUSH. */
void lock_pairs_on_event(struct lock_pairs *p, const struct event *event);
/* The time for which the flush may still be postponed; 0: it is due. */
uint64_t lock_pairs_wait_ns(const struct lock_pairs *p, uint64_t now_ns);

#endif
