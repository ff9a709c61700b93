/* node/report/health/lost_report.h: names the files with lost chunks. Only the admin socket's
 * status has them, because every user can read the other forms. Loop thread. */
#ifndef NODE_REPORT_HEALTH_LOST_REPORT_H
#define NODE_REPORT_HEALTH_LOST_REPORT_H

#include "node/integrity/repair.h"
#include "node/report/health/reasons.h"

/* Adds the reason for lost chunks, if there are any, without names. */
void lost_report_add_reason(const struct repair *repair, struct health *health);
/* Puts the names into the reason `damaged`. */
void lost_report_name(const struct repair *repair, struct health *health);
/* Adds the key `damaged_files` to the open map, if there are any. */
void lost_report_pack(const struct repair *repair, struct buffer *b);

#endif
