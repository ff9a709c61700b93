/* fs/store/versions.h: saves the records that snapshots see, before they change.
 *
 * The tables of inodes, names, chunks, extended attributes and truncations call these functions.
 * The first change of a key after the newest snapshot saves its value or its absence as a version
 * of that snapshot; fs/store/records/past.h has the format and the rule for reading. Each version
 * is also listed in an index by snapshot, for the sweep and for `diff`.
 *
 * A version costs the price of its record (fs/store/space.h) plus VERSION_OVERHEAD. Creating a
 * snapshot reserves this overhead for every record, and the price of every inode. Removing a record
 * or changing an inode therefore never needs more space.
 *
 * Functions work in the batch, do nothing while there is no snapshot, and return 0 or -errno. Those
 * that save a version invalidate views of the batch. */
#ifndef FS_VERSIONS_H
#define FS_VERSIONS_H

#include "fs/store/records/chunk_reference.h"
#include "fs/store/tree_snapshots.h"

enum { VERSION_OVERHEAD = 192 };

/* Call before the record @key is added or replaced. */
int versions_before_put(struct store *s, enum db db, MDB_val key);
/* Call before it is removed. */
int versions_before_remove(struct store *s, enum db db, MDB_val key);
/* The same for a chunk that has not been part of any named file since @slot. Snapshots that were
 * created after that slot do not keep it. */
int versions_before_free(struct store *s, MDB_val key, uint64_t slot);
/* Adds to *@growth the space that the next change of @key takes, beyond that of the change itself.
 */
int versions_add_growth(struct store *s, enum db db, MDB_val key, uint64_t *growth);

/* The space that a version of the record @old takes; NULL stands for an absent record. */
uint64_t versions_price(enum db db, MDB_val key, const struct record *old);
/* The reserve that a snapshot of the present state needs. */
uint64_t versions_reserve_needed(const struct store *s);
/* The same for the state that @txn reads, given its counters. */
uint64_t versions_reserve_in(const struct store *s, MDB_txn *txn, uint64_t inodes,
                             uint64_t saved_chunks);
void versions_set_reserve(struct store *s, uint64_t reserve);

/* Allocates the serial number of a new saved or shared chunk. Also works without a snapshot. */
uint64_t versions_take_chunk_number(struct store *s);
/* Stores the chunk @old again under SAVED_CHUNKS_ID and @number. Also works without a snapshot. */
int versions_copy_chunk(struct store *s, MDB_val key, const struct record *old, uint64_t number);
/* Turns the saved chunk that the snapshot of @slot reads for @key into the shared chunk *@ref. The
 * data stays in place, and the version gets a reference to it. */
int versions_share_chunk(struct store *s, MDB_val key, uint64_t slot, struct chunk_reference *ref);

/* An entry of the index. */
struct version_entry {
    uint64_t slot, price;
    enum db db;
    struct history_key key; /* in `db` */
};

/* Moves @e to the next entry of the snapshot e->slot, in the order of databases and keys. Start
 * with an empty key. -ENOENT at the end. Also for read transactions. */
int versions_next(const struct store *s, MDB_txn *txn, struct version_entry *e);
/* Sets *@is_needed if the older snapshot @older reads the version @e. Also for read transactions.
 */
int versions_is_needed(const struct store *s, MDB_txn *txn, const struct version_entry *e,
                       const struct tree_snapshot *older, bool *is_needed);
/* Sets @ref if the version @e is a reference, and otherwise clears it. Also for read transactions.
 */
int versions_reference(const struct store *s, MDB_txn *txn, const struct version_entry *e,
                       struct chunk_reference *ref);

/* Frees the versions of deleted snapshots, or passes them to older snapshots that need them, as far
 * as the slot may still delete records. */
int versions_sweep(struct store *s);

#endif
