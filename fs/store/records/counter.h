/* fs/store/records/counter.h: records of DB_HISTORY that hold one number. A counter of 0 has no
 * record. Functions return 0 or -errno. */
#ifndef FS_STORE_COUNTER_H
#define FS_STORE_COUNTER_H

#include "fs/store/records/record.h"

enum { COUNTER_SIZE = 8 };

int counter_read(const struct store *s, MDB_txn *txn, MDB_val key, uint64_t *value);
/* Changes a counter in the batch. -EIO: it would become negative. */
int counter_add(struct store *s, MDB_val key, int64_t change);

#endif
