/* rpc/render/tree_snapshot_summary.h: the lines about snapshots in `paxfs status`. */
#ifndef RPC_RENDER_TREE_SNAPSHOT_SUMMARY_H
#define RPC_RENDER_TREE_SNAPSHOT_SUMMARY_H

#include "rpc/admin.h"

/* Formats the status key `snapshots`, which may be NULL. Returns false if there is nothing to
 * report. */
bool tree_snapshot_summary(const msgpack_object *snapshots, char *out, size_t room);
/* Likewise, for how far back an undo reaches. */
bool tree_snapshot_undo(const msgpack_object *snapshots, char *out, size_t room);

#endif
