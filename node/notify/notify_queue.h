/* node/notify/notify_queue.h: the inotify events that remain to be raised.
 *
 * Translates change events, omits those that no program can be watching, and merges the events of
 * one name. Replay thread. */
#ifndef NODE_NOTIFY_QUEUE_H
#define NODE_NOTIFY_QUEUE_H

#include "fs/event.h"
#include "fs/fuse/inotify/replay.h"

struct notify_entry;
struct watch_reader;

struct notify_queue {
    struct replay *replay;
    struct notify_entry *entries; /* in the order of arrival */
    uint64_t *rescan;             /* inodes that get IN_ATTRIB because events were lost */
    size_t rescan_count;
    uint64_t raised; /* number of finished entries */
};

void notify_queue_deinit(struct notify_queue *q);
/* Call it from the on_event() callback of @reader. */
void notify_queue_add(struct notify_queue *q, const struct fs_event *e,
                      const struct watch_reader *reader);
/* Events were lost. */
void notify_queue_reset(struct notify_queue *q);
size_t notify_queue_count(const struct notify_queue *q);
/* Makes one attempt at each of the oldest entries. Returns false if none has finished. */
bool notify_queue_raise(struct notify_queue *q);

#endif
