/* tests/support/tree_snapshot_history.h: random commands for a cluster with snapshots.
 *
 * Extends fs_history.h by the snapshot commands, copies, ACLs, O_TMPFILE, access times and names
 * that are prefixes of each other. Most data commands go to a few regular files. */
#ifndef SUPPORT_TREE_SNAPSHOT_HISTORY_H
#define SUPPORT_TREE_SNAPSHOT_HISTORY_H

#include "tests/support/fs_history.h"

enum { HISTORY_FILES = 6, HISTORY_SNAPSHOTS = 8 };

/* The names that these histories use, apart from the longest; each list ends with NULL. */
extern const char *const history_names[], *const history_xattr_names[];

struct tree_snapshot_history {
    struct fs_history base;
    struct fs_attr files[HISTORY_FILES];
    struct {
        uint64_t slot; /* 0: there has been none with this name */
        bool is_deleted;
        uint64_t files[HISTORY_FILES];
    } snapshots[HISTORY_SNAPSHOTS]; /* by the digit in the name */
    char name[4];
    uint32_t prelude_left; /* commands */
};

void tree_snapshot_history_init(struct tree_snapshot_history *h, uint64_t seed);
/* Makes the history begin with each snapshot command once, all of which must succeed. */
void tree_snapshot_history_add_prelude(struct tree_snapshot_history *h);
/* Returns the next command, which points into @h until the next call. */
struct fs_command tree_snapshot_history_next(struct tree_snapshot_history *h);
/* Records the outcome of @c, so that later commands find existing files and snapshots. */
void tree_snapshot_history_note(struct tree_snapshot_history *h, const struct fs_command *c,
                                const struct fs_outcome *outcome);

#endif
