/* tests/unit/base/histogram.c: durations in buckets, and what can be told from them. */
#include <criterion/criterion.h>

#include "base/histogram.h"
#include "base/limits.h"

static struct histogram_view look(const struct histogram *h)
{
    struct histogram_view v;
    histogram_view(h, &v);
    return v;
}

static uint32_t bucket_with(uint64_t us)
{
    struct histogram h = {0};
    histogram_add(&h, us * 1000);
    struct histogram_view v = look(&h);
    uint32_t index = 0;
    while (!v.buckets[index])
        index++;
    return index;
}

Test(histogram, puts_each_duration_just_below_the_bound_of_its_bucket)
{
    uint64_t from = 0;
    for (uint32_t i = 0; i < HISTOGRAM_BUCKETS - 1; i++) {
        uint64_t bound = histogram_bound_us(i);
        cr_assert_gt(bound, from);
        cr_expect_eq(bucket_with(from), i, "%lu us", from);
        cr_expect_eq(bucket_with(bound - 1), i, "%lu us", bound - 1);
        cr_expect(bound <= 4 || (bound - from) * 4 <= from, "wider than a quarter: %lu us", from);
        from = bound;
    }
    cr_expect_geq(from, 120 * NS_PER_S / 1000);
    cr_expect_eq(bucket_with(from), HISTOGRAM_BUCKETS - 1);
    cr_expect_eq(bucket_with(UINT64_MAX / 1000), HISTOGRAM_BUCKETS - 1);
}

Test(histogram, tells_percentiles_to_an_eighth)
{
    struct histogram h = {0};
    for (uint64_t us = 1; us <= 10000; us++)
        histogram_add(&h, us * 1000);
    struct histogram_view v = look(&h);
    cr_expect_eq(v.count, 10000);
    cr_expect_eq(v.sum_ns, 10000ULL * 10001 / 2 * 1000);
    static const double percents[] = {1, 10, 50, 90, 99, 100};
    for (size_t i = 0; i < ARRAY_COUNT(percents); i++) {
        double told = (double)histogram_percentile_us(&v, percents[i]), is = percents[i] * 100;
        cr_expect(told > is * 7 / 8 && told < is * 9 / 8, "%g%%: %g us", percents[i], told);
    }
}

Test(histogram, that_is_empty_has_no_percentile)
{
    struct histogram_view none = {0};
    cr_expect_eq(histogram_percentile_us(&none, 99), 0);
}

Test(histogram, differs_between_two_looks_by_what_came_between)
{
    struct histogram h = {0};
    histogram_add(&h, 5 * NS_PER_S);
    struct histogram_view before = look(&h);
    histogram_add(&h, 2000);
    histogram_add(&h, 2000);
    struct histogram_view v = look(&h);
    histogram_view_subtract(&v, &before);
    cr_expect_eq(v.count, 2);
    cr_expect_eq(v.sum_ns, 4000);
    cr_expect_leq(histogram_percentile_us(&v, 100), 3);
    struct histogram between = {0};
    histogram_add(&between, 2000);
    histogram_add(&between, 2000);
    struct histogram_view expected = look(&between);
    cr_expect_arr_eq(&v, &expected, sizeof v);
}
