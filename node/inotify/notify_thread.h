/* node/inotify/notify_thread.h: the replay thread, which reads the change events of other hosts and
 * raises them on one mount. No other thread waits for it; its backlog is the event history. */
#ifndef NODE_INOTIFY_NOTIFY_THREAD_H
#define NODE_INOTIFY_NOTIFY_THREAD_H

#include <stdatomic.h>

#include "node/host/host.h"

struct replay;

struct notify_thread {
    const struct host *host;
    struct replay *replay;
    atomic_bool is_running, is_cancelled;
    _Atomic int status;                      /* the last result of replay_start() */
    _Atomic uint64_t raised, queued, in_use; /* see node/inotify/notify_queue.h */
    /* The oldest job, as in struct notify_oldest. The fields are not updated together. */
    _Atomic uint64_t oldest_ns, oldest_ino;
    atomic_bool is_oldest_in_use;
};

/* Starts the thread for the current mount; `host` is set. It continues where the
 * previous thread or daemon stopped, and ends with the mount, or after notify_thread_cancel(). */
void notify_thread_start(struct notify_thread *t);
/* Does not wait for the thread. */
void notify_thread_cancel(struct notify_thread *t);
/* Makes the next thread skip the changes before its start. */
void notify_thread_forget(const char *state_dir);
/* A state transfer has replaced the store @previous. Any thread, while the store thread is paused.
 */
void notify_thread_on_install(struct host *h, struct store *previous);

#endif
