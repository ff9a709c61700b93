/* fs/fuse/browse/browse_read.h: the requests that read a snapshot or the list of snapshots.
 *
 * The list, its permissions and each open are consistent reads of TOUCHED_SNAPSHOTS. The kernel may
 * not cache the list, so every path walk sees creations, deletions and the access setting. Other
 * requests use the local store even if it is behind, because a snapshot never changes. Only a
 * refusal is first confirmed by a read index. */
#ifndef FS_BROWSE_READ_H
#define FS_BROWSE_READ_H

#include "fs/fuse/frontend_internal.h"
#include "fs/tree_snapshot.h"

#define BROWSE_STALE_DIR "stale"

/* Returns true if @node is MNT/.paxfs/stale or a file below it. */
bool browse_is_stale(uint64_t node);
/* Serves the request whose arguments are @body. Returns false if @opcode is not a read. */
bool browse_read(fuse_req_t fuse, uint32_t opcode, uint64_t node, const void *body);

#endif
