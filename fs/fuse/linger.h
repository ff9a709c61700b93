/* fs/fuse/linger.h: how a worker waits for the next request. Both rules are only optimizations.
 *
 * Polling. A program whose call returns immediately makes the next call within microseconds. Waking
 * a processor that has just become idle takes longer than serving the call, especially in a virtual
 * machine, so one worker polls briefly after its reply. If polling often fails, because programs
 * are slower or need this processor, it is suspended for a while. The worker does not yield,
 * because a busy scheduler then delays it.
 *
 * Standing by. The kernel gives each request to the worker that has slept longest in read(). That
 * costs a context switch and cold caches, and gains nothing if one thread makes all the calls. Then
 * all workers but the first stay away from the device, until a second caller appears or the
 * requests stop, which includes the case that the first worker is blocked.
 *
 * Measured gain (bench/beside on a follower of three hosts): without this module, reads are 31 %
 * slower, and synced appends 9 %. */
#ifndef FS_LINGER_H
#define FS_LINGER_H

#include <stdatomic.h>
#include <stdint.h>

/* On one core, polling costs 2 %. With sched_yield, creates on a busy machine run at half speed.
 * Standing by alone makes small changes 5 to 10 % faster (bench/beside). */
enum {
    LINGER_NS = 50000,
    LINGER_MISS = 3,             /* this many successful polls offset one failure */
    LINGER_DEBT_MAX = 12,        /* a larger debt suspends polling */
    LINGER_PAUSE = 128,          /* for this many replies */
    LINGER_RUN_MIN = 16,         /* requests by one thread after which workers stand by */
    LINGER_STANDBY_NS = 2000000, /* between two checks of a worker that stands by */
    LINGER_READ_MAX = 16384,     /* a larger READ is read-ahead, which workers serve in parallel */
};

struct lingering {
    _Atomic bool is_taken;
    uint32_t debt, paused;   /* owned by the worker that polls */
    _Atomic uint32_t caller; /* of the latest request */
    _Atomic uint64_t run;    /* consecutive requests by that caller */
};

struct fuse_in_header;

enum lingered { LINGERED_NOT, LINGERED_IN_VAIN, LINGERED_UNTIL_REQUEST };

/* Returns when @device has a request or LINGER_NS have passed, unless another worker polls. */
enum lingered linger_at(struct lingering *l, int device);

/* Call for every request. Its arguments follow @in. */
void linger_on_request(struct lingering *l, const struct fuse_in_header *in);
/* Sleeps while one thread keeps the other workers busy, or until a signal arrives. Returns false if
 * it has not slept. One worker must never call this. */
bool linger_stand_by(struct lingering *l);

#endif
