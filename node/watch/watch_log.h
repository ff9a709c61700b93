/* node/watch/watch_log.h: this host's history of change events (fs/event.h).
 *
 * STATE/watch-history is a ring of blocks. A block has all events in one range of positions, and a
 * checksum that includes the cluster ID. Events come from decided slots, so an intact block is
 * correct whatever has happened since it was written. A reader that finds no intact block for its
 * position must report a reset.
 *
 * The newest block is in memory. It is written when it is full and before each checkpoint, and the
 * replay of the log after a crash records the later events again. The file is never synced, so a
 * power cut can cause a reset. A failed write has the same effect, and does not stop the daemon. */
#ifndef NODE_WATCH_LOG_H
#define NODE_WATCH_LOG_H

#include "fs/event.h"

enum { WATCH_BLOCK_SIZE = 64 * 1024, WATCH_HEADER_SIZE = 36 };

struct watch_log;

/* A block has the events after `after`, up to and including `last`. */
struct watch_range {
    struct fs_position after, last;
};

struct watch_block {
    struct watch_range range;
    uint32_t size; /* of the header and the events */
    uint8_t bytes[WATCH_BLOCK_SIZE];
};

/* Opens or creates the history, which will use at most @bytes of the disk, but at least two blocks.
 * Returns NULL without memory. */
struct watch_log *watch_log_open(const char *state_dir, uint64_t cluster_id, uint64_t bytes);
/* Writes nothing. */
/* Replaces the cluster ID, which changes when a cluster is formed, before the first event. */
void watch_log_set_cluster(struct watch_log *log, uint64_t cluster_id);
void watch_log_close(struct watch_log *log);

/* For store_set_event_sink(). Events that the history already has are ignored. If slots are
 * missing, as after a state transfer, the history starts again. */
struct fs_event_sink *watch_log_sink(struct watch_log *log);

/* Any thread may call the following functions. */

/* Writes the newest block. */
void watch_log_flush(struct watch_log *log);
/* The size of the file. */
uint64_t watch_log_bytes(struct watch_log *log);
/* Calls @each for the events in @range, until it returns false. The
 * caller's @block is scratch space, and no lock is held during a call. Returns 0, or -ESTALE if the
 * history lacks a part of the range. */
int watch_log_read(struct watch_log *log, struct watch_range range, struct watch_block *block,
                   bool (*each)(void *context, const struct fs_event *e), void *context);

#endif
