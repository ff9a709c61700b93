/* fs/store/records/page_runs.h: joins the ranges of a file into few disk requests.
 *
 * The kernel submits the reads of each madvise(MADV_WILLNEED) separately, and many volumes limit
 * the requests per second. So ranges are collected, sorted, and joined into runs. A run includes
 * short gaps, because a large file in an aged store lies between the pages of other files. Pure.
 *
 * Measured gain (bench/requests): a cold read needs 8 instead of 39 requests per MiB in a fresh
 * store, and 26 to 59 instead of 103 to 186 in an aged one, where it reads 1.7 times the bytes. */
#ifndef FS_PAGE_RUNS_H
#define FS_PAGE_RUNS_H

#include <stddef.h>
#include <stdint.h>

enum {
    PAGE_RUNS_MAX = 1024,
    PAGE_RUN_SIZE_MAX = 1 << 20,
    PAGE_RUN_GAP_MAX = 64 << 10,
};

/* The bytes from @from to @end. */
struct page_run {
    uint64_t from, end;
};

/* Only `count` must be initialized. */
struct page_runs {
    size_t count;
    struct page_run runs[PAGE_RUNS_MAX];
};

/* Returns true if @p is now full. */
bool page_runs_add(struct page_runs *p, struct page_run range);
/* Sorts and joins the ranges. Gaps are included, shortest first, while their total size does not
 * exceed that of the ranges, so that at most twice the requested bytes are read. */
void page_runs_join(struct page_runs *p);

#endif
