/* node/space/orphan_review.h: a host that has returned reports which of the deleted files that the
 * cluster has kept for it are still in use (fs/store/orphans/holds.h). Loop thread.
 *
 * There can be millions, and a state transfer raises no event for them. Each new epoch of the
 * session therefore starts a pass over the store's records, in steps of bounded size. A step gives
 * its files to fs/fuse/tables/inode_refs.h, which leads to their FS_FORGET, and submits FS_HOLD for
 * the waiting ones that the kernel has. */
#ifndef NODE_SPACE_ORPHAN_REVIEW_H
#define NODE_SPACE_ORPHAN_REVIEW_H

#include "fs/fuse/tables/inode_reports.h"
#include "node/host/host.h"

/* Set the first two fields and zero the rest. */
struct orphan_review {
    struct host *host;
    const struct inode_reports *reports;
    uint64_t due_ns;
    uint64_t epoch;    /* in which the last pass began */
    uint64_t next_ino; /* where the pass continues; 0: it has ended */
    atomic_bool is_in_flight;
    struct request request;
};

/* Every tick; @orphan_review: a struct orphan_review. */
void orphan_review_tick(void *orphan_review);

#endif
