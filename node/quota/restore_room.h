/* node/quota/restore_room.h: serves the figures of fs/store/read/room_query.h to a restore.
 *
 *   restore_room {}                   replies {limit_bytes, used_bytes, snapshot_bytes, snapshots,
 *                                     deleting, held, shares_data}, and if
 *                                     node/space/volume_purge.h works, free_before_purge_bytes
 *   restore_room {inode, start, end}  replies {quota, excluded, new, freed_bytes,
 *                                     freed_shared_bytes, references, next}, or {} if the inode
 *                                     does not exist
 *
 * Loop thread. @pending_space is a struct pending_space. */
#ifndef NODE_QUOTA_RESTORE_ROOM_H
#define NODE_QUOTA_RESTORE_ROOM_H

#include "rpc/admin.h"

void restore_room_on_request(void *pending_space, struct admin_request *r,
                             const msgpack_object *params);

#endif
