/* node/snapshots/job_report.h: restores in place and backup directories in `paxfs status`, from the
 * local store. docs/reference/json.md describes the keys. */
#ifndef NODE_SNAPSHOTS_JOB_REPORT_H
#define NODE_SNAPSHOTS_JOB_REPORT_H

#include "base/text/advice.h"
#include "node/host/host.h"

enum { JOB_PROBLEMS = 4, JOB_PROBLEM_SIZE = 512 };

struct job_problem {
    const char *code;
    char text[JOB_PROBLEM_SIZE], remedy[ADVICE_SIZE];
};

/* Describes the first job with each kind of problem, and returns their number. Loop thread. */
size_t job_report_problems(const struct host *h, struct job_problem problems[JOB_PROBLEMS]);
/* Packs the key `jobs`. With @is_public, restores have no paths and names. Loop thread. */
void job_report_pack(struct buffer *b, const struct host *h, bool is_public);

#endif
