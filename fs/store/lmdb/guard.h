/* fs/store/lmdb/guard.h: verifies the pages that an LMDB call will use, before the call.
 *
 * A corrupt page can hide records, show earlier ones, crash LMDB, or be copied into a new page. The
 * guard therefore follows the same path through the tree as LMDB will, and compares each page with
 * its checksum (checksums.h). A thread hashes a page about once in each transaction.
 *
 * The checks return 0, or the number of a corrupt page plus 1. They pass in an environment without
 * a guard, such as the write buffer. Any thread. */
#ifndef FS_LMDB_GUARD_H
#define FS_LMDB_GUARD_H

#include <lmdb.h>

#include "fs/store/lmdb/checksums.h"

/* Guards the open @env, which has no transaction yet. Frees @c if it fails. Returns 0 or -errno. */
int guard_attach(MDB_env *env, const uint8_t *map, struct checksums *c);
/* Call after paxfs itself has written the meta pages. */
void guard_accept_metas(MDB_env *env);
/* Call before @env is closed. Frees the checksums. */
void guard_detach(MDB_env *env);
/* Returns NULL if @env has no guard. */
struct checksums *guard_checksums(MDB_env *env);

/* This thread begins to use @txn. Pages that it has verified before are verified again. */
void guard_begin(MDB_txn *txn);

/* Before any use of a named tree. The other checks include this one. */
uint64_t guard_roots(MDB_txn *txn);
/* Before mdb_get(). */
uint64_t guard_get(MDB_txn *txn, MDB_dbi dbi, MDB_val key);
/* Before mdb_cursor_get() with the same @key and @op. */
uint64_t guard_move(MDB_cursor *cursor, const MDB_val *key, MDB_cursor_op op);
/* Before a value of @size bytes is stored. */
uint64_t guard_put(MDB_txn *txn, MDB_dbi dbi, MDB_val key, size_t size);
uint64_t guard_delete(MDB_txn *txn, MDB_dbi dbi, MDB_val key);
/* Before changes of the main database that load lists with at most @pages free pages. */
uint64_t guard_free_lists(MDB_txn *txn, uint64_t pages);
/* All pages of a tree; for TRANSACTION_FREE_DBI, also those of its lists. */
uint64_t guard_tree(MDB_txn *txn, MDB_dbi dbi);

#endif
