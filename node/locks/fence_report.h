/* node/locks/fence_report.h: fences in the status. Every user can read the status, so it names a
 * file only by its inode number. Loop thread. */
#ifndef NODE_LOCKS_FENCE_REPORT_H
#define NODE_LOCKS_FENCE_REPORT_H

#include "base/text/advice.h"
#include "node/host/host.h"

constexpr size_t FENCE_TEXT_SIZE = 512;

/* Packs the key `fencing`. */
void fence_report_pack(struct buffer *b, const struct host *h);
/* Describes this host's fenced services. Returns false if it has none, or no mount. */
bool fence_report_services(const struct host *h, char text[FENCE_TEXT_SIZE],
                           char remedy[FENCE_TEXT_SIZE]);
/* Describes a file whose bar has refused a call on this mount. Returns false if there is none. */
bool fence_report_bars(const struct host *h, char text[FENCE_TEXT_SIZE], char remedy[ADVICE_SIZE]);
/* Returns true if `paxfs fence` has stopped this host's mount. */
bool fence_report_is_stopped(const struct host *h);

#endif
