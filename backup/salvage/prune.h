/* backup/salvage/prune.h: turns the result of backup/salvage/rebuild.h into a consistent tree,
 * in which every path outside lost+found leads to the right file with the right data.
 *
 * - A file whose data may be incomplete or outdated is removed.
 * - A marked directory may have missed the removal of an entry. Unlinking or renaming changes the
 *   ctime of a file, so an older entry is kept only if its file has not changed since.
 * - An intact file without a name is put into lost+found.
 * - An inode whose permissions are uncertain is made private to its owner.
 * - Link counts and parents are recomputed. */
#ifndef BACKUP_PRUNE_H
#define BACKUP_PRUNE_H

#include "backup/salvage/losses.h"
#include "backup/salvage/rebuild.h"

/* Call after the last backup. Commits the result, and adds to @losses. Returns 0; -EILSEQ if
 * directories contain each other; or another -errno. */
int prune_tree(struct rebuild *b, struct salvage_losses *losses);

#endif
