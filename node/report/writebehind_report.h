/* node/report/writebehind_report.h: the write-behind part of `paxfs status`: the setting, this
 * host's buffer, the claims and the losses. Loop thread. */
#ifndef NODE_REPORT_WRITEBEHIND_REPORT_H
#define NODE_REPORT_WRITEBEHIND_REPORT_H

#include "node/report/health/reasons.h"
#include "node/report/sources.h"

struct buffer;

/* Packs the key `ahead`, once this host knows its cluster's settings. */
void writebehind_report_pack(struct buffer *b, const struct sources *s);
/* This host has a mount, and a loss has stopped it. */
bool writebehind_report_is_stopped(const struct host *h);
/* Adds the reason `write_refused`, if buffered data or a late change was refused. */
void writebehind_report_add_reason(const struct host *h, struct health *health);

#endif
