/* node/report/health/outage.h: describes an outage that only the return of a host or `paxfs
 * recover` can end: the majority is gone, or the only current data voter is. Loop thread. */
#ifndef NODE_REPORT_HEALTH_OUTAGE_H
#define NODE_REPORT_HEALTH_OUTAGE_H

#include "node/host/host.h"
#include "node/report/health/reasons.h"

struct outage {
    struct positions positions;
    uint32_t reachable; /* mask of the connected members whose disks work */
    uint32_t awaited;   /* mask of the voters that can end the outage; 0: there is no outage */
    int needed;         /* the number of them that must return */
};

void outage_assess(const struct host *h, struct outage *o);
/* During an outage, adds the reason `newest_data`, and corrects the earlier reasons that advise
 * waiting. */
void outage_add_reason(const struct host *h, struct health *health);

#endif
