/* node/locks/fence_report.h: fences in the status. Every user can read the status, so it names a
 * file only by its inode number. Loop thread. */
#ifndef NODE_LOCKS_FENCE_REPORT_H
#define NODE_LOCKS_FENCE_REPORT_H

#include "node/host/host.h"

/* Packs the key `fencing`. */
void fence_report_pack(struct buffer *b, const struct host *h);
/* Describes this host's fenced services. Returns false if it has none, or no mount. */
bool fence_report_services(const struct host *h, char *text, size_t size);
/* Returns true if `paxfs fence` has stopped this host's mount. */
bool fence_report_is_stopped(const struct host *h);

#endif
