/* fs/store/read/writers.h: the hosts that have written a file and have not reported its close, and
 * the hosts that want close events (fs/fuse/inotify/README.md).
 *
 * The records are not charged, so that they never make a
 * write fail. Functions return 0 or -errno. */
#ifndef FS_STORE_WRITERS_H
#define FS_STORE_WRITERS_H

#include "fs/store/records/state.h"

/* In place of an inode number: the hosts that want close events. */
#define WRITERS_AUDIENCE UINT64_C(0)

enum { KIND_WRITERS = 0x30 }; /* fs/store/records/kind_key.h */

struct node_set {
    uint32_t count;
    uint64_t nodes[SESSIONS_MAX];
};

bool node_set_has(const struct node_set *set, uint64_t node);
/* These return true if @set has changed. A full set stays as it is. */
bool node_set_add(struct node_set *set, uint64_t node);
bool node_set_remove(struct node_set *set, uint64_t node);

/* @set is empty if there is no record, and after an error. */
int writers_get(const struct store *s, MDB_txn *txn, uint64_t ino, struct node_set *set);
int writers_read(const struct store_reader *r, uint64_t ino, struct node_set *set);
/* Finds the first record from *@ino on, and sets *@ino to its number. -ENOENT: there is none. */
int writers_seek(const struct store *s, MDB_txn *txn, uint64_t *ino, struct node_set *set);
/* Changes the open batch. An empty @set removes the record, which must exist. */
int writers_put(struct store *s, uint64_t ino, const struct node_set *set);

#endif
