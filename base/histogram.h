/* base/histogram.h: how long something took, each time: counts in fixed buckets. Any thread may
 * add, without a lock; who looks gets a copy.
 *
 * Buckets are microseconds wide below 4 us; from there on each doubling has four, so that a
 * percentile is off by an eighth at most. The last one has all that took longer than two minutes.
 * They only grow: what happened between two looks is the difference of the copies. */
#ifndef BASE_HISTOGRAM_H
#define BASE_HISTOGRAM_H

#include <stdatomic.h>
#include <stdint.h>

enum { HISTOGRAM_BUCKETS = 105 };

struct histogram {
    _Atomic uint64_t sum_ns;
    _Atomic uint64_t buckets[HISTOGRAM_BUCKETS];
};

struct histogram_view {
    uint64_t count, sum_ns;
    uint64_t buckets[HISTOGRAM_BUCKETS];
};

void histogram_add(struct histogram *h, uint64_t took_ns);
void histogram_view(const struct histogram *h, struct histogram_view *view);

/* Times in bucket @index are less than this; UINT64_MAX: it is the last one. */
uint64_t histogram_bound_us(uint32_t index);

/* @v loses what @before had, an earlier look at the same histogram: the time between is left. */
void histogram_view_subtract(struct histogram_view *v, const struct histogram_view *before);
/* @percent of all, 0..100, took no longer than this; 0: there are none. */
uint64_t histogram_percentile_us(const struct histogram_view *v, double percent);

#endif
