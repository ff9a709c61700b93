/* fs/store/maintenance/damaged_files.h: finds the files that have lost chunks.
 *
 * A chunk's key leads to neither its inode nor, if it is saved or shared, its data ID. The search
 * can therefore scan whole tables, and needs a thread of its own. It also corrects the set of lost
 * chunks: it removes those that are intact or gone, and adds the stubs of a previous daemon.
 *
 * A file counts once for each state in which it has a name: the live one, and each snapshot. A
 * deleted file does not count, because it can be neither restored nor deleted. */
#ifndef FS_STORE_MAINTENANCE_DAMAGED_FILES_H
#define FS_STORE_MAINTENANCE_DAMAGED_FILES_H

#include <limits.h>
#include <stdatomic.h>

#include "fs/store/lost/lost_set.h"
#include "fs/store/store.h"
#include "fs/store/tree_snapshots.h"

enum { DAMAGED_FILES_MAX = 32 };

struct damaged_file {
    uint64_t ino;
    char path[PATH_MAX];                       /* one of its names; "" if none fits */
    char snapshot[TREE_SNAPSHOT_NAME_MAX + 1]; /* "" for a live file */
};

struct damaged_files {
    uint32_t count;
    bool has_more;
    uint64_t unnamed_chunks; /* the number of lost chunks, if none is in a file with a name */
    struct damaged_file list[DAMAGED_FILES_MAX]; /* live files come first */
};

/* Returns 0, -ECANCELED or -errno. After an error, @files has the files that were found. */
int damaged_files_find(struct store *s, const _Atomic bool *is_cancelled,
                       struct damaged_files *files);
/* Returns 1 if a file in the open reader @r has a chunk of @lost, 0 if none has, or -errno. */
[[nodiscard]] int damaged_files_exist(struct store_reader *r, struct lost_set *lost,
                                      const _Atomic bool *is_cancelled);

#endif
