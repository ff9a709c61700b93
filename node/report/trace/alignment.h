/* node/report/trace/alignment.h: finds how far the clocks of several hosts are apart, by the messages
 * between them.
 *
 * No message arrives before it was sent. If a message leaves host a when a's clock says s, and
 * reaches host b when b's clock says r, then b's clock is at most r - s ahead of a's. Messages in
 * both directions give an interval, and the bounds between two hosts bound a third. Pure. */
#ifndef NODE_ALIGNMENT_H
#define NODE_ALIGNMENT_H

#include <stdbool.h>
#include <stdint.h>

#include "base/limits.h"

#define ALIGNMENT_UNKNOWN INT64_MAX

struct alignment {
    int64_t ahead_max[MEMBERS_MAX][MEMBERS_MAX]; /* [a][b]: b's clock is ahead of a's by this at
                                                    most; ALIGNMENT_UNKNOWN: no bound */
};

void alignment_init(struct alignment *a);
/* @slack_ns: how far the clocks may have come apart since. */
void alignment_add(struct alignment *a, uint32_t from, uint64_t sent_ns, uint32_t to,
                   uint64_t received_ns, uint64_t slack_ns);

/* One host's clock, compared with that of @self. */
struct aligned {
    bool is_known;
    int64_t ahead_ns;  /* the clock is ahead by that much, ... */
    uint64_t exact_ns; /* ... give or take this; UINT64_MAX: only one side is bounded */
};

/* Finds clocks by which every message that was added arrives after it was sent, slack aside. False:
 * the messages contradict each other, as a clock was set; @out is then unknown. */
bool alignment_solve(const struct alignment *a, uint32_t self, struct aligned out[MEMBERS_MAX]);

#endif
