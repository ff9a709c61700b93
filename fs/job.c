#include "fs/job.h"

#include <errno.h>
#include <string.h>

#include "migrate/old_rules.h"

#define PIN_NS (NS_PER_S * 14 * 24 * 3600) /* time to notice an interrupted restore */

static void write_text(struct writer *w, const char *text)
{
    write_u8(w, (uint8_t)strlen(text));
    write_bytes(w, text, strlen(text));
}

static bool read_text(struct cursor *c, char *text, size_t room)
{
    uint8_t size = cursor_u8(c);
    const uint8_t *bytes = cursor_bytes(c, size);
    if (!bytes || size >= room || memchr(bytes, '\0', size))
        return false;
    memcpy(text, bytes, size);
    text[size] = '\0';
    return true;
}

void job_encode(struct writer *w, const struct job *job)
{
    write_u8(w, (uint8_t)job->kind);
    write_u8(w, (uint8_t)job->result);
    write_u64(w, job->path_hash);
    write_u64(w, job->token);
    write_u64(w, job->snapshot);
    write_u64(w, job->time_ns);
    write_u64(w, job->good_ns);
    write_u64(w, job->overdue_s);
    write_text(w, job->host);
    write_text(w, job->path);
    write_text(w, job->detail);
}

bool job_decode(struct cursor *c, struct job *job)
{
    uint8_t kind = cursor_u8(c), result = cursor_u8(c);
    *job = (struct job){.kind = (enum job_kind)kind, .result = (enum job_result)result};
    job->path_hash = cursor_u64(c);
    job->token = cursor_u64(c);
    job->snapshot = cursor_u64(c);
    job->time_ns = cursor_u64(c);
    job->good_ns = cursor_u64(c);
    job->overdue_s = cursor_u64(c);
    return read_text(c, job->host, sizeof job->host) && read_text(c, job->path, sizeof job->path) &&
           read_text(c, job->detail, sizeof job->detail) && kind <= JOB_BACKUP &&
           result <= JOB_BACKUPS_LOST && job->token <= JOB_TOKEN_MAX;
}

/* Any host can complete a restore, but the path of a backup directory is local. */
static bool is_same(const struct job *a, const struct job *b)
{
    return a->kind == b->kind && a->path_hash == b->path_hash &&
           (a->kind == JOB_RESTORE || strcmp(a->host, b->host) == 0);
}

static bool contains(const struct job *outer, const struct job *inner)
{
    size_t size = strlen(outer->path);
    return is_same(outer, inner) ||
           (outer->kind == JOB_RESTORE && inner->kind == JOB_RESTORE &&
            strncmp(outer->path, inner->path, size) == 0 && inner->path[size] == '/');
}

/* This is only a suspicion, so it must not end the report of an incomplete restore. */
static bool may_be_nested(const struct job *truncated, const struct job *other)
{
    const size_t recorded = JOB_PATH_MAX - strlen(JOB_ELLIPSIS);
    return strlen(truncated->path) == JOB_PATH_MAX &&
           strcmp(truncated->path + recorded, JOB_ELLIPSIS) == 0 &&
           strncmp(truncated->path, other->path, recorded) == 0;
}

bool job_overlaps(const struct job *a, const struct job *b, uint32_t level)
{
    if (a->kind != JOB_RESTORE || b->kind != JOB_RESTORE)
        return false;
    return contains(a, b) || contains(b, a) ||
           (!old_rule_applies(level, OLD_TRUNCATED_PATHS_DIFFER) &&
            (may_be_nested(a, b) || may_be_nested(b, a)));
}

/* A time in the future, from a clock that was wrong, must not extend a limit for years. */
static uint64_t distance(uint64_t a, uint64_t b)
{
    return a > b ? a - b : b - a;
}

bool job_pins_snapshot(const struct job *job, uint64_t now_ns)
{
    return job->snapshot != 0 && distance(now_ns, job->time_ns) < PIN_NS;
}

bool job_is_overdue(const struct job *job, uint64_t now_ns)
{
    return job->overdue_s != 0 && distance(now_ns, job->good_ns) / NS_PER_S > job->overdue_s;
}

static struct job *find(struct job_list *list, const struct job *given)
{
    for (uint32_t i = 0; i < list->count; i++)
        if (is_same(&list->jobs[i], given))
            return &list->jobs[i];
    return NULL;
}

static int remove_all(struct job_list *list, const struct job *given,
                      bool (*matches)(const struct job *given, const struct job *entry))
{
    uint32_t count = list->count;
    list->count = 0;
    for (uint32_t i = 0; i < count; i++)
        if (!matches(given, &list->jobs[i]))
            memmove(&list->jobs[list->count++], &list->jobs[i], sizeof *given);
    return list->count < count ? 0 : ENOENT;
}

static int add_or_update(struct job_list *list, const struct job *given, uint64_t now_ns)
{
    struct job *job = find(list, given);
    if (!job && list->count == JOBS_MAX)
        return EOVERFLOW;
    if (!job) {
        job = &list->jobs[list->count++];
        *job = (struct job){.kind = given->kind, .path_hash = given->path_hash};
        job->time_ns = job->good_ns = now_ns;
        memcpy(job->path, given->path, sizeof job->path);
    }
    memcpy(job->host, given->host, sizeof job->host);
    job->overdue_s = given->overdue_s;
    if (given->token)
        job->token = given->token;
    return 0;
}

/* The restores of silent hosts must stop if those hosts return. Only the ones that have changed
 * files stay in the list. */
static void displace_overlapping(struct job_list *list, const struct job *given, uint32_t level)
{
    uint32_t count = list->count;
    list->count = 0;
    for (struct job *job = list->jobs; job < list->jobs + count; job++) {
        bool overlaps = job_overlaps(given, job, level);
        if (overlaps)
            job->token = 0;
        if (!overlaps || job->result != JOB_NO_RESULT)
            memmove(&list->jobs[list->count++], job, sizeof *job);
    }
}

int job_list_step(struct job_list *list, enum job_step step, const struct job *given,
                  uint64_t now_ns, uint32_t level)
{
    if (step == JOB_BEGIN)
        displace_overlapping(list, given, level);
    if (step == JOB_EXPECT || step == JOB_BEGIN)
        return add_or_update(list, given, now_ns);
    if (step == JOB_FORGET)
        return remove_all(list, given, contains);
    struct job *job = find(list, given);
    if (!job || job->token != given->token)
        return ENOENT;
    if (step == JOB_CONFIRM)
        return 0;
    if (step == JOB_CHANGE) {
        if (job->result == JOB_NO_RESULT)
            memcpy(job->detail, given->detail, sizeof job->detail);
        job->result = JOB_INTERRUPTED;
        job->snapshot = given->snapshot;
        job->time_ns = now_ns;
        return 0;
    }
    job->token = 0;
    if (job->kind == JOB_RESTORE && given->result == JOB_GOOD)
        return remove_all(list, given, contains);
    if (job->kind == JOB_RESTORE)
        return job->result == JOB_NO_RESULT ? remove_all(list, given, is_same) : 0;
    job->result = given->result;
    job->time_ns = now_ns;
    if (job->result == JOB_GOOD || job->result == JOB_BACKUPS_LOST)
        job->good_ns = now_ns;
    memcpy(job->detail, given->detail, sizeof job->detail);
    return 0;
}
