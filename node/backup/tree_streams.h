/* node/backup/tree_streams.h: the daemon's side of `paxfs backup --snapshot` and `paxfs snapshot
 * diff`. Each request brings a pipe, and gets a thread that writes the result into it.
 *
 *   snapshot_backup {old, new} -> {slot, bytes, behind, lost_chunks}   without `old`: a full backup
 *   snapshot_diff {old, new}   -> {slot, bytes, behind}   without `new`: against the present
 *   snapshot_listing {old, new, old_dir, new_dir, only, complete}
 *                              -> as snapshot_diff       fs/store/snapshot_diff/tree_listing.h
 *
 * `old` and `new` are names. A no-op goes through the log first, so that this host knows the latest
 * snapshots and changes; `behind` says that no majority confirmed it in time. A difference is sent
 * as its kind (1 byte), its file type (1), and two NUL-terminated paths.
 *
 * No read transaction is open while a thread waits for its pipe. A request changes nothing in the
 * store, and ends when the pipe's reader is gone. Loop thread. */
#ifndef NODE_BACKUP_TREE_STREAMS_H
#define NODE_BACKUP_TREE_STREAMS_H

#include "node/backup/backups.h"

struct tree_streams {
    const struct backups *backups; /* for its host and its `end_terms` */
    struct tree_stream *list;
};

enum tree_stream_kind { TREE_STREAM_BACKUP, TREE_STREAM_DIFF, TREE_STREAM_LISTING };

/* Takes ownership of @fd. */
void tree_streams_on_request(struct tree_streams *all, struct admin_request *r,
                             enum tree_stream_kind kind, const msgpack_object *params, int fd);
/* Every tick; @streams: a struct tree_streams. */
void tree_streams_tick(void *streams);
/* Adds the snapshots that running backups need to @set. */
void tree_streams_used_snapshots(const struct tree_streams *all, struct pin_set *set);
/* Before the store closes. */
void tree_streams_stop(struct tree_streams *all);

#endif
