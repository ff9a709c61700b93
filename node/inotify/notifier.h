/* node/inotify/notifier.h: the setting of `paxfs notify`, which is the file STATE/notify. Runs the
 * replay thread whenever the setting and the host allow it. Loop thread. */
#ifndef NODE_INOTIFY_NOTIFIER_H
#define NODE_INOTIFY_NOTIFIER_H

#include "node/inotify/close_reports.h"
#include "node/inotify/notify_thread.h"
#include "rpc/admin.h"

struct notifier {
    struct host *host;
    struct notify_thread thread;
    struct close_reports closes;
    bool is_on;
    bool is_privileged;  /* the daemon has kept the capabilities of the replayer */
    const char *why_not; /* as last logged */
    uint64_t
        inactive_ns; /* since when a mount has lacked the events of the setting; 0: it has not */
};

/* Returns the capabilities that the daemon must keep for the replayer: none unless the setting is
 * on. Call it once, before the daemon drops its privileges. */
uint64_t notifier_init(struct notifier *n, struct host *h);
/* @resumes: the mount is the previous daemon's. */
void notifier_on_mount(struct notifier *n, bool resumes);
void notifier_tick(void *notifier);
void notifier_on_request(void *notifier, struct admin_request *r, const msgpack_object *params);

#endif
