/* fs/job.h: the state of restores in place and of backup directories, which every host reports.
 *
 * Both are the work of a `paxfs` command on one host, whose output may never be read. The command
 * therefore reports its steps with FS_JOB. A restore is listed until it is complete, and a backup
 * directory until it is forgotten. The numbers of the enums are stored. Pure. */
#ifndef FS_JOB_H
#define FS_JOB_H

#include "base/cursor.h"
#include "base/limits.h"

enum {
    JOBS_MAX = 64,
    JOB_PATH_MAX = 200,
    JOB_DETAIL_MAX = 180,
    JOB_SIZE_MAX = 2 + 6 * 8 + 3 + MEMBER_NAME_MAX + JOB_PATH_MAX + JOB_DETAIL_MAX,
};

#define JOB_ELLIPSIS  "..."               /* ends a text that was truncated */
#define JOB_TOKEN_MAX (UINT64_C(1) << 62) /* a token is also an offset of a file lock */

enum job_kind { JOB_RESTORE = 0, JOB_BACKUP = 1 };

enum job_result {
    JOB_NO_RESULT = 0, /* a restore has changed nothing yet; a directory has had no run */
    JOB_GOOD = 1,
    JOB_FAILED = 2,
    JOB_INTERRUPTED = 3, /* for a restore: from its first change until it is complete */
    JOB_BACKUPS_LOST = 4,
};

enum job_step {
    JOB_EXPECT = 0, /* a backup directory was prepared, or `overdue_s` has changed */
    JOB_BEGIN = 1,
    JOB_CHANGE = 2, /* a restore is about to change files */
    JOB_END = 3,    /* without a token: a run has failed before it could begin */
    JOB_FORGET = 4,
    JOB_CONFIRM = 5, /* only checks that the command still has its entry */
};

/* An entry of the list, or the arguments of a step. */
struct job {
    enum job_kind kind;
    enum job_result result;
    uint64_t path_hash; /* of the whole path */
    uint64_t token;     /* a random number for the command that is running; 0: none */
    uint64_t snapshot;  /* the slot of a restore's source */
    uint64_t time_ns;   /* of the latest result */
    uint64_t good_ns;   /* of the latest new backup; before that, of the first step */
    uint64_t overdue_s; /* the permitted time between two backups; 0: any */
    char host[MEMBER_NAME_MAX + 1];
    /* Truncated. For a restore it starts at the root of the filesystem, which is "". */
    char path[JOB_PATH_MAX + 1];
    /* A restore's first undo snapshot, or why a backup failed. For the restore of a volume, it is
     * "@SOURCE@UNDO" with the volume's snapshots of the first attempt; UNDO may be empty. */
    char detail[JOB_DETAIL_MAX + 1];
};

struct job_list {
    uint32_t count;
    struct job jobs[JOBS_MAX];
};

void job_encode(struct writer *w, const struct job *job);
bool job_decode(struct cursor *c, struct job *job);

/* Returns true if both are restores, and one's path contains the other's. A truncated path
 * overlaps all paths that begin with its recorded part. @level is that of the store. */
bool job_overlaps(const struct job *a, const struct job *b, uint32_t level);
/* Returns true if @job protects its source from automatic deletion at @now_ns. */
bool job_pins_snapshot(const struct job *job, uint64_t now_ns);
bool job_is_overdue(const struct job *job, uint64_t now_ns);
/* Returns 0; ENOENT if there is no such entry, or another command has it; or EOVERFLOW. */
int job_list_step(struct job_list *list, enum job_step step, const struct job *given,
                  uint64_t now_ns, uint32_t level);

/* The snapshot of a restore in a report, which can have the form VOLUME@NAME. */
enum { SNAPSHOT_NAME_SIZE = JOB_PATH_MAX + JOB_DETAIL_MAX + 2 };

#endif
