/* mount-helper/cli/backup_dir/run.h: `paxfs backup run` adds one backup to a directory.
 *
 *   1. Remove the temporary files and snapshots of an interrupted run.
 *   2. Create a snapshot, and write it to a temporary file.
 *   3. Restore that file's whole chain into a temporary store. If an incremental backup fails this
 *      check, write a full one instead.
 *   4. Rename the file, and record the backup in the cluster.
 *   5. Delete the previous snapshot and the expired backups.
 *
 * Only the rename commits, so a run can be killed at any point. The snapshot of the newest backup
 * stays, as the base of the next one. */
#ifndef MOUNT_HELPER_BACKUP_DIR_RUN_H
#define MOUNT_HELPER_BACKUP_DIR_RUN_H

#include "mount-helper/cli/backup_dir/catalog.h"

/* Returns the exit code. */
int backup_run(struct catalog *c, bool is_full);

#endif
