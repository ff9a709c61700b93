/* fs/apply/apply_reserve.h: lets commands spend the restore reserve
 * (fs/store/sharing/restore_reserve.h).
 *
 * A restore consists of ordinary calls, and only its FS_SNAPSHOT_COPY commands can be recognized.
 * Above the reserve's ceiling, such a copy is paid from the reserve together with the inode and the
 * name of its file, so that a restore does not fill the filesystem. Directories and empty files
 * involve no copy. Any command that stores no file data therefore spends the reserve instead of
 * failing with ENOSPC. */
#ifndef FS_APPLY_RESERVE_H
#define FS_APPLY_RESERVE_H

#include "fs/apply/apply.h"

/* Runs @perform, updates the reserve, and returns the result of @perform or -errno. */
int apply_with_reserve(struct apply *a, int (*perform)(struct apply *a));

#endif
