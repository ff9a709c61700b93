/* node/report/health/late_events.h: reports the inotify events that `paxfs notify` has not raised
 * within a minute. No call on the mount is affected, so the host stays `fine`. Loop thread. */
#ifndef NODE_REPORT_HEALTH_LATE_EVENTS_H
#define NODE_REPORT_HEALTH_LATE_EVENTS_H

#include "node/inotify/notifier.h"
#include "node/report/health/reasons.h"

/* Every user can read the status, so the reason names a file only by its inode number. */
void late_events_add_reason(const struct notifier *n, struct health *health);

#endif
