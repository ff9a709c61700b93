/* fs/store/lmdb/stand_in.h: deletes values of one page without reading them from the disk.
 *
 * To delete such a value, LMDB looks up the page that the leaf names, and frees the page that the
 * header of that page names. A stand-in is a temporary value whose page is in the memory of the
 * write transaction. For one deletion, the leaf names the stand-in, and the header of the stand-in
 * names the value's page. LMDB then frees the same page as it otherwise would.
 *
 * Only the transaction's private copies of pages are modified, and both modifications end with the
 * deletion. Readers and the file never see them.
 *
 * This depends on mdb_cursor_del(), mdb_page_get() and mdb_ovpage_free() in LMDB's mdb.c, so it is
 * limited to the versions in which they were reviewed. */
#ifndef FS_STAND_IN_H
#define FS_STAND_IN_H

#include <lmdb.h>
#include <stdbool.h>
#include <stdint.h>

struct stand_in {
    uint8_t *page;
};

/* If this returns false, the other functions must not be used. */
bool stand_in_is_supported(void);

/* The following functions return LMDB's codes. The store must have pages of FORMAT_PAGE_SIZE. */

/* Adds a stand-in to @dbi, under a key of 17 bytes. @txn must stay so small that LMDB keeps all its
 * pages in memory (131,071 pages), and must not be committed before stand_in_remove(). */
int stand_in_add(MDB_txn *txn, MDB_dbi dbi, struct stand_in *stand_in);
int stand_in_remove(MDB_txn *txn, MDB_dbi dbi);

/* Deletes the value at @cursor, which fills the page @number of an earlier commit. @key is the key
 * that LMDB returned for it, and must lie in a leaf that the transaction has already modified. */
int stand_in_delete(const struct stand_in *stand_in, MDB_cursor *cursor, MDB_val key,
                    uint64_t number);

#endif
