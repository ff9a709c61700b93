#include "fs/tree_snapshot_plan.h"

#include <time.h>

#include "base/assert.h"
#include "base/limits.h"

#define HOUR_NS        (3600 * NS_PER_S)
#define DAY_NS         (24 * HOUR_NS)
#define BACKOFF_MIN_NS NS_PER_S
#define BACKOFF_MAX_NS (60 * NS_PER_S)

static const uint64_t length_ns[TREE_SNAPSHOT_RULES] = {
    [TREE_SNAPSHOT_HOURLY] = HOUR_NS,
    [TREE_SNAPSHOT_DAILY] = DAY_NS,
    [TREE_SNAPSHOT_WEEKLY] = 7 * DAY_NS,
    [TREE_SNAPSHOT_MONTHLY] = 28 * DAY_NS,
};

static struct tm utc_of(uint64_t wall_ns)
{
    time_t seconds = (time_t)(wall_ns / NS_PER_S);
    struct tm utc = {0};
    gmtime_r(&seconds, &utc);
    return utc;
}

uint64_t tree_snapshot_period(enum tree_snapshot_rule rule, uint64_t wall_ns)
{
    ASSERT(rule > TREE_SNAPSHOT_MANUAL && rule < TREE_SNAPSHOT_RULES);
    if (rule == TREE_SNAPSHOT_MONTHLY) {
        struct tm utc = utc_of(wall_ns);
        return 12 * (uint64_t)utc.tm_year + (uint64_t)utc.tm_mon;
    }
    if (rule == TREE_SNAPSHOT_WEEKLY) /* 1970 began on a Thursday */
        return 1 + (wall_ns / DAY_NS + 3) / 7;
    return 1 + wall_ns / length_ns[rule];
}

void tree_snapshot_plan_name(enum tree_snapshot_rule rule, uint64_t wall_ns,
                             char out[TREE_SNAPSHOT_NAME_MAX + 1])
{
    const size_t room = TREE_SNAPSHOT_NAME_MAX + 1;
    struct tm utc = utc_of(wall_ns);
    size_t size = rule == TREE_SNAPSHOT_HOURLY   ? strftime(out, room, "hourly-%F-%H", &utc)
                  : rule == TREE_SNAPSHOT_DAILY  ? strftime(out, room, "daily-%F", &utc)
                  : rule == TREE_SNAPSHOT_WEEKLY ? strftime(out, room, "weekly-%G-W%V", &utc)
                                                 : strftime(out, room, "monthly-%Y-%m", &utc);
    ASSERT(size > 0);
}

void tree_snapshot_plan_observe(struct tree_snapshot_plan *p, enum tree_snapshot_rule rule,
                                uint64_t period, uint64_t now_ns)
{
    if (p->is_known && p->period == period)
        return;
    /* A rule's first snapshot is made late in its period. A new host sees it with the store. */
    bool is_recent = p->period != 0;
    uint64_t pause_ns = length_ns[rule] / 2;
    *p = (struct tree_snapshot_plan){.is_known = true,
                                     .period = period,
                                     .forward_ns = is_recent ? now_ns + pause_ns : 0,
                                     .backward_ns = now_ns + (is_recent ? pause_ns : HOUR_NS)};
}

bool tree_snapshot_plan_is_due(const struct tree_snapshot_plan *p, uint64_t period, uint64_t now_ns)
{
    if (!p->is_known || now_ns < p->retry_ns)
        return false;
    if (period > p->period)
        return now_ns >= p->forward_ns;
    /* A clock that was set back into the previous period soon catches up. */
    return period + 1 < p->period && now_ns >= p->backward_ns;
}

void tree_snapshot_plan_on_attempt(struct tree_snapshot_plan *p, uint64_t now_ns)
{
    p->backoff_ns = p->backoff_ns ? 2 * p->backoff_ns : BACKOFF_MIN_NS;
    if (p->backoff_ns > BACKOFF_MAX_NS)
        p->backoff_ns = BACKOFF_MAX_NS;
    p->retry_ns = now_ns + p->backoff_ns;
}
