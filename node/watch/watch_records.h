/* node/watch/watch_records.h: turns change events into the records that `paxfs watch` prints, as
 * MessagePack maps. docs/reference/json.md describes them.
 *
 * The watched directory is identified by its path, not by its inode. The records therefore depend
 * only on the log and that path, and a client can resume after the directory has been replaced. */
#ifndef NODE_WATCH_RECORDS_H
#define NODE_WATCH_RECORDS_H

#include "node/watch/watch_reader.h"
#include "rpc/frame.h"

enum { WATCH_POSITION_SIZE = 48 };

/* A position as text is CLUSTER:SLOT.INDEX. A restored cluster reuses the slot numbers of the
 * original, so the first 8 digits of the cluster ID are included. Returns @out. */
const char *watch_position_format(uint64_t cluster_id, struct fs_position position,
                                  char out[WATCH_POSITION_SIZE]);
/* 0; -EINVAL: @text is not a position; -ESTALE: it belongs to a different cluster. */
int watch_position_parse(uint64_t cluster_id, const char *text, struct fs_position *out);

struct watch_records {
    uint64_t cluster_id;
    struct store *store;
    const struct watch_reader *reader;
    const char *directory; /* "/a/b" from the root of the filesystem, or "" for the root */
    struct buffer out;     /* the caller takes the records from here; see `is_spoilt` */
    struct membership members;
};

/* Appends the record of @e, if it concerns the directory. Call it from the reader's on_event(). */
void watch_records_add(struct watch_records *r, const struct fs_event *e);
/* Appends a record that has only a position: "start", "progress" or "reset". */
void watch_records_mark(struct watch_records *r, const char *kind, struct fs_position position);

#endif
