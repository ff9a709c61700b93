/* fs/store/lmdb/lookahead.h: requests the pages of a tree shortly before a copy reads them.
 *
 * In an aged store, the order of the keys differs from the order of the pages. The kernel's
 * read-ahead then fetches mostly pages that are evicted again before the copy needs them. This
 * module walks the tree in the order of its keys, as a cursor and mdb_env_copyfd2() do, and
 * requests exactly its pages. It only gives hints, and skips invalid pages. */
#ifndef FS_LMDB_LOOKAHEAD_H
#define FS_LMDB_LOOKAHEAD_H

#include "fs/store/lmdb/page.h"
#include "fs/store/lmdb/transaction.h"

struct lookahead {
    const uint8_t *map;
    uint32_t page_size, depth;
    uint64_t page_count;
    uint64_t pages, records;     /* that the walk has passed */
    uint64_t run_first, run_end; /* adjacent pages that have not been requested yet */
    struct lookahead_level {
        struct page page;
        uint32_t next;
    } path[TRANSACTION_DEPTH_MAX];
};

/* @txn is a read transaction that outlasts @l. TRANSACTION_MAIN_DBI includes all named trees. */
void lookahead_begin(struct lookahead *l, MDB_txn *txn, MDB_dbi dbi, const uint8_t *map,
                     uint32_t page_size);
/* Reports the copy's progress, as the total of either the pages or the records that it has read. */
void lookahead_after_pages(struct lookahead *l, uint64_t pages);
void lookahead_after_records(struct lookahead *l, uint64_t records);

#endif
