/* node/report/sources.h: the parts of the daemon that the status reports read. */
#ifndef NODE_REPORT_SOURCES_H
#define NODE_REPORT_SOURCES_H

#include "node/host/host.h"
#include "node/inotify/notifier.h"
#include "node/integrity/quarantine.h"
#include "node/light/light.h"
#include "node/members/comeback.h"
#include "node/report/clocks.h"
#include "node/report/health/distant_leader.h"
#include "node/snapshots/tree_snapshot_schedule.h"
#include "node/transfer/snapshots.h"
#include "node/writebehind/losses.h"
#include "node/writebehind/permit.h"

struct events; /* node/report/events.h */
struct recent; /* node/report/recent.h */

/* Maintained by node/report/health_monitor.h. */
struct durations {
    uint64_t awaited_slot, behind_ns; /* another host has had that slot applied for so long */
    uint64_t absent_ns[MEMBERS_MAX];  /* without a connection to the member */
    uint64_t failing_ns;              /* calls on this host's mount have failed or waited */
    uint64_t unchecked_ns;            /* since the last check of the mount */
    struct distant_leader distant_leader;
};

struct sources {
    struct host *host;
    const struct comeback *comeback;
    const struct light *light;
    const struct quarantine *quarantine;
    const struct clocks *clocks;
    const struct snapshots *snapshots;
    const struct tree_snapshot_schedule *schedule;
    struct losses *losses;
    const struct permit *permit;
    const struct recalls *recalls;
    const struct notifier *notifier;
    const struct recent *recent;
    const struct events *events;
    struct durations durations;
    struct http *http; /* NULL while the daemon starts or stops */
};

#endif
