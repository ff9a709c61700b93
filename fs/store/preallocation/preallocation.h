/* fs/store/preallocation/preallocation.h: the space that fallocate() has promised to a file.
 *
 * A file has a set of preallocated ranges, one record each. A range begins with a chunk, because a
 * chunk has no holes before its last byte, and no two ranges share a chunk. Writes leave the ranges
 * as they are, so that random writes do not fragment them. Only a truncation, a punched hole and
 * the end of the file remove any.
 *
 * Invariant: `inode.preallocated` is what it would cost to store all bytes of the ranges that are
 * not stored, plus the price of the records. That amount is part of st_blocks, and therefore of the
 * quotas, and of `meta.space`. A write into a range thus only moves space from one account to
 * another. Stale chunks count as holes, so FS_REAP changes nothing here.
 *
 * Zeroing must work on a full filesystem, so three amounts can exceed the capacity: a record for
 * stored bytes or for the second half of a range, VERSION_OVERHEAD for a chunk that becomes a hole,
 * and zeroed chunks, which count twice while they are stale.
 *
 * Snapshots have no ranges: their space belongs to the live file (see inode_read()).
 *
 * The cost of a range depends on its stored chunks, which must be counted. A change of the ranges
 * therefore stops after a number of *steps*, and continues when it is repeated.
 *
 * Functions return 0 or -errno. Those that change an inode leave it to the caller to put it. */
#ifndef FS_STORE_PREALLOCATION_H
#define FS_STORE_PREALLOCATION_H

#include "fs/store/chunk.h"
#include "fs/store/inode.h"

enum {
    KIND_PREALLOCATION = 0x31, /* in DB_ORPHANS: inode, end of the range -> its start */
    SPACE_PREALLOCATION = 160, /* of that record, and of the inode's counters */
    STEPS_PER_DELETION = 32,   /* looking at a chunk is one step */
    SLOT_STEPS_MAX = SLOT_DELETIONS_MAX * STEPS_PER_DELETION,
};

/* Bytes of a file. It is empty unless `start` is below `end`. */
struct extent {
    uint64_t start, end;
};

/* The chunks that @e touches. */
[[nodiscard]] struct extent extent_of_chunks(struct extent e);

/* ---- reads; @txn is the batch's or a reader's ---- */

/* Finds the first range of @inode that ends after @offset. -ENOENT: there is none. */
int preallocation_find(const struct store *s, MDB_txn *txn, const struct inode *inode,
                       uint64_t offset, struct extent *range);
/* Sets *@size to the number of preallocated bytes in chunk @index. */
int preallocation_in_chunk(const struct store *s, MDB_txn *txn, const struct inode *inode,
                           uint64_t index, size_t *size);
/* The cost of the bytes of @e that are preallocated, but not stored. */
int preallocation_unused(const struct store *s, MDB_txn *txn, const struct inode *inode,
                         struct extent e, struct cost *unused);
/* Returns true if `inode->preallocated` agrees with the records. */
[[nodiscard]] bool preallocation_is_consistent(const struct store *s, MDB_txn *txn,
                                               const struct inode *inode);

/* ---- changes of the data, in the batch ---- */

struct data_change {
    struct extent chunks;
    struct cost unused; /* before the change */
};

/* These two calls must enclose each change of the stored bytes @e of a file. */
int preallocation_before_change(struct store *s, const struct inode *inode, struct extent e,
                                struct data_change *change);
int preallocation_after_change(struct store *s, struct inode *inode,
                               const struct data_change *change);
/* Adds to *@growth the space that snapshots and copies would keep if all stored chunks of @e were
 * replaced. */
int preallocation_add_kept(struct store *s, const struct inode *inode, struct extent e,
                           uint64_t *growth);

/* ---- changes of the ranges, in the batch ---- */

struct preallocation_request {
    struct extent extent;
    struct extent zeroed; /* by the same command, so these chunks need no data of their own */
    uint64_t steps;
};

struct preallocation_plan {
    struct extent range; /* with the ranges that it absorbs */
    struct cost cost;    /* of the bytes that become preallocated */
    uint64_t growth;     /* of the space, at most */
    /* Shared chunks, which get their own data. Otherwise overwriting them would need space. */
    uint32_t shared_count;
    uint64_t shared[COPY_SIZE_MAX / CHUNK_SIZE];
};

/* Plans the request @r, or as much of its beginning as its steps allow. */
int preallocation_plan(struct store *s, const struct inode *inode, struct preallocation_request r,
                       struct preallocation_plan *plan);
int preallocation_add(struct store *s, struct inode *inode, const struct preallocation_plan *plan);
/* Ends the preallocation of @e, except in a chunk that has preallocated bytes after @e. Returns 1
 * if @steps did not suffice for all of it. */
int preallocation_release(struct store *s, struct inode *inode, struct extent e, uint64_t steps);
/* For a file that is being freed: removes as many ranges as the slot may still delete. Their
 * space is released with the last one. */
int preallocation_remove_some(struct store *s, struct inode *inode);

#endif
