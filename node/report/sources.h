/* node/report/sources.h: the parts of the daemon that the status reports read. */
#ifndef NODE_REPORT_SOURCES_H
#define NODE_REPORT_SOURCES_H

#include "node/host/host.h"
#include "node/members/comeback.h"
#include "node/snapshots/tree_snapshot_schedule.h"
#include "node/transfer/snapshots.h"
#include "node/upkeep/clocks.h"
#include "node/upkeep/quarantine.h"
#include "node/writebehind/losses.h"
#include "node/writebehind/permit.h"

struct events; /* node/report/events.h */
struct recent; /* node/report/recent.h */

struct sources {
    struct host *host;
    const struct comeback *comeback;
    const struct quarantine *quarantine;
    const struct clocks *clocks;
    const struct snapshots *snapshots;
    const struct tree_snapshot_schedule *schedule;
    struct losses *losses;
    const struct permit *permit;
    const struct recalls *recalls;
    const struct recent *recent;
    const struct events *events;
    struct http *http; /* NULL while the daemon starts or stops */
};

#endif
