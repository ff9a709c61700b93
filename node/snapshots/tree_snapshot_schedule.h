/* node/snapshots/tree_snapshot_schedule.h: the leader submits the scheduled snapshots.
 *
 * The counts and each rule's latest period are replicated state, and FS_SNAPSHOT refuses a second
 * snapshot for that period, so two leaders create no duplicate. The time is the median of the
 * voters' clocks (consensus/wall.h); tree_snapshot_plan.h handles a wrong median.
 *
 * The leader also keeps the automatic snapshots below their limit
 * (fs/store/read/automatic_snapshots.h). It submits no command while there is no room for one, so a
 * full cluster stays idle. Loop thread, unless noted. */
#ifndef NODE_SNAPSHOTS_TREE_SNAPSHOT_SCHEDULE_H
#define NODE_SNAPSHOTS_TREE_SNAPSHOT_SCHEDULE_H

#include "fs/tree_snapshot_plan.h"
#include "node/writebehind/returned.h"

struct tree_snapshot_schedule {
    struct host *host;
    struct returned *returned;
    struct tree_snapshot_plan plans[TREE_SNAPSHOT_RULES];
    uint32_t submitted;             /* commands in flight */
    bool is_yielding, is_founding;  /* so is an FS_RECLAIM; the schedule of a new cluster */
    uint64_t elections, elected_ns; /* the latest election, as counted in struct host; its time */
    /* By rule, the outcome of the latest attempt of any host, and when it was applied. */
    _Atomic int error[TREE_SNAPSHOT_RULES];
    _Atomic uint64_t attempted_ns[TREE_SNAPSHOT_RULES];
    _Atomic bool is_automatic[TREE_SNAPSHOT_RULES]; /* a lack of room is then no failure */
};

/* Twice a second; @schedule: a struct tree_snapshot_schedule. */
void tree_snapshot_schedule_tick(void *schedule);
/* The FS_SNAPSHOT @command of any host was applied. Store thread. */
void tree_snapshot_schedule_on_applied(struct tree_snapshot_schedule *s,
                                       const struct command *command,
                                       const struct store_applied *result);
/* Returns ENOSPC or EOVERFLOW if the attempts of @rule, which is on, are failing; otherwise 0. */
int tree_snapshot_schedule_error(const struct tree_snapshot_schedule *s,
                                 enum tree_snapshot_rule rule);

#endif
