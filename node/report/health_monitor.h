/* node/report/health_monitor.h: measures for how long conditions have lasted, so that a brief one
 * raises no alarm. It counts ticks, so a pause of this process adds nothing. Loop thread. */
#ifndef NODE_REPORT_HEALTH_MONITOR_H
#define NODE_REPORT_HEALTH_MONITOR_H

/* Updates the `durations` of @sources, a struct sources, and the host's `mount.is_failing`.
 * Call it twice a second. */
void health_monitor_tick(void *sources);

#endif
