/* cli/backup/monitoring.h: records a backup run that could not begin its job (cli/snapshot/jobs.h),
 * because its disk is not mounted, or because the process was killed first. */
#ifndef CLI_BACKUP_MONITORING_H
#define CLI_BACKUP_MONITORING_H

#include <limits.h>

#include "fs/job.h"

/* Like realpath(), but @path and the targets of its symbolic links need not exist. */
void monitoring_resolve(const char *path, char out[PATH_MAX]);
/* Records a run in the resolved @path that could not begin. If @state_dir is empty, it tells the
 * default cluster and those of the caller's mounts. Each ignores a path that it does not know. */
void monitoring_report_failure(const char *state_dir, const char *path, const char *cause);
/* For ExecStopPost= of a systemd service. Returns true and sets @cause if the service has ended in
 * a way that `paxfs backup run` cannot record itself. */
bool monitoring_find_crash(char cause[JOB_DETAIL_MAX + 1]);

#endif
