/* cli/backup/run.h: `paxfs backup run` adds one backup to a directory.
 *
 *   1. Remove the temporary files and snapshots of an interrupted run. Verify the checksums of
 *      all backups, and delete those that have already expired.
 *   2. Create a snapshot, and write it to a temporary file. If the cluster has no room for the
 *      snapshot, first delete the previous one, and write a full backup.
 *   3. Restore that file's whole chain into a temporary store. If an incremental backup fails this
 *      check, or its chain lacks data that the cluster has, write a full one instead.
 *   4. Rename the file. Record the backup in the cluster as good, unless it is incomplete.
 *   5. Delete the previous snapshot and the expired backups.
 *
 * Only the rename commits, so a run can be killed at any point. The snapshot of the newest backup
 * stays, as the base of the next one. */
#ifndef CLI_BACKUP_RUN_H
#define CLI_BACKUP_RUN_H

#include "cli/backup/directory.h"

/* Reports the outcome to the cluster, and returns the exit code. */
int backup_run(struct backup_dir *d, bool is_full);

#endif
