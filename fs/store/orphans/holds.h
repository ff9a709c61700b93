/* fs/store/orphans/holds.h: the record of an orphan that a host may have open.
 *
 * The cluster cannot know which files an absent host has open, so it keeps all that the host could
 * have. An orphan whose holders (fs/store/orphans/holders.h) are all absent is *waiting*; any other
 * is *held*. A waiting file counts toward no quota, and its space counts as free. When a change
 * needs that space, FS_RECLAIM frees the file that was deleted last, because a file that was
 * deleted before the outage is the most likely to be in use.
 *
 * The files of a host that returns remain waiting, so that the usage does not jump. The host then
 * reports each of them with FS_HOLD or FS_FORGET (node/space/orphan_review.h), and no file is
 * reclaimed until it has finished.
 *
 * The two states have separate records, so work on held files does not depend on the number of
 * waiting ones. Functions return 0 or -errno, and change the open batch. One that has @released
 * sets it to an inode that has lost its last holder and that the caller must free, or to 0. */
#ifndef FS_STORE_ORPHANS_HOLDS_H
#define FS_STORE_ORPHANS_HOLDS_H

#include "fs/store/orphans/garbage.h"
#include "fs/store/orphans/holders.h"
#include "fs/store/orphans/waiting_price.h"

struct hold {
    uint64_t ino;
    bool is_waiting;
    /* The amounts that the totals and the quota contain for a waiting file. */
    uint64_t quota, bytes;
    struct waiting_price price;
    struct holders holders;
};

/* ---- reads, also from a read transaction; -ENOENT: there is no such record ---- */

int hold_read(const struct store *s, MDB_txn *txn, enum orphan_kind kind, uint64_t ino,
              struct hold *h);
/* Reads the first record of @kind, HELD or WAITING, whose inode is at least @ino. */
int hold_seek(const struct store *s, MDB_txn *txn, enum orphan_kind kind, uint64_t ino,
              struct hold *h);
/* Finds the first waiting file at or after (*@slot, *@ino), by descending slot of its deletion and
 * then by ascending inode. */
int hold_seek_in_order(const struct store *s, MDB_txn *txn, uint64_t *slot, uint64_t *ino);

/* ---- changes of one orphan ---- */

/* Records the new orphan @ino. With @only_node, no other host can have it open. */
int hold_add(struct store *s, uint64_t ino, uint64_t only_node, uint64_t *released);
/* Removes the record of @ino, whatever its holders. -ENOENT: there is none. */
int hold_remove(struct store *s, uint64_t ino);
/* @node does not have @ino open. An unknown inode is ignored, also by the next two functions. */
int hold_forget(struct store *s, uint64_t ino, uint64_t node, uint64_t *released);
/* @node has returned, and uses the waiting file @ino. */
int hold_resume(struct store *s, uint64_t ino, uint64_t node);
/* Call after the orphan @inode has changed. */
int hold_on_changed(struct store *s, const struct inode *inode);

/* ---- changes of many orphans, which FS_REAP continues ---- */

/* Checks the holders of all held files, and with @includes_waiting of all others too. */
int holds_begin_sweep(struct store *s, bool includes_waiting);
/* The snapshot of @slot has been deleted, which can raise the prices of waiting files. */
int holds_on_snapshot_deleted(struct store *s, uint64_t slot);
/* These take one step, which counts as one deletion. -ENOENT: nothing is to be done. */
int holds_sweep_held(struct store *s, uint64_t *released);
int holds_sweep_waiting(struct store *s, uint64_t *released);

#endif
