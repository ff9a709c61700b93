/* node/report/working.h: reasons that come from symptoms instead of causes. They keep the verdict
 * true when calls wait for a cause that has no status code. Loop thread. */
#ifndef NODE_REPORT_WORKING_H
#define NODE_REPORT_WORKING_H

#include "node/report/health/reasons.h"
#include "node/report/sources.h"

/* Adds `catching_up`, `calls_wait` and `member_not_working`. Call it after all causes are added. */
void working_add_reasons(const struct sources *s, struct health *health);

#endif
