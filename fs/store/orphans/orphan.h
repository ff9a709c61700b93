/* fs/store/orphans/orphan.h: inodes without a name that somebody may still use, and what is left of large
 * ones.
 *
 * An orphan remembers which hosts may hold it (fs/store/orphans/holds.h). When the last of them has
 * let go it is freed; the data of a large one becomes garbage, and so does what one slot cannot
 * free: FS_REAP frees it in bounded steps. All in the batch; 0 or -errno. */
#ifndef FS_ORPHAN_H
#define FS_ORPHAN_H

#include "fs/store/inode.h"

/* @inode has lost its last name and was put. */
int orphan_add(struct store *s, struct inode *inode);
/* @inode was made without a name, by @node, which alone can hold it. */
int orphan_add_tmpfile(struct store *s, const struct inode *inode, uint64_t node);
/* @ino gets a name. -ENOENT: nobody holds it any more, and it is about to be freed. */
int orphan_adopt(struct store *s, uint64_t ino);
/* @node lets go of @ino; unknown ones are ignored. */
int orphan_forget(struct store *s, uint64_t ino, uint64_t node);
/* @node lets go of all it holds: its former session ended. They may be many: FS_REAP looks. */
int orphan_forget_all(struct store *s, uint64_t node);
/* The orphans that @node may hold, except waiting ones: numbers >= @from, ascending, at most @room.
 * How many, or -errno. */
int64_t orphan_list(const struct store *s, MDB_txn *txn, uint64_t node, uint64_t from,
                    uint64_t *inos, size_t room);
/* Free garbage of any kind, as much as the slot may still delete. */
int orphan_reap(struct store *s);
/* Continues to check and price the waiting files, within the same bound. */
int orphan_reap_waiting(struct store *s);
/* Frees the waiting file that was deleted last. -ENOENT: there is none. */
int orphan_reclaim(struct store *s);
/* Make @inode's chunks garbage under their own number and give @inode a new, empty data id: a large
 * file is emptied in no time. The caller puts the inode. */
int orphan_shed_data(struct store *s, struct inode *inode, uint64_t new_id);
/* The inode has so much data that one slot cannot free it. */
bool orphan_is_large(const struct inode *inode);

#endif
