/* node/inotify/notify_events.h: translates change events into inotify events. Replay thread. */
#ifndef NODE_INOTIFY_NOTIFY_EVENTS_H
#define NODE_INOTIFY_NOTIFY_EVENTS_H

#include "node/inotify/notify_queue.h"

struct watch_reader;

/* Call it from the on_event() callback of @reader. If @reader is NULL, a change of data or
 * attributes is reported under the name in @e. */
void notify_events_add(struct notify_queue *q, const struct fs_event *e,
                       const struct watch_reader *reader);

#endif
