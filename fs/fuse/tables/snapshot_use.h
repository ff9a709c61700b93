/* fs/fuse/tables/snapshot_use.h: which snapshots the programs on one mount are reading. A snapshot
 * is in use while a file or directory in it is open, and for 5 s afterwards, which covers the time
 * between two files of a copy. Any thread. */
#ifndef FS_SNAPSHOT_USE_H
#define FS_SNAPSHOT_USE_H

#include <pthread.h>

#include "fs/pin_set.h"
#include "fs/tree_snapshot.h"

struct snapshot_use {
    pthread_mutex_t lock;
    uint32_t count;
    struct used_snapshot {
        uint64_t slot, time_ns;
        int64_t opens;
    } snapshots[TREE_SNAPSHOTS_MAX];
};

/* Records a request for the snapshot @slot, if that is not 0. @opens is 1, 0 or -1. */
void snapshot_use_note(struct snapshot_use *use, uint64_t slot, int opens, uint64_t now_ns);
/* Adds the snapshots that are in use to @set, and forgets the others. */
void snapshot_use_collect(struct snapshot_use *use, uint64_t now_ns, struct pin_set *set);

#endif
