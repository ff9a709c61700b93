/* cli/snapshot/restore/lost_data.h: keeps a restore from putting unreadable files in place.
 *
 * A file of the snapshot that has data without a good copy (fs/mirror/lost_files.h) is named and
 * not restored. Whatever has its path now stays. Finding such files means reading all data,
 * which a restore otherwise only shares. So that is done only if the host has found corrupt data,
 * or if the restore keeps no previous version. Functions return 0, or -1 after printing the error.
 */
#ifndef CLI_SNAPSHOT_RESTORE_LOST_DATA_H
#define CLI_SNAPSHOT_RESTORE_LOST_DATA_H

#include "cli/snapshot/place.h"
#include "cli/snapshot/restore/staging.h"
#include "fs/mirror/lost_files.h"
#include "fs/mirror/plan.h"

#define LOST_DATA_REMEDY                                                                           \
    "start any data host that is down and run the command again, or use another snapshot or a "    \
    "backup"
/* Follows the name of the restored object. */
#define LOST_DATA_OMITTED                                                                          \
    "is restored except for the files named above, which stay as they were; " LOST_DATA_REMEDY

/* Returns true if the daemon has found corrupt data, or cannot be asked. */
[[nodiscard]] bool lost_data_is_suspected(const char *state_dir);
/* Finds and names the lost files of the entry @name of @from, which is called @path. It is an error
 * if that leaves nothing to restore. */
[[nodiscard]] int lost_data_find(struct mirror_lost_files *l, int from, const char *name,
                                 const char *path);
/* Removes these files from the copy in @s, and puts those of @current in their places, unless that
 * is nullptr. */
[[nodiscard]] int lost_data_keep_current(const struct mirror_lost_files *l, const struct staging *s,
                                         const struct place *current);

/* A listing omits the unchanged files. A lost one must still be named, and must not replace another
 * file when its directory is renamed back. Returns -EXDEV if @p therefore needs a complete listing.
 * @only is as in struct listing_request. */
[[nodiscard]] int lost_data_check_unlisted(const char *state_dir, const struct mirror_plan *p,
                                           const char *only);

#endif
