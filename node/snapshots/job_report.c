#include "node/snapshots/job_report.h"

#include <string.h>

#include "base/clock.h"
#include "base/text/advice.h"
#include "base/text/units.h"
#include "fs/store/read/job_record.h"
#include "fs/store/read/tree_snapshot_query.h"
#include "node/host/roster.h"

#define FORGET "If you have given up the directory, run %s"
#define IN_RESTORE_LINE "in the line 'restore' of the status, where only root sees them"

enum problem { BACKUP_FAILED, BACKUP_LOST, BACKUP_OVERDUE, RESTORE_INCOMPLETE };

static const struct {
    const char *code;
} kinds[JOB_PROBLEMS] = {
    [BACKUP_FAILED] = {.code = "backup_failed"},
    [BACKUP_LOST] = {.code = "backup_lost"},
    [BACKUP_OVERDUE] = {.code = "backup_overdue"},
    [RESTORE_INCOMPLETE] = {.code = "restore_incomplete"},
};

static bool is_running(const struct host *h, const struct job *job)
{
    EACH_SEAT (h, i)
        if (strcmp(h->membership.members[i].name, job->host) == 0)
            return job->token && (i == h->self || roster_is_up(h, i));
    return false;
}

static bool has_left(const struct host *h, const struct job *job)
{
    return !membership_is_empty(&h->membership) &&
           membership_seat_by_name(&h->membership, job->host) >= MEMBERS_MAX;
}

/* A former member takes no further backup, so there is no reason to wait for its time limit. */
static bool is_overdue(const struct host *h, const struct job *job)
{
    return job_is_overdue(job, clock_wall_ns()) || (job->overdue_s != 0 && has_left(h, job));
}

static bool has_problem(const struct host *h, const struct job *job, enum problem problem)
{
    if (job->kind == JOB_RESTORE)
        return problem == RESTORE_INCOMPLETE && job->result == JOB_INTERRUPTED &&
               !is_running(h, job);
    if (problem == BACKUP_FAILED)
        return job->result == JOB_FAILED || job->result == JOB_INTERRUPTED;
    if (problem == BACKUP_LOST)
        return job->result == JOB_BACKUPS_LOST;
    return problem == BACKUP_OVERDUE && is_overdue(h, job);
}

/* Returns the number of jobs that have @problem, and sets *@first if there is one. */
static uint32_t count_jobs(const struct host *h, const struct job_list *list, enum problem problem,
                           const struct job **first)
{
    uint32_t count = 0;
    for (const struct job *job = list->jobs; job < list->jobs + list->count; job++)
        if (has_problem(h, job, problem) && count++ == 0)
            *first = job;
    return count;
}

static void describe(const struct host *h, const struct job *job, enum problem problem,
                     uint32_t count, char *out)
{
    char time[UNITS_TEXT_SIZE], others[32] = "", text[2 * JOB_PROBLEM_SIZE];
    units_time((problem == BACKUP_OVERDUE ? job->good_ns : job->time_ns) / NS_PER_S, time);
    if (count > 1)
        snprintf(others, sizeof others, " (one of %u)", count);
    if (problem == BACKUP_FAILED)
        snprintf(text, sizeof text, "the backup to %s on %s%s failed at %s: %s", job->path,
                 job->host, others, time,
                 job->result == JOB_INTERRUPTED ? "the run was interrupted" : job->detail);
    else if (problem == BACKUP_LOST)
        snprintf(text, sizeof text, "%s on %s%s has kept backups that cannot be restored",
                 job->path, job->host, others);
    else if (problem == BACKUP_OVERDUE && has_left(h, job))
        snprintf(text, sizeof text, "the backups to %s%s have stopped, because %s has left",
                 job->path, others, job->host);
    else if (problem == BACKUP_OVERDUE)
        snprintf(text, sizeof text, "%s on %s%s has received no backup since %s", job->path,
                 job->host, others, time);
    else
        snprintf(text, sizeof text, "the restore in place that %s started at %s%s is incomplete",
                 job->host, time, others);
    snprintf(out, JOB_PROBLEM_SIZE, "%.*s", JOB_PROBLEM_SIZE - 1, text);
}

static bool restores_volume(const struct job *job)
{
    return job->kind == JOB_RESTORE && job->detail[0] == '@';
}

static void advise(const struct host *h, const struct job *job, enum problem problem,
                   char out[ADVICE_SIZE])
{
    const char *dir = SHELL_WORD(job->path), *host = job->host;
    if (job->kind == JOB_BACKUP && has_left(h, job))
        snprintf(out, ADVICE_SIZE,
                 "%s is no longer a member: schedule backups on another host, and run %s", host,
                 COMMAND("backup forget %.900s --host %s", dir, host));
    else if (problem == BACKUP_FAILED)
        snprintf(out, ADVICE_SIZE,
                 "on %s, correct the cause and run paxfs backup run %.900s. " FORGET, host, dir,
                 COMMAND("backup forget %.900s --host %s", dir, host));
    else if (problem == BACKUP_LOST)
        snprintf(out, ADVICE_SIZE,
                 "on %s, check the backup disk, and see paxfs backup list %.900s. Put back good "
                 "copies, or accept the loss with paxfs backup prune %.900s --lost. The report "
                 "ends with the next run",
                 host, dir, dir);
    else if (problem == BACKUP_OVERDUE)
        snprintf(out, ADVICE_SIZE,
                 "on %s, run paxfs backup run %.900s and check its timer, or permit more time with "
                 "paxfs backup init %.900s --overdue-after HOURS. " FORGET,
                 host, dir, dir, COMMAND("backup forget %.900s --host %s", dir, host));
    else if (restores_volume(job))
        snprintf(out, ADVICE_SIZE,
                 "to complete or undo it, on %s, run %s. If you have removed the volume, run paxfs "
                 "snapshot abandon PATH. The volume and its snapshots are " IN_RESTORE_LINE,
                 host,
                 strcmp(host, h->config.name) == 0 ? COMMAND("volume restore NAME@SNAPSHOT")
                                                   : "paxfs volume restore NAME@SNAPSHOT");
    else
        snprintf(out, ADVICE_SIZE,
                 "complete or undo it with paxfs snapshot restore NAME PATH --in-place, or accept "
                 "the files as they are with paxfs snapshot abandon PATH. The path and the "
                 "snapshots are " IN_RESTORE_LINE);
}

size_t job_report_problems(const struct host *h, struct job_problem problems[JOB_PROBLEMS])
{
    struct job_record record;
    size_t found = 0;
    (void)job_record_read_local(h->store, &record); /* an unreadable store has its own reason */
    for (enum problem problem = 0; problem <= RESTORE_INCOMPLETE; problem++) {
        const struct job *first = NULL;
        uint32_t count = count_jobs(h, &record.list, problem, &first);
        if (!first)
            continue;
        problems[found].code = kinds[problem].code;
        advise(h, first, problem, problems[found].remedy);
        describe(h, first, problem, count, problems[found++].text);
    }
    return found;
}

/* Returns VOLUME@SNAPSHOT for the "@SNAPSHOT" at @part, or NULL. The path is /volumes/VOLUME/data.
 */
static const char *volume_snapshot_name(const struct job *job, const char *part,
                                        char out[SNAPSHOT_NAME_SIZE])
{
    char volume[JOB_PATH_MAX + 1] = "";
    int size = part ? (int)strcspn(part + 1, "@") : 0;
    if (size == 0 || sscanf(job->path, "/%*[^/]/%200[^/]", volume) != 1)
        return NULL;
    snprintf(out, SNAPSHOT_NAME_SIZE, "%s@%.*s", volume, size, part + 1);
    return out;
}

static void pack_volume_snapshots(struct buffer *b, const struct job *job)
{
    char name[SNAPSHOT_NAME_SIZE];
    pack_key_text(b, "snapshot", volume_snapshot_name(job, job->detail, name));
    pack_key_text(b, "undo_snapshot",
                  volume_snapshot_name(job, strchr(job->detail + 1, '@'), name));
}

/* Filesystem snapshots that have been deleted are null. */
static void pack_restore(struct buffer *b, const struct host *h, const struct job *job)
{
    struct tree_snapshot source, undo;
    struct store_reader *reader;
    bool has_source = false, has_undo = false;
    pack_key_name(b, "path", job->path[0] ? job->path : "/");
    if (restores_volume(job)) {
        pack_volume_snapshots(b, job);
        return;
    }
    if (store_look(h->store, &reader) == 0) {
        has_source = store_snapshot_by_slot(reader, job->snapshot, &source) == 0;
        has_undo = job->detail[0] &&
                   store_snapshot_by_name(reader, job->detail, strlen(job->detail), &undo) == 0;
        store_look_end(reader);
    }
    pack_key_text(b, "snapshot", has_source ? source.name : NULL);
    pack_key_text(b, "undo_snapshot", has_undo ? undo.name : NULL);
}

static void pack_backup(struct buffer *b, const struct host *h, const struct job *job)
{
    static const char *const results[] = {[JOB_NO_RESULT] = NULL,
                                          [JOB_GOOD] = "good",
                                          [JOB_FAILED] = "failed",
                                          [JOB_INTERRUPTED] = "interrupted",
                                          [JOB_BACKUPS_LOST] = "lost"};
    pack_key_name(b, "path", job->path);
    pack_key_text(b, "result", results[job->result]);
    pack_key_name(b, "cause", job->detail);
    pack_key_bool(b, "overdue", is_overdue(h, job));
}

static void pack_list(struct buffer *b, const struct host *h, const struct job_list *list,
                      enum job_kind kind, bool is_public)
{
    size_t array = pack_begin(b, kind == JOB_RESTORE ? "restores" : "backups");
    for (const struct job *job = list->jobs; job < list->jobs + list->count; job++) {
        if (job->kind != kind ||
            (kind == JOB_RESTORE && job->result == JOB_NO_RESULT && !is_running(h, job)))
            continue;
        size_t map = pack_begin(b, NULL);
        pack_key_name(b, "host", job->host);
        pack_key_bool(b, "running", is_running(h, job));
        pack_key_u64(b, "time_s", job->time_ns / NS_PER_S);
        if (kind == JOB_BACKUP)
            pack_backup(b, h, job);
        else if (!is_public)
            pack_restore(b, h, job);
        pack_end_map(b, map);
    }
    pack_end_array(b, array);
}

void job_report_pack(struct buffer *b, const struct host *h, bool is_public)
{
    struct job_record record;
    const struct job *first;
    (void)job_record_read_local(h->store, &record);
    size_t map = pack_begin(b, "jobs");
    for (enum problem problem = 0; problem <= RESTORE_INCOMPLETE; problem++)
        pack_key_u64(b, kinds[problem].code, count_jobs(h, &record.list, problem, &first));
    pack_list(b, h, &record.list, JOB_BACKUP, is_public);
    pack_list(b, h, &record.list, JOB_RESTORE, is_public);
    pack_end_map(b, map);
}
