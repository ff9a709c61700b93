/* fs/fuse/linger.h: a worker that has answered a call looks out for the next one before it sleeps.
 *
 * A program whose calls are answered at once makes the next within microseconds. Waking a processor
 * that has just gone idle takes longer than serving the call, above all in a virtual machine. One
 * worker lingers at a time. Where that is often in vain, because programs are slower or need the
 * very processor that lingers, it is left off for a while. It does not yield: on a busy machine a
 * thread that does so is served late afterwards. Any worker. */
#ifndef FS_LINGER_H
#define FS_LINGER_H

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

enum {
    LINGER_NS = 50000,
    LINGER_MISS = 3,      /* so many requests that came in time make up for one that did not */
    LINGER_DEBT_MAX = 12, /* beyond it ... */
    LINGER_PAUSE = 128,   /* ... nobody lingers after so many answers */
};

struct lingering {
    _Atomic bool is_taken;
    uint32_t debt, paused; /* of the worker that has taken it */
};

enum lingered { LINGERED_NOT, LINGERED_IN_VAIN, LINGERED_UNTIL_REQUEST };

/* Returns once @device has a request, LINGER_NS have passed, or at once. */
enum lingered linger_at(struct lingering *l, int device);

#endif
