#include "fs/store/records/page_runs.h"

#include <criterion/criterion.h>

#define PAGE UINT64_C(4096)

static struct page_runs p;

static bool add(uint64_t first, uint64_t count)
{
    return page_runs_add(&p, (struct page_run){first * PAGE, (first + count) * PAGE});
}

static void expect_run(size_t index, uint64_t first, uint64_t count)
{
    cr_assert_lt(index, p.count);
    cr_expect_eq(p.runs[index].from, first * PAGE);
    cr_expect_eq(p.runs[index].end, (first + count) * PAGE);
}

Test(page_runs, no_range_gives_no_run)
{
    page_runs_join(&p);
    cr_expect_eq(p.count, 0);
}

Test(page_runs, adjacent_pages_in_any_order_form_runs_of_1_mib)
{
    for (uint64_t i = 0; i < PAGE_RUNS_MAX; i++)
        cr_assert_eq(add(i * 37 % PAGE_RUNS_MAX, 1), i + 1 == PAGE_RUNS_MAX);
    page_runs_join(&p);
    cr_expect_eq(p.count, PAGE_RUNS_MAX / 256);
    for (size_t i = 0; i < p.count; i++)
        expect_run(i, 256 * i, 256);
}

Test(page_runs, a_range_within_a_run_does_not_shorten_it)
{
    add(12, 1);
    add(10, 8);
    add(11, 1);
    page_runs_join(&p);
    cr_expect_eq(p.count, 1);
    expect_run(0, 10, 8);
}

Test(page_runs, a_long_gap_is_not_read)
{
    add(0, 50);
    add(66, 50);
    add(133, 50);
    page_runs_join(&p);
    expect_run(0, 0, 116);
    expect_run(1, 133, 50);
}

Test(page_runs, the_shortest_gaps_are_read_until_the_bytes_would_double)
{
    add(0, 1);
    add(5, 1);
    add(7, 1);
    add(10, 1);
    page_runs_join(&p);
    expect_run(0, 0, 1);
    expect_run(1, 5, 6);
}
