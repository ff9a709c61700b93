/* node/report/incident_report.h: the members' incidents (node/host/incidents.h) in the status.
 *
 * They are not among the reasons, because scripts wait for that list to become empty after a
 * failure. Loop thread. */
#ifndef NODE_REPORT_INCIDENT_REPORT_H
#define NODE_REPORT_INCIDENT_REPORT_H

#include "node/host/host.h"

/* Packs the key `incidents`. */
void incident_report_pack(struct buffer *b, const struct host *h);

#endif
