/* consensus/links/reply_delay.h: measures how long a leader waits for a majority.
 *
 * A leader that waits long, and for several seconds, may have slow links. It then sends its mean
 * delay in each heartbeat, and the other voters compare it with their own links (comparison.h).
 * Pure. */
#ifndef CONSENSUS_LINKS_REPLY_DELAY_H
#define CONSENSUS_LINKS_REPLY_DELAY_H

#include "base/limits.h"

#define REPLY_SAMPLE_NS (100 * NS_PER_MS) /* the interval between samples */
#define REPLY_LATE_NS   (50 * NS_PER_MS)  /* a sample of at least this delay is late */

/* A leader that proposes 4 MiB/s starves no host, and a comparison would need much traffic. */
#define REPLY_BUSY_BYTES (400 * KIB) /* per sample */

enum {
    REPLY_LATE_MIN = 8, /* of the last 32 samples */
    REPLY_WEIGHT = 8,   /* a new sample has the weight 1 / REPLY_WEIGHT in the means */
};

struct reply_delay {
    uint64_t next_ns;    /* when the next sample is due */
    uint32_t late;       /* one bit per sample; bit 0 is the newest */
    uint64_t mean_ns;    /* moving average of the delay */
    uint64_t mean_bytes; /* moving average of the bytes proposed per sample */
    uint64_t bytes;      /* total bytes proposed at the last sample */
};

/* @waited_ns is the age of the oldest heartbeat or proposal that no majority has acknowledged.
 * @bytes is the total size of all proposals. */
static inline void reply_delay_sample(struct reply_delay *d, uint64_t waited_ns, uint64_t bytes,
                                      uint64_t now_ns)
{
    d->next_ns = now_ns + REPLY_SAMPLE_NS;
    d->mean_ns = (d->mean_ns * (REPLY_WEIGHT - 1) + waited_ns) / REPLY_WEIGHT;
    d->mean_bytes = (d->mean_bytes * (REPLY_WEIGHT - 1) + bytes - d->bytes) / REPLY_WEIGHT;
    d->bytes = bytes;
    d->late = d->late << 1 | (waited_ns >= REPLY_LATE_NS && d->mean_bytes < REPLY_BUSY_BYTES);
}

/* The mean delay if the leader is slow, otherwise 0. Each quarter of the last 32 samples must have
 * a late one, so that a single interruption does not count. */
static inline uint64_t reply_delay_ns(const struct reply_delay *d)
{
    for (uint32_t shift = 0; shift < 32; shift += 8) {
        if ((d->late >> shift & 0xff) == 0)
            return 0;
    }
    return __builtin_popcount(d->late) >= REPLY_LATE_MIN ? d->mean_ns : 0;
}

#endif
