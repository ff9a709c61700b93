/* cli/backup/monitoring.h: finds the cluster's record of a backup directory that
 * cannot be opened, usually because its disk is not mounted (cli/snapshot/jobs.h). */
#ifndef CLI_BACKUP_MONITORING_H
#define CLI_BACKUP_MONITORING_H

#include <limits.h>

/* Like realpath(), but @path and the targets of its symbolic links need not exist. */
void monitoring_resolve(const char *path, char out[PATH_MAX]);
/* Records a run in the resolved @path that could not begin. If @state_dir is empty, it tells the
 * default cluster and those of the caller's mounts. Each ignores a path that it does not know. */
void monitoring_report_failure(const char *state_dir, const char *path, const char *cause);

#endif
