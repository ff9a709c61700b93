/* fs/store/snapshot_diff/tree_diff.h: lists the paths that differ between a snapshot and a later
 * state.
 *
 * Files are matched by inode number. A name that a file has lost and one that it has gained make a
 * rename; other names are removed or added. The contents of a renamed directory are not listed. A
 * file is modified if its data, extended attributes, mode, owner, group, size or mtime differ, and
 * is then listed under each of its later paths that is not an added one.
 *
 * The comparison takes one read transaction and keeps its result in memory, so that the listing
 * needs none. Functions return 0 or -errno. */
#ifndef FS_TREE_DIFF_H
#define FS_TREE_DIFF_H

#include "fs/store/snapshot_diff/tree_paths.h"

/* The order is that of the changes of one path in a listing. */
enum tree_diff_kind { TREE_REMOVED, TREE_ADDED, TREE_RENAMED, TREE_MODIFIED, TREE_DIFF_KINDS };

struct tree_difference {
    enum tree_diff_kind kind;
    uint32_t mode;
    const char *path; /* in the later state, unless it was removed */
    const char *from; /* the earlier path of a renamed file; otherwise "" */
};

struct tree_diff {
    struct tree_changes changes;
    struct tree_paths paths[TREE_SIDES];
};

/* Compares @old with @new, or with the state that @r reads if that is NULL. @r is open. Returns
 * -ECANCELED soon after *@is_cancelled is set. Call tree_diff_deinit() whatever the result. */
int tree_diff_compute(struct tree_diff *d, struct store_reader *r, const struct tree_snapshot *old,
                      const struct tree_snapshot *new, const _Atomic bool *is_cancelled);
/* Calls @each for all differences, in no particular order, until it returns an error. */
int tree_diff_list(struct tree_diff *d,
                   int (*each)(void *context, const struct tree_difference *difference),
                   void *context);
void tree_diff_deinit(struct tree_diff *d);

#endif
