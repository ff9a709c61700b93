/* node/report/health/beginning.h: the reasons why a cluster does not serve files yet. */
#ifndef NODE_REPORT_HEALTH_BEGINNING_H
#define NODE_REPORT_HEALTH_BEGINNING_H

#include "node/host/host.h"
#include "node/report/health/reasons.h"

/* Adds `not_formed`. */
void beginning_report_forming(const struct host *h, struct health *health);
/* Adds `migrating`, if it applies. */
void beginning_report_migration(const struct host *h, struct health *health);

#endif
