/* node/engine/gathering.h: decides which decided slots may be delayed and applied in one batch.
 *
 * A store transaction writes about a dozen pages, whether it has one small change or ten. A host
 * that only replicates another host's stream of changes therefore applies it in batches of a few
 * milliseconds. The delay causes no stale reads: a slot stays pending until it is applied
 * (fs/store/read/pending.h), and this host does not read another host's write-behind changes before
 * their claim generation has ended. Claim and membership commands are never delayed, nor are
 * this host's commands or short bursts of changes. Lock commands are delayed only on a host that
 * has not requested a lock recently, so a delay adds at most 1 % to the wait for a lock.
 *
 * Measured gain (bench/beside, round trip of 0.2 ms): a synced append takes 16 % less processor
 * time, with a confidence interval of 6 to 26 %.
 *
 * Pure; owned by the loop thread. */
#ifndef NODE_GATHERING_H
#define NODE_GATHERING_H

#include <stdbool.h>
#include <stdint.h>

#include "base/limits.h"
#include "consensus/command.h"

enum {
    /* Delaying starts after this many remote slots without a pause or a read. */
    GATHERING_STREAM = 8,
    /* A batch of this size is worth a transaction; a larger batch would delay reads. */
    GATHERING_CHANGES_MAX = 64,
    GATHERING_BYTES_MAX = 64 * KIB,
    GATHERING_LOCK_TICKS = 100,
};

struct gathering {
    uint32_t stream;         /* remote slots since the last pause or read */
    uint32_t lock_ticks;     /* until lock commands may be delayed again */
    uint64_t changes, bytes; /* not yet passed to the store */
    bool is_awaited;         /* the batch must not be delayed */
    bool has_news;           /* a slot was decided since the last tick */
};

/* Adds the decided @command to the batch. @node is this host's node ID. */
void gathering_add(struct gathering *g, const struct command *command, uint64_t node);
/* Makes the batch due. Call every few milliseconds. */
void gathering_on_tick(struct gathering *g);
/* Makes the batch due because a read is waiting, and stops delaying further slots. */
void gathering_on_read(struct gathering *g);
/* Returns true, and empties the batch, if the batch must be passed to the store now. */
bool gathering_take(struct gathering *g);

#endif
