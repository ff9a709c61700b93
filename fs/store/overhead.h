/* fs/store/overhead.h: the part of the store's file that the prices of space.h do not cover.
 *
 * The price of a small record assumes a leaf that is half full, but LMDB merges leaves only below a
 * quarter. The prices are replicated and cannot change, so a host subtracts the difference from the
 * capacity that it offers. */
#ifndef FS_OVERHEAD_H
#define FS_OVERHEAD_H

#include <stdint.h>

struct store;

/* Measures the last commit. Store thread, between batches. */
void overhead_measure(struct store *s);
/* The bytes by which the pages in use exceed the accounted space, or 0. Any thread. */
uint64_t store_overhead(const struct store *s);

#endif
