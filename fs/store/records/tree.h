/* fs/store/records/tree.h: the LMDB calls on the trees of a store.
 *
 * Each function first verifies the pages that LMDB will use (fs/store/lmdb/guard.h). If one is
 * corrupt, it notes the damage in @s and returns MDB_CORRUPTED. Otherwise it is the LMDB function
 * of the same name, and returns LMDB's code. Changes are made in the open batch. */
#ifndef FS_TREE_H
#define FS_TREE_H

#include "fs/store/records/state.h"

int tree_get(const struct store *s, MDB_txn *txn, MDB_dbi dbi, MDB_val *key, MDB_val *value);
int tree_put(struct store *s, MDB_dbi dbi, MDB_val *key, MDB_val *value, unsigned flags);
int tree_del(struct store *s, MDB_dbi dbi, MDB_val *key);

int tree_cursor_open(const struct store *s, MDB_txn *txn, MDB_dbi dbi, MDB_cursor **cursor);
int tree_cursor_get(const struct store *s, MDB_cursor *cursor, MDB_val *key, MDB_val *value,
                    MDB_cursor_op op);
int tree_cursor_put(struct store *s, MDB_cursor *cursor, MDB_val *key, MDB_val *value,
                    unsigned flags);
/* @cursor is at @key. */
int tree_cursor_del(struct store *s, MDB_cursor *cursor, MDB_val key);

/* Verifies all pages of a tree. */
int tree_check(const struct store *s, MDB_txn *txn, MDB_dbi dbi);
/* See guard_free_lists(). */
int tree_check_free_lists(const struct store *s, uint64_t pages);

/* Returns false if the record @stored has pages of its own that differ from those that were
 * written. An earlier version of a record passes its own checksum. @bytes is @stored or a copy. */
bool tree_is_latest(const struct store *s, enum db db, MDB_val stored, const void *bytes);

#endif
