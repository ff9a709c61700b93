/* fs/store/orphans/waiting_check.h: verifies the records of waiting files against each other. */
#ifndef FS_STORE_ORPHANS_WAITING_CHECK_H
#define FS_STORE_ORPHANS_WAITING_CHECK_H

#include "fs/store/records/state.h"

/* Returns 0, -EBADMSG if the totals, the order or the inodes do not match the records, or -errno.
 */
int waiting_check(const struct store *s, MDB_txn *txn);

#endif
