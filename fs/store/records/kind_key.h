/* fs/store/records/kind_key.h: the keys of orphan and quota records in DB_ORPHANS, which consist of
 * a kind and a number. */
#ifndef FS_STORE_KIND_KEY_H
#define FS_STORE_KIND_KEY_H

#include "fs/store/records/record.h"

enum { KIND_KEY_SIZE = 1 + 8 };

MDB_val kind_key(uint8_t bytes[KIND_KEY_SIZE], unsigned kind, uint64_t number);
/* Finds the first record of @kind whose number is at least *@number, and sets *@number to its
 * number. Returns 0, -ENOENT or -errno. */
int kind_key_seek(const struct store *s, MDB_txn *txn, unsigned kind, uint64_t *number,
                  MDB_val *value);

#endif
