/* fs/store/sharing/restore_reserve.h: the space that snapshots set aside for restoring their files.
 *
 * A restored file shares the snapshot's data, but needs an inode, a name, extended attributes and
 * references of its own. For small files these cost as much as the data. An
 * estimate of this cost therefore counts as used while there is a snapshot.
 * fs/apply/apply_reserve.c decides which commands can spend it. Functions return 0 or -errno. */
#ifndef FS_STORE_RESTORE_RESERVE_H
#define FS_STORE_RESTORE_RESERVE_H

#include "fs/store/records/state.h"

int restore_reserve_read(const struct store *s, MDB_txn *txn, uint64_t *bytes);
/* The estimate for one file with one name, without its chunks. */
uint64_t restore_reserve_of_file(void);
/* The usage beyond which the reserve is not filled: 95% of the capacity. */
uint64_t restore_reserve_ceiling(const struct meta *m);

/* Sizes the reserve after a snapshot was created. */
int restore_reserve_renew(struct store *s);
/* Creates the reserve for existing snapshots that have none. */
int restore_reserve_begin(struct store *s);
/* Frees up to @bytes of the reserve. */
int restore_reserve_release(struct store *s, uint64_t bytes);

#endif
