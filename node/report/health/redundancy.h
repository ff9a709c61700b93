/* node/report/health/redundancy.h: the status reasons for failed disk and link tests, and for a
 * missing quorum. Loop thread. */
#ifndef NODE_REPORT_HEALTH_REDUNDANCY_H
#define NODE_REPORT_HEALTH_REDUNDANCY_H

#include "node/host/host.h"
#include "node/report/health/reasons.h"

void redundancy_add_reasons(const struct host *h, struct health *health);

#endif
