#include "base/histogram.h"

#include "base/assert.h"

#define EXACT       4 /* buckets of one microsecond; and buckets of each doubling after them */
#define EXACT_SHIFT 2 /* its logarithm */

static uint32_t bucket_of(uint64_t us)
{
    if (us < EXACT)
        return (uint32_t)us;
    uint32_t log = 63 - (uint32_t)__builtin_clzll(us);
    uint32_t quarter = (uint32_t)(us >> (log - EXACT_SHIFT)) % EXACT;
    uint32_t index = (log - EXACT_SHIFT + 1) * EXACT + quarter;
    return index < HISTOGRAM_BUCKETS ? index : HISTOGRAM_BUCKETS - 1;
}

/* Times in bucket @index are at least this. */
static uint64_t floor_us(uint32_t index)
{
    if (index < EXACT)
        return index;
    return (uint64_t)(EXACT + index % EXACT) << (index / EXACT - 1);
}

uint64_t histogram_bound_us(uint32_t index)
{
    ASSERT(index < HISTOGRAM_BUCKETS);
    return index == HISTOGRAM_BUCKETS - 1 ? UINT64_MAX : floor_us(index + 1);
}

void histogram_add(struct histogram *h, uint64_t took_ns)
{
    atomic_fetch_add_explicit(&h->sum_ns, took_ns, memory_order_relaxed);
    atomic_fetch_add_explicit(&h->buckets[bucket_of(took_ns / 1000)], 1, memory_order_relaxed);
}

void histogram_view(const struct histogram *h, struct histogram_view *view)
{
    view->count = 0;
    view->sum_ns = atomic_load_explicit(&h->sum_ns, memory_order_relaxed);
    for (uint32_t i = 0; i < HISTOGRAM_BUCKETS; i++) {
        view->buckets[i] = atomic_load_explicit(&h->buckets[i], memory_order_relaxed);
        view->count += view->buckets[i];
    }
}

void histogram_view_subtract(struct histogram_view *v, const struct histogram_view *before)
{
    v->count -= before->count;
    v->sum_ns -= before->sum_ns;
    for (uint32_t i = 0; i < HISTOGRAM_BUCKETS; i++)
        v->buckets[i] -= before->buckets[i];
}

uint64_t histogram_percentile_us(const struct histogram_view *v, double percent)
{
    double wanted = (double)v->count * percent / 100, below = 0;
    for (uint32_t i = 0; i < HISTOGRAM_BUCKETS; i++) {
        double here = (double)v->buckets[i];
        if (here == 0 || below + here < wanted) {
            below += here;
            continue;
        }
        uint64_t from = floor_us(i);
        if (i == HISTOGRAM_BUCKETS - 1)
            return from; /* at least: it has no end */
        double width = (double)(histogram_bound_us(i) - from);
        return from + (uint64_t)(width * (wanted - below) / here); /* as if spread evenly */
    }
    return 0;
}
