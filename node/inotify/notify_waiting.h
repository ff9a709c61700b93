/* node/inotify/notify_waiting.h: keeps the events of names in use in STATE/notify.waiting.
 *
 * A name can stay in use for longer than the history reaches, and a restart must not repeat all
 * events since its arrival. The file is not synced, because no watch survives a reboot. */
#ifndef NODE_INOTIFY_NOTIFY_WAITING_H
#define NODE_INOTIFY_NOTIFY_WAITING_H

#include "node/inotify/notify_queue.h"

/* Replaces the file if it is out of date. After a failure, the jobs keep their positions. */
void notify_waiting_save(struct notify_queue *q, const char *state_dir);
void notify_waiting_load(struct notify_queue *q, const char *state_dir);
void notify_waiting_forget(const char *state_dir);

#endif
