/* fs/fuse/browse/browse.h: the read-only directories MNT/.paxfs/snapshots/NAME.
 *
 * The node ID of a file in a snapshot is NODE_SNAPSHOT | tag << NODE_INO_BITS | inode number. The
 * tag is stored with the snapshot, so the daemon keeps no state about these nodes: it counts no
 * references, and a takeover needs nothing. Tag 0 belongs to the list, the directory `snapshots`.
 * A second list names the snapshots by their times (browse_times.h).
 *
 * MNT/.paxfs/stale is served in the same way, with tag 0. It shows this host's store, which changes,
 * so the kernel may cache nothing of it (fs/fuse/stale_read.h).
 *
 * The live operations reduce a node ID to its inode number, which the live file shares. A request
 * that names a snapshot's node must therefore never reach them. The worker diverts it to a single
 * operation of this module, which refuses every opcode that it does not know. */
#ifndef FS_BROWSE_H
#define FS_BROWSE_H

#include "fs/fuse/frontend_internal.h"

/* Returns true if the request must be diverted. Removes the nodes of snapshots from a
 * BATCH_FORGET. Call it before anything else interprets the request's node IDs. */
bool browse_intercept(struct fuse_in_header *in);
diverted_fn browse_serve;

#endif
