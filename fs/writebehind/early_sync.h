/* fs/writebehind/early_sync.h: replying to fsync before the changes are decided and applied.
 *
 * A change survives a power cut of all hosts once its slot is chosen (consensus/witness.h). So
 * fsync asks one majority to sync, and returns when that majority has reported. The other hosts,
 * the decision and the store continue to work in batches.
 *
 * That majority includes this host and the leader. If one of their disks is slow, the decision of
 * another majority comes first, but only after the batching delay. The host then asks all members
 * to sync and waits for apply, until it has served EARLY_SYNC_PAUSE more calls. Pure.
 *
 * Measured gain (bench/beside on a follower of three hosts): without the early reply, synced
 * appends are 28 % slower, and SQLite 14 %. */
#ifndef FS_EARLY_SYNC_H
#define FS_EARLY_SYNC_H

#include <stdint.h>

#include "fs/barrier.h"

enum {
    EARLY_SYNC_MISSES = 3, /* consecutive requests that a decision has overtaken begin a pause */
    EARLY_SYNC_PAUSE = 128,
    /* A larger write that an fsync will follow is synchronous, to avoid the copy in the buffer. */
    EARLY_SYNC_WRITE_MAX = 64 * 1024,
};

struct early_sync {
    struct barrier_position requested; /* a majority was asked to sync the changes up to this one */
    struct barrier_position chosen;    /* the changes up to this one are in chosen slots */
    uint32_t misses, paused;
};

bool early_sync_is_paused(const struct early_sync *e);
/* To be called once for each fsync. */
void early_sync_on_fsync(struct early_sync *e);
/* Records a request for the changes that @barrier covers. False: an earlier one includes them. */
bool early_sync_request(struct early_sync *e, struct barrier_position barrier);
/* The changes up to @chosen are in chosen slots. @is_decided: those slots are also decided. */
void early_sync_on_chosen(struct early_sync *e, struct barrier_position chosen, bool is_decided);
/* All changes that @barrier covers are in chosen slots. */
bool early_sync_covers(const struct early_sync *e, struct barrier_position barrier);

#endif
