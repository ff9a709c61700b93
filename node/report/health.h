/* node/report/health.h: whether this node works, whether anything is amiss, and what a person can
 * do about it. Loop thread. */
#ifndef NODE_REPORT_HEALTH_H
#define NODE_REPORT_HEALTH_H

#include "node/report/sources.h"

enum { REASONS_MAX = 16 };

struct reason {
    const char *code, *what_to_do;
    char text[512];
};

struct health {
    bool works; /* calls are answered: there is a leader to ask, or this is it */
    bool is_degraded;
    bool has_lost_mount; /* its mount is dead, or missing */
    bool has_one_copy;   /* beside an arbiter, only one data voter is current */
    uint32_t reason_count;
    struct reason reasons[REASONS_MAX];
};

void health_judge(const struct sources *s, struct health *health);

#endif
