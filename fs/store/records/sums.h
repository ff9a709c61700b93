/* fs/store/records/sums.h: the sums of the record hashes of key ranges, in the local table
 * LOCAL_SUMS.
 *
 * A range ends at each key for which range_is_boundary() holds, so hosts agree on the ranges
 * wherever they have the same keys. The table is current in a snapshot if it names that snapshot's
 * `meta.sum`. Otherwise, or if an entry is corrupt, it is cleared and built again in steps. Keys
 * beyond the last entry of a tree have no sum yet, and are scanned instead.
 *
 * The sums only direct a comparison. A wrong sum hides a difference, which the digest then reveals.
 * Functions return 0 or -errno. */
#ifndef FS_LOCAL_SUMS_H
#define FS_LOCAL_SUMS_H

#include "fs/store/records/range.h"

/* ---- any thread ---- */

/* @meta is that of @txn. */
bool sums_are_current(const struct store *s, MDB_txn *txn, const struct meta *meta);
/* Has the result of range_cut(), but scans only the records that have no usable sum. */
int sums_walk(const struct range_source *from, struct range range, range_each *each, void *context);
/* Compares every stored sum with the records, and counts the entries that are wrong or corrupt. */
int sums_check(const struct range_source *from, uint64_t *wrong);

/* ---- the store thread ---- */

/* Sets up the journal from the open batch, after `meta` was read. */
void sums_load(struct store *s);
/* Returns true if the store can have sums: it is a full store with local tables, and no
 * corrupt record stands in the way of rebuilding them. */
bool sums_are_kept(const struct store *s);
/* Returns true if the table lacks committed changes. */
bool sums_are_behind(const struct store *s);
/* Adds the journal to the table, in the open batch. With @builds, also sums up to some thousand
 * records that have no sum yet. Call sums_written() if the batch is committed. */
int sums_write(struct store *s, bool builds);
void sums_written(struct store *s);

#endif
