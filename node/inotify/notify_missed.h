/* node/inotify/notify_missed.h: the changes that a state transfer has skipped.
 *
 * The history has no events for them, so they are derived from the difference between the two
 * stores, in the directories that the kernel holds. They wait in STATE/notify.missed, where they
 * survive a restart of the daemon. */
#ifndef NODE_INOTIFY_NOTIFY_MISSED_H
#define NODE_INOTIFY_NOTIFY_MISSED_H

#include "node/host/host.h"
#include "node/inotify/notify_queue.h"

struct notify_missed {
    const char *state_dir;
    off_t offset;      /* the events before it have been queued */
    bool has_unqueued; /* the last poll may have left events in the file */
};

/* Records the changes since @raised, the position of the replay thread. The store of @h has just
 * replaced @previous, and the store thread is paused. */
void notify_missed_record(const struct host *h, struct store *previous, struct fs_position raised);
/* Queues the next recorded events, and empties the file when all are raised and the position
 * @saved has passed them. Returns true until then. Replay thread. */
bool notify_missed_poll(struct notify_missed *m, struct notify_queue *q, struct fs_position saved);
/* The position up to which the recorded events reach; all zeros if there are none. */
struct fs_position notify_missed_end(const char *state_dir);
void notify_missed_forget(const char *state_dir);

#endif
