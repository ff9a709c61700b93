/* node/space/capacity.h: disk space. The hosts agree on the capacity of the filesystem, and each
 * host monitors its own disk. Loop thread.
 *
 * The leader keeps the replicated capacity (fs/store/space.h) at the amount that the smallest
 * voter's disk can hold. The capacity rises soon after all voters have more space. It falls only
 * after a longer delay, so that a briefly full disk affects only its own host. Inactive voters are
 * ignored. The overhead of the store (fs/store/overhead.h) grows on all hosts together, so the
 * capacity follows it without that delay.
 *
 * A host whose free space falls below its floor suspends itself before any write fails. It hands
 * over the leadership, sends its write-behind buffer and yields its claims, and then delivers no
 * messages, ticks or calls to its core. The other hosts treat it as unresponsive. Calls on its
 * mount wait, and its promises are on disk. It resumes when twice the floor is free.
 *
 * Writes that are in progress when the disk fills up wait for space: the log before it starts a new
 * segment, the store after aborting its transaction, and a checkpoint before its file is renamed. A
 * write that may have partly reached the disk is never retried: if a log batch or a sync fails for
 * any reason, the daemon stops. Only a batch whose write a quota has refused waits too. */
#ifndef NODE_SPACE_CAPACITY_H
#define NODE_SPACE_CAPACITY_H

#include "node/integrity/quarantine.h"
#include "node/transfer/snapshots.h"
#include "node/writebehind/permit.h"

struct capacity {
    struct host *host;
    struct snapshots *snapshots;
    const struct quarantine *quarantine;
    struct permit *permit;
    uint64_t short_ns; /* since when the disk is short */
    int direction;     /* the voters can hold more (1) or less (-1) than the current capacity */
    uint64_t since_ns; /* when `direction` last changed */
    uint64_t overhead; /* of the store, as far as the capacity allows for it */
    bool is_asking;    /* a command that sets the capacity is in flight */
};

/* Pauses the core while the disk is short. Ten times a second; @capacity: a struct capacity. */
void capacity_check_disk(void *capacity);
/* Lets the leader adapt the capacity in the state. Twice a second. */
void capacity_tick(void *capacity);

#endif
