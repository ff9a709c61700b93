/* node/report/health/reasons.h: the list of problems that `paxfs status` shows.
 *
 * Each reason states its impact on this host. The worst impact alone determines the verdict, and so
 * the exit code of `paxfs status`, /readyz and the metric paxfs_working. */
#ifndef NODE_REPORT_HEALTH_REASONS_H
#define NODE_REPORT_HEALTH_REASONS_H

#include <stdint.h>

enum { REASONS_MAX = 48 };

enum impact {
    IMPACT_NONE,     /* `fine` */
    IMPACT_DEGRADED, /* `degraded`: calls succeed, but the cluster needs attention */
    IMPACT_MOUNT,    /* `not working`: calls on the mount fail or wait; the daemon does its part */
    IMPACT_HOST,     /* `not working`: the daemon lacks a quorum, its disk or current files */
};

struct reason {
    const char *code;
    const char *member; /* the name of the one member that it concerns, or NULL */
    enum impact impact;
    char text[512], what_to_do[1536];
};

struct health {
    enum impact impact;  /* the worst of all reasons */
    bool has_lost_mount; /* the mount is dead or missing */
    bool has_one_copy;   /* beside an arbiter, only one data voter is current */
    uint32_t reason_count, omitted_count;
    struct reason reasons[REASONS_MAX];
    struct reason omitted; /* receives the text of a reason that is not listed */
};

/* Adds a reason, whose `text` the caller must then write. @code must be a constant, and needs a row
 * in codes.table. A full list keeps the reasons with the worst impact, and its last entry counts
 * the others. */
struct reason *health_add_reason(struct health *health, enum impact impact, const char *code,
                                 const char *what_to_do, ...) __attribute__((format(printf, 4, 5)));

static inline bool health_works(const struct health *health)
{
    return health->impact < IMPACT_MOUNT;
}

/* Returns "fine", "degraded" or "not working". */
const char *health_verdict(const struct health *health);

#endif
