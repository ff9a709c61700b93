/* backup/salvage/live_files.h: copies the current files out of a store that lacks records, as if
 * they were a full snapshot backup. Snapshots and quotas are not copied.
 *
 * A missing record looks like a hole, or like an attribute that was never set. So each inode's
 * counts of blocks and extended attributes are compared with the records that were found. */
#ifndef BACKUP_LIVE_FILES_H
#define BACKUP_LIVE_FILES_H

#include "backup/salvage/losses.h"
#include "backup/salvage/rebuild.h"
#include "fs/store/maintenance/loader.h"

/* @from is finished. @header supplies the fields that @from has lost. Returns 0 or -errno. */
int live_files_copy(const struct loader *from, const struct tree_header *header, struct rebuild *b,
                    struct store *to, struct salvage_losses *losses);

#endif
