/* fs/store/maintenance/fsck_shared.h: recounts the references to shared chunks, and their space
 * (fs/store/shared_chunks.h). It compares sums of hashes, so it needs no memory per chunk. */
#ifndef FS_STORE_FSCK_SHARED_H
#define FS_STORE_FSCK_SHARED_H

#include "fs/store/records/state.h"

struct shared_recount {
    uint64_t chunks;
    uint64_t number_sum; /* of the XXH3 hashes of their numbers */
    uint64_t held;       /* the space of those to which only snapshots refer */
};

/* Returns NULL, or a description of the first problem. */
const char *fsck_shared(const struct store *s, MDB_txn *txn, struct shared_recount *found);
/* The space outside the snapshots' totals for which a record of DB_HISTORY stands: a shared chunk
 * of live files, or the restore reserve. */
uint64_t fsck_shared_space(const struct store *s, MDB_txn *txn, MDB_val key, MDB_val value);

#endif
