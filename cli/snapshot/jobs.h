/* cli/snapshot/jobs.h: reports restores in place and backup runs to the cluster, so
 * that `paxfs status` shows them on every host (fs/job.h). If the process dies between a begin and
 * jobs_end(), the daemon records an interruption.
 *
 * Functions return 0, or -1 after they have printed the error. */
#ifndef CLI_SNAPSHOT_JOBS_H
#define CLI_SNAPSHOT_JOBS_H

#include "fs/job.h"

struct running_job {
    const char *state_dir; /* NULL: the job is not recorded */
    struct job job;
    int lock;
    uint64_t confirmed_ns;
};

/* @path starts at the root of the filesystem, which is "". Fails if another restore of any of these
 * files does not end within 15 s. */
int jobs_begin_restore(struct running_job *j, const char *state_dir, const char *path);
/* Returns 1 if a restore of @path from @snapshot has changed files and is not complete. */
int jobs_is_incomplete(const char *state_dir, const char *path, const char *snapshot);
/* Returns 1 if any restore is recorded at or below @path, which is not the root. @snapshot is any
 * existing one. */
int jobs_has_restores(const char *state_dir, const char *path, const char *snapshot);
/* Must precede the first change of a file. Protects @snapshot from the schedule. @detail is as in
 * struct job. */
int jobs_change_files(struct running_job *j, const char *snapshot, const char *detail);
/* Fails if the restore was abandoned, or another one has taken over. Asks once per second. */
int jobs_confirm(struct running_job *j);

/* @dir is an absolute path on this host. A backup is overdue after @overdue_s, unless that is 0. */
int jobs_expect_backups(const char *state_dir, const char *dir, uint64_t overdue_s);
int jobs_begin_backup(struct running_job *j, const char *state_dir, const char *dir,
                      uint64_t overdue_s);
/* Records a run that could not begin. Has no effect if @dir is unknown or has a run in progress. */
int jobs_fail_backup(const char *state_dir, const char *dir, const char *cause);

/* May also follow a begin that has failed. @cause explains JOB_FAILED of a backup, or is "". */
int jobs_end(struct running_job *j, enum job_result result, const char *cause);
/* Removes a backup directory of @host (NULL: this host), or the restores at and below @path.
 * Returns 1, without a message, if there is none. */
int jobs_forget(const char *state_dir, enum job_kind kind, const char *path, const char *host);

#endif
