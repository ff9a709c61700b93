/* fs/mirror/lost_files.h: finds the files on paxfs that have data without a good copy.
 *
 * A copy within paxfs shares the data instead of reading it, so it succeeds for such a file, and is
 * as unreadable. A restore must therefore read the data before it replaces anything. */
#ifndef FS_MIRROR_LOST_FILES_H
#define FS_MIRROR_LOST_FILES_H

#include "fs/mirror/tree.h"

/* Reads @range of the file or symbolic link @e, and sets the file's `data`. Returns 0, also if data
 * is lost, or -errno. */
[[nodiscard]] int mirror_check_file(struct mirror_cursor *c, const struct mirror_entry *e,
                                    struct mirror_range range);

/* Start with zeroes. */
struct mirror_lost_files {
    struct mirror_tree tree; /* its `root` is open while it has entries */
    size_t count;            /* of the entries whose file is MIRROR_LOST */
    bool is_directory;       /* otherwise the tree has one file below its root */
};

/* Reads the file or the whole tree @name in @dir. Returns 0 or -errno. */
[[nodiscard]] int mirror_lost_files_find(struct mirror_lost_files *l, int dir, const char *name);
void mirror_lost_files_deinit(struct mirror_lost_files *l);

#endif
