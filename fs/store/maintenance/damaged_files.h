/* fs/store/maintenance/damaged_files.h: finds the files that have lost chunks.
 *
 * A chunk's key leads to neither its inode nor, if it is saved or shared, its data ID. The search
 * can therefore scan whole tables, and needs a thread of its own. It also corrects the set of lost
 * chunks: it removes those that are intact or gone, and adds the stubs of a previous daemon. */
#ifndef FS_STORE_MAINTENANCE_DAMAGED_FILES_H
#define FS_STORE_MAINTENANCE_DAMAGED_FILES_H

#include <limits.h>
#include <stdatomic.h>

#include "fs/store/store.h"
#include "fs/store/tree_snapshots.h"

enum { DAMAGED_FILES_MAX = 32 };

struct damaged_file {
    uint64_t ino;
    char path[PATH_MAX];                       /* one of its names; "" if it has none that fits */
    char snapshot[TREE_SNAPSHOT_NAME_MAX + 1]; /* "" for a live file */
};

struct damaged_files {
    uint32_t count;
    bool has_more;
    struct damaged_file list[DAMAGED_FILES_MAX]; /* live files come first */
};

/* Returns 0, -ECANCELED or -errno. After an error, @files has the files that were found. */
int damaged_files_find(struct store *s, const _Atomic bool *is_cancelled,
                       struct damaged_files *files);

#endif
