/* node/report/health.h: whether this node works, whether anything is amiss, and what a person can
 * do about it. Loop thread. */
#ifndef NODE_REPORT_HEALTH_H
#define NODE_REPORT_HEALTH_H

#include "node/report/health/reasons.h"
#include "node/report/sources.h"

void health_judge(const struct sources *s, struct health *health);

#endif
