/* fs/fuse/linger.h: after a reply, a worker polls briefly for the next request before it sleeps.
 *
 * A program whose call returns immediately makes the next call within microseconds. Waking a
 * processor that has just become idle takes longer than serving the call, especially in a virtual
 * machine. One worker polls at a time. If polling often fails, because programs are slower or need
 * this processor, it is suspended for a while. The worker does not yield, because a busy scheduler
 * then delays it. The kernel would still wake a worker that sleeps in read() for each request, so
 * the other workers stand by, away from the device, while polling succeeds at a high rate. */
#ifndef FS_LINGER_H
#define FS_LINGER_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

enum {
    LINGER_NS = 50000,
    LINGER_MISS = 3,      /* this many successful polls offset one failure */
    LINGER_DEBT_MAX = 12, /* a larger debt suspends polling */
    LINGER_PAUSE = 128,   /* for this many replies */
    LINGER_STANDBY_NS = 500000,
    LINGER_STANDBY_HITS = 12, /* successful polls in that time that keep a worker standing by */
};

struct lingering {
    _Atomic bool is_taken;
    _Atomic uint32_t hits; /* since the last failure */
    uint32_t debt, paused; /* owned by the worker that polls */
};

enum lingered { LINGERED_NOT, LINGERED_IN_VAIN, LINGERED_UNTIL_REQUEST };

/* Returns when @device has a request or LINGER_NS have passed, unless another worker polls. */
enum lingered linger_at(struct lingering *l, int device);

#endif
