/* cli/snapshot/restore/listing.h: builds the plan of a restore in place from the daemon's
 * listing, and presents the plan as differences. */
#ifndef CLI_SNAPSHOT_RESTORE_LISTING_H
#define CLI_SNAPSHOT_RESTORE_LISTING_H

#include "fs/mirror/plan.h"
#include "fs/store/snapshot_diff/tree_diff.h"

struct listing_request {
    const char *state_dir;
    const char *old, *new; /* snapshots; "" is the present */
    const char *only;      /* this and the next as in struct tree_listing_scope */
    bool is_complete;
};

/* Fills the trees of @p, whose roots are set. Returns 0, or -1 after printing the error. */
int listing_fetch(const struct listing_request *request, struct mirror_plan *p);

struct planned_changes {
    const char *top; /* the start of each path; NULL: only count */
    uint64_t counts[TREE_DIFF_KINDS];
    struct tree_difference *list; /* sorted */
    size_t count;
};

/* Call before @p is executed. Returns 0, or -1 after printing the error. */
int listing_changes(const struct mirror_plan *p, struct planned_changes *c);
void listing_changes_deinit(struct planned_changes *c);

#endif
