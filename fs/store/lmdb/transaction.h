/* fs/store/lmdb/transaction.h: read-only access to the private fields of an LMDB transaction and
 * its cursors.
 *
 * To verify a page before LMDB uses it, paxfs must know the roots of the trees, the pages that a
 * write transaction has in memory, and the position of a cursor. lmdb.h provides none of them;
 * MDB_GET_CURRENT changes the effect of the MDB_NEXT that follows a deletion. */
#ifndef FS_LMDB_TRANSACTION_H
#define FS_LMDB_TRANSACTION_H

#include <lmdb.h>
#include <stdint.h>

/* LMDB's own trees: the lists of free pages, and the roots of the named trees. */
enum { TRANSACTION_FREE_DBI = 0, TRANSACTION_MAIN_DBI = 1 };

/* Returns false if the fields are not where this module expects them. */
bool transaction_has_known_layout(MDB_txn *txn);
bool transaction_writes(const MDB_txn *txn);
/* The number of pages in the file, including those that @txn has added. */
uint64_t transaction_page_count(const MDB_txn *txn);
/* Returns PAGE_NONE if the tree is empty, or if LMDB will refuse to use it. */
uint64_t transaction_root(MDB_txn *txn, MDB_dbi dbi);
/* Returns the page @number if @txn has modified it and not written it yet, or NULL. */
const uint8_t *transaction_dirty_page(const MDB_txn *txn, uint64_t number);
/* The number of such pages; all pages of one value count as one. */
uint64_t transaction_dirty_count(const MDB_txn *txn);

enum { TRANSACTION_DEPTH_MAX = 32 }; /* of a tree */

/* The pages from the root to a cursor's leaf, and the index of the cursor's node in each. */
struct cursor_path {
    uint32_t depth; /* 0 if the cursor has no position */
    const uint8_t *const *pages;
    const uint16_t *indexes;
};
struct cursor_path transaction_cursor_path(const MDB_cursor *cursor);

#endif
