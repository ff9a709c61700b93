#include "fs/store/records/page_runs.h"

#include <stdlib.h>

#include "base/assert.h"

enum { GAP_STEP = 4096 };

/* Extends @run over @next, if that starts within it or at most @gap bytes after it. */
static bool extend(struct page_run *run, struct page_run next, uint64_t gap)
{
    if (next.from < run->from || next.from > run->end + gap ||
        next.end - run->from > PAGE_RUN_SIZE_MAX)
        return false;
    if (next.end > run->end)
        run->end = next.end;
    return true;
}

bool page_runs_add(struct page_runs *p, struct page_run range)
{
    ASSERT(p->count < PAGE_RUNS_MAX);
    if (p->count == 0 || !extend(&p->runs[p->count - 1], range, 0))
        p->runs[p->count++] = range;
    return p->count == PAGE_RUNS_MAX;
}

static int compare(const void *a, const void *b)
{
    const struct page_run *x = a, *y = b;
    return (x->from > y->from) - (x->from < y->from);
}

/* Includes gaps of up to @gap_max bytes, with a total of at most @budget. Returns its remainder. */
static uint64_t close_gaps(struct page_runs *p, uint64_t gap_max, uint64_t budget)
{
    struct page_run *last = p->runs;
    for (size_t i = 1; i < p->count; i++) {
        struct page_run next = p->runs[i];
        uint64_t gap = next.from > last->end ? next.from - last->end : 0;
        if (gap <= budget && extend(last, next, gap_max))
            budget -= gap;
        else
            *++last = next;
    }
    p->count = (size_t)(last - p->runs) + 1;
    return budget;
}

void page_runs_join(struct page_runs *p)
{
    uint64_t budget = 0;
    for (size_t i = 0; i < p->count; i++)
        budget += p->runs[i].end - p->runs[i].from;
    qsort(p->runs, p->count, sizeof *p->runs, compare);
    for (uint64_t gap = GAP_STEP; gap <= PAGE_RUN_GAP_MAX && p->count > 1; gap *= 2)
        budget = close_gaps(p, gap, budget);
}
