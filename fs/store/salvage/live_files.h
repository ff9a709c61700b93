/* fs/store/salvage/live_files.h: copies the current files out of a store that lacks records, as if
 * they were a full snapshot backup. Snapshots and quotas are not copied.
 *
 * A missing record looks like a hole, or like an attribute that was never set. So each inode's
 * counts of blocks and extended attributes are compared with the records that were found. */
#ifndef FS_SALVAGE_LIVE_FILES_H
#define FS_SALVAGE_LIVE_FILES_H

#include "fs/store/maintenance/loader.h"
#include "fs/store/salvage/losses.h"
#include "fs/store/salvage/rebuild.h"

/* @from is finished. @header supplies the fields that @from has lost. Returns 0 or -errno. */
int live_files_copy(const struct loader *from, const struct tree_header *header, struct rebuild *b,
                    struct store *to, struct salvage_losses *losses);

#endif
