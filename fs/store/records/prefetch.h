/* fs/store/records/prefetch.h: requests file data from the disk before it is used.
 *
 * These are hints; errors are left to the access that follows. Any thread. */
#ifndef FS_PREFETCH_H
#define FS_PREFETCH_H

#include "fs/store/records/state.h"

/* The recent readers of a store, for the detection of sequential reads. */
struct prefetch *prefetch_new(void);
void prefetch_free(struct prefetch *p);

/* The chunks of @data from @first to @last are about to be changed or copied. */
void prefetch_chunks(const struct store *s, MDB_txn *txn, uint64_t data, uint64_t first,
                     uint64_t last);
/* As prefetch_chunks(), for a read. A reader that proceeds through a file, or through files in the
 * order of their creation, also gets the chunks that follow. */
void prefetch_read(const struct store *s, MDB_txn *txn, uint64_t data, uint64_t first,
                   uint64_t last);
/* As prefetch_read(), but requests only the chunks that follow. */
void prefetch_following(const struct store *s, MDB_txn *txn, uint64_t data, uint64_t first,
                        uint64_t last);
/* As prefetch_following(), for a read that has found its chunks in memory. Requests nothing unless
 * an earlier read of the same reader has not. */
void prefetch_on_warm_read(const struct store *s, MDB_txn *txn, uint64_t data, uint64_t first,
                           uint64_t last);
/* Records a read like prefetch_following(), but leaves the request to the caller. Returns how many
 * of the following chunks of the same file are due, at most @limit. */
uint64_t prefetch_window(struct prefetch *p, uint64_t data, uint64_t first, uint64_t last,
                         uint64_t limit);
/* Up to @count of these chunks are about to be deleted. Requests only the pages whose headers LMDB
 * must read to free them. */
void prefetch_removal(const struct store *s, MDB_txn *txn, uint64_t data, uint64_t first,
                      uint64_t last, uint64_t count);

#endif
