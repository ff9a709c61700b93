/* fs/store/locks.h: the locks of all files as records of the store, one for each file that has any.
 *
 * Changes are the store thread's, in the batch: load a file's table, change it, store it.
 * fs/apply/apply_fence.h describes what the end of a session does to its locks. */
#ifndef FS_LOCKS_H
#define FS_LOCKS_H

#include "base/limits.h"
#include "fs/lock_table.h"
#include "fs/store/records/state.h"

/* Of memory, with all of them on one host, each waiting in a call of a KiB. */
#define LOCKS_BYTES_MAX (16 * MIB)

struct locks_scratch;                          /* two tables, and the search for deadlocks */
struct locks_scratch *locks_scratch_new(void); /* NULL: no memory */
void locks_scratch_free(struct locks_scratch *scratch);

/* The totals of all files, which have a record of their own. */
struct locks_totals {
    uint32_t cost;
    uint32_t waits; /* of fcntl locks, as a search for deadlocks looks at them */
    uint32_t uncounted; /* records with FS_LOCK_UNCOUNTED */
};

/* The table of @ino, empty if it has none: the store's own, until the next call. 0 or -errno. */
int locks_load(struct store *s, uint64_t ino, struct lock_table **table);
/* 0; ENOLCK: the table that locks_load() gave has grown beyond the limits, @file_max for this
 * file and @max for all files: do not store it; -errno. */
int locks_check_room(const struct store *s, uint32_t file_max, uint32_t max);
/* Store the changed table that locks_load() gave. 0 or -errno. */
int locks_store(struct store *s, uint64_t ino);
/* @l, which waits for what others hold in the loaded table, would wait for itself. 0, EDEADLK,
 * -errno. */
int locks_check_deadlock(struct store *s, const struct lock *l);
/* The next file from *@ino on in which @node (0: anybody) holds or waits; 0, -ENOENT, -errno. */
int locks_next(struct store *s, uint64_t node, uint64_t *ino);
/* Remove all locks and tell nobody: they were of another cluster's sessions. */
int locks_remove_all(struct store *s);

/* From a reader's snapshot. 0 or -errno. */
int locks_read(const struct store *s, MDB_txn *txn, uint64_t ino, struct lock_table *table);
int locks_read_totals(const struct store *s, MDB_txn *txn, struct locks_totals *totals);
/* Decodes only the head of the record. Returns false if the record cannot be read. */
bool locks_have_waiter(const struct store *s, MDB_txn *txn, uint64_t ino);
/* Each file's table, until @each returns non-zero, which is the result. -EBADMSG: one does not read
 * as a table. @table is room for one. */
int locks_walk(const struct store *s, MDB_txn *txn, struct lock_table *table,
               int (*each)(void *context, uint64_t ino, const struct lock_table *table),
               void *context);
/* The number of waits in @table that a search for deadlocks looks at. */
uint32_t locks_count_searched(const struct lock_table *table);

#endif
