#include "cli/snapshot/jobs.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>
#include <xxhash.h>

#include "base/anchor.h"
#include "base/clock.h"
#include "base/escape.h"
#include "base/text/advice.h"
#include "base/text/complain.h"
#include "cli/common/asking.h"
#include "cli/snapshot/client.h"

#define BUSY_NS   (15 * NS_PER_S) /* by default, the session of a dead host has expired by then */
#define RETRY_US  100000
#define DISPLACED "this restore was abandoned or replaced by another one; see %s"

static void copy_truncated(char *to, size_t room, const char *text)
{
    if ((size_t)snprintf(to, room, "%s", text) >= room)
        memcpy(to + room - sizeof JOB_ELLIPSIS, JOB_ELLIPSIS, sizeof JOB_ELLIPSIS);
}

static struct job job_of(enum job_kind kind, const char *path, uint64_t overdue_s)
{
    struct job job = {.kind = kind, .overdue_s = overdue_s};
    job.path_hash = XXH3_64bits(path, strlen(path));
    copy_truncated(job.path, sizeof job.path, path);
    return job;
}

/* A full list must not prevent a restore or a backup. */
static int add(const char *state_dir, enum job_step step, const struct job *job)
{
    int rc = snapshot_client_job(state_dir, step, job);
    if (rc == EOVERFLOW)
        complain("warning: paxfs status will not show %s, because it already lists %d backup "
                 "directories and restores; see %s and paxfs snapshot abandon",
                 job->path, JOBS_MAX, COMMAND("backup forget"));
    return rc;
}

static int take_token(struct running_job *j, const char *state_dir)
{
    uint64_t random = 0;
    j->lock = open(ANCHORED(state_dir), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (j->lock >= 0 && getrandom(&random, sizeof random, 0) == (ssize_t)sizeof random) {
        j->job.token = random % JOB_TOKEN_MAX + 1;
        struct flock lock = {.l_type = F_RDLCK, .l_start = (off_t)j->job.token, .l_len = 1};
        if (fcntl(j->lock, F_OFD_SETLK, &lock) == 0)
            return 0;
    }
    complain("cannot use the state directory %s: %s; run the command as root, on a host whose "
             "daemon is running",
             state_dir, strerror(errno));
    return -1;
}

static int begin(struct running_job *j, const char *state_dir, struct job job)
{
    *j = (struct running_job){.job = job};
    uint64_t deadline_ns = clock_now_ns() + BUSY_NS;
    int rc = take_token(j, state_dir);
    if (rc == 0)
        while ((rc = add(state_dir, JOB_BEGIN, &j->job)) == EBUSY && clock_now_ns() < deadline_ns)
            usleep(RETRY_US);
    if (rc == 0)
        j->state_dir = state_dir;
    else if (j->lock >= 0)
        close(j->lock);
    if (rc == EBUSY)
        complain("another restore in place of these files is running; wait for it, or stop it on "
                 "the host that %s names",
                 COMMAND("status"));
    return rc < 0 || rc == EBUSY ? -1 : 0;
}

int jobs_begin_restore(struct running_job *j, const char *state_dir, const char *path)
{
    return begin(j, state_dir, job_of(JOB_RESTORE, path, 0));
}

static int find_restore(const char *state_dir, const char *path, const char *snapshot, bool is_any)
{
    const struct job job = job_of(JOB_RESTORE, path[0] ? path : "/", 0);
    char listed[4 * JOB_PATH_MAX + 1], source[TREE_SNAPSHOT_NAME_MAX + 1];
    struct admin_response status;
    uint64_t slot;
    if (snapshot_client_find_slot(state_dir, snapshot, &slot) < 0 || /* makes the store current */
        asking_call(state_dir, "status", NULL, &status) < 0)
        return -1;
    const msgpack_object_array *all =
        admin_get_array(admin_get(&status.result, "jobs"), "restores");
    const size_t size = strlen(job.path);
    bool is_found = false;
    for (uint32_t i = 0; i < all->size && !is_found; i++) {
        admin_get_text(&all->ptr[i], "snapshot", source, sizeof source, "");
        admin_get_text(&all->ptr[i], "path", listed, sizeof listed, "");
        escape_undo(listed);
        if (strncmp(listed, job.path, size) == 0)
            is_found = is_any ? !listed[size] || listed[size] == '/'
                              : !listed[size] && strcmp(source, snapshot) == 0;
    }
    admin_response_deinit(&status);
    return is_found;
}

int jobs_is_incomplete(const char *state_dir, const char *path, const char *snapshot)
{
    return find_restore(state_dir, path, snapshot, false);
}

int jobs_has_restores(const char *state_dir, const char *path, const char *snapshot)
{
    return find_restore(state_dir, path, snapshot, true);
}

int jobs_change_files(struct running_job *j, const char *snapshot, const char *detail)
{
    if (!j->state_dir)
        return 0;
    if (snapshot_client_find_slot(j->state_dir, snapshot, &j->job.snapshot) < 0)
        return -1;
    copy_truncated(j->job.detail, sizeof j->job.detail, detail);
    j->confirmed_ns = clock_now_ns();
    int rc = snapshot_client_job(j->state_dir, JOB_CHANGE, &j->job);
    if (rc == ESTALE)
        complain("snapshot '%s' has been deleted; see %s", snapshot, COMMAND("snapshot list"));
    else if (rc > 0)
        complain(DISPLACED, COMMAND("status"));
    return rc ? -1 : 0;
}

/* Without a reply, the restore's next change waits for a quorum, and the next call asks again. */
int jobs_confirm(struct running_job *j)
{
    if (!j->state_dir || clock_now_ns() - j->confirmed_ns < NS_PER_S)
        return 0;
    int rc = snapshot_client_job(j->state_dir, JOB_CONFIRM, &j->job);
    if (rc == 0)
        j->confirmed_ns = clock_now_ns();
    if (rc == ENOENT)
        complain(DISPLACED, COMMAND("status"));
    return rc == ENOENT ? -1 : 0;
}

int jobs_expect_backups(const char *state_dir, const char *dir, uint64_t overdue_s)
{
    const struct job job = job_of(JOB_BACKUP, dir, overdue_s);
    return add(state_dir, JOB_EXPECT, &job) < 0 ? -1 : 0;
}

int jobs_begin_backup(struct running_job *j, const char *state_dir, const char *dir,
                      uint64_t overdue_s)
{
    return begin(j, state_dir, job_of(JOB_BACKUP, dir, overdue_s));
}

static int end(const char *state_dir, struct job job, enum job_result result, const char *cause)
{
    job.result = result;
    copy_truncated(job.detail, sizeof job.detail, cause);
    return snapshot_client_job(state_dir, JOB_END, &job) < 0 ? -1 : 0;
}

int jobs_fail_backup(const char *state_dir, const char *dir, const char *cause)
{
    return end(state_dir, job_of(JOB_BACKUP, dir, 0), JOB_FAILED, cause);
}

int jobs_end(struct running_job *j, enum job_result result, const char *cause)
{
    if (!j->state_dir)
        return 0;
    int rc = end(j->state_dir, j->job, result, cause);
    close(j->lock);
    j->state_dir = NULL;
    return rc;
}

int jobs_forget(const char *state_dir, enum job_kind kind, const char *path, const char *host)
{
    struct job job = job_of(kind, path, 0);
    copy_truncated(job.host, sizeof job.host, host ? host : "");
    int rc = snapshot_client_job(state_dir, JOB_FORGET, &job);
    return rc > 0 ? 1 : rc;
}
