/* fs/fuse/browse/browse_times.h: the names in MNT/.paxfs/snapshots-by-time.
 *
 * Samba's shadow_copy2 module derives the time of a snapshot from its name, with a single format
 * for all snapshots. These names have its default format, @GMT-2026.12.24-18.00.00. Of the
 * snapshots that were created in one second, the first has the name.
 *
 * Functions return 0 or -errno; -ENOENT if there is no such snapshot. */
#ifndef FS_BROWSE_TIMES_H
#define FS_BROWSE_TIMES_H

#include "fs/store/read/tree_snapshot_query.h"

#define BROWSE_TIMES_DIR "snapshots-by-time"

enum { BROWSE_TIME_NAME_SIZE = 32 };

/* A position in the list. Start with zeroes. */
struct browse_times {
    struct tree_snapshot snapshot;
    char name[BROWSE_TIME_NAME_SIZE];
    uint64_t listed_s[TREE_SNAPSHOTS_MAX]; /* not sorted if the clocks were set back */
    size_t count;
};

/* Moves to the next snapshot that has a name, in the order of creation. */
int browse_times_next(struct store_reader *r, struct browse_times *at);
int browse_times_find(struct store_reader *r, const char *name, struct tree_snapshot *t);

#endif
