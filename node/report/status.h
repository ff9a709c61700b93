/* node/report/status.h: packs the status of this host and its cluster, for `paxfs status` and the
 * status page. Loop thread. */
#ifndef NODE_REPORT_STATUS_H
#define NODE_REPORT_STATUS_H

#include "node/report/health.h"

/* Packed msgpack, appended to @b. All users may read it. */
void status_pack(const struct sources *s, struct buffer *b);
/* Adds the keys to an open map. Without @is_public, they include the names of snapshots and jobs.
 */
void status_pack_keys(const struct sources *s, const struct health *health, struct buffer *b,
                      bool is_public);
/* `status`; @sources: a struct sources. */
void status_on_request(void *sources, struct admin_request *r, const msgpack_object *params);

#endif
