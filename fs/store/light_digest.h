/* fs/store/light_digest.h: the digest that a store would have if all its chunks were stubs
 * (fs/store/records/chunk_stub.h). It is equal on full and light stores that have applied the same
 * slots.
 *
 * A full store keeps the difference between its two sums in `meta.light`.
 * A scan adds the existing chunks in key order, and each change adjusts the difference if the scan
 * has passed its key. Functions return 0 or -errno. */
#ifndef FS_STORE_LIGHT_DIGEST_H
#define FS_STORE_LIGHT_DIGEST_H

#include "fs/store/records/state.h"

enum { LIGHT_SCAN_STEP = 4096, LIGHT_SCAN_PIECE = 32 }; /* chunks */
/* Apply waits for a step, and in a cold store each small chunk can take a disk read. */
#define LIGHT_SCAN_NS (20 * NS_PER_MS)

/* Sets @digest to zero while the scan is incomplete. */
void light_digest_fold(const struct meta *m, uint64_t digest[2]);
/* True if the scan is incomplete, and no corrupt record is known. Store thread. */
bool light_digest_can_scan(const struct store *s);
/* Adds up to @count chunks, in the open batch. Stops before a corrupt record, which it notes. */
int light_digest_scan(struct store *s, uint64_t count);
/* Scans one step, but begins no further piece after the time @until_ns. */
int light_digest_step(struct store *s, uint64_t until_ns);
/* Compares @sum with the chunks that it covers in @txn. -EBADMSG: it is wrong. Any thread. */
int light_digest_check(const struct store *s, MDB_txn *txn, const struct light_sum *sum);

#endif
