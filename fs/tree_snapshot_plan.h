/* fs/tree_snapshot_plan.h: decides when a rule of the schedule creates a snapshot.
 *
 * A rule creates one snapshot per period: an hour, a day, a week from Monday, or a month of UTC.
 * Each new snapshot deletes the rule's oldest, so clocks that jump could expire the whole history
 * in minutes. Two snapshots of a rule are therefore at least half a period apart on the monotonic
 * clock. Every host measures that from when it saw the latest one, so the pause survives a change
 * of the leader.
 *
 * If the latest snapshot is in the future, either its clock was wrong or the present one is. The
 * rule goes on after the same pause, or an hour after the daemon started; otherwise one wrong clock
 * could stop it for years. Pure. */
#ifndef FS_TREE_SNAPSHOT_PLAN_H
#define FS_TREE_SNAPSHOT_PLAN_H

#include <stdint.h>

#include "fs/tree_snapshot.h"

/* What this daemon knows of one rule. Times are monotonic. Zero is the state at the start. */
struct tree_snapshot_plan {
    bool is_known;
    uint64_t period;      /* of the rule's latest snapshot; 0: it has had none */
    uint64_t forward_ns;  /* no snapshot for a later period before this time */
    uint64_t backward_ns; /* none for an earlier period */
    uint64_t retry_ns;    /* no attempt */
    uint64_t backoff_ns;  /* the pause after the last attempt; 0: it succeeded */
};

/* Returns the number of the period that contains @wall_ns. It is never 0. */
uint64_t tree_snapshot_period(enum tree_snapshot_rule rule, uint64_t wall_ns);
/* Writes the name for that period: hourly-2026-01-31-23, daily-2026-01-31, weekly-2026-W05 or
 * monthly-2026-01. */
void tree_snapshot_plan_name(enum tree_snapshot_rule rule, uint64_t wall_ns,
                             char out[TREE_SNAPSHOT_NAME_MAX + 1]);

/* The store has @period as the rule's latest. To be called regularly on every host. */
void tree_snapshot_plan_observe(struct tree_snapshot_plan *p, enum tree_snapshot_rule rule,
                                uint64_t period, uint64_t now_ns);
/* Returns true if a snapshot for @period, the present one, is to be submitted now. */
bool tree_snapshot_plan_is_due(const struct tree_snapshot_plan *p, uint64_t period,
                               uint64_t now_ns);
/* It was submitted. Until it is observed, the pause between attempts doubles, up to a minute. */
void tree_snapshot_plan_on_attempt(struct tree_snapshot_plan *p, uint64_t now_ns);

#endif
