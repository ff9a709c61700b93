/* fs/apply/apply_job.c: the commands that maintain fs/store/read/job_record.h. */
#include <errno.h>
#include <string.h>

#include "fs/apply/apply.h"
#include "fs/store/read/job_record.h"
#include "fs/store/tree_snapshots.h"

static bool has_session(const struct store *s, const char *host)
{
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        const struct member *m = &s->membership.members[i];
        if (m->node && strcmp(m->name, host) == 0) {
            const struct session *session = session_find(s->sessions, m->node);
            return session && !session->is_expired;
        }
    }
    return false;
}

/* Two restores of the same files would undo each other's steps. */
static bool is_busy(const struct store *s, const struct job_list *list, const struct job *given)
{
    for (const struct job *job = list->jobs; job < list->jobs + list->count; job++)
        if (job->token && job->token != given->token &&
            job_overlaps(job, given, s->membership.level) && has_session(s, job->host))
            return true;
    return false;
}

int apply_job(struct apply *a)
{
    struct cursor data = cursor_of(a->c->data, a->c->data_size);
    struct job given;
    struct job_record record;
    struct tree_snapshot source;
    if (a->c->flags > JOB_CONFIRM || !job_decode(&data, &given) || !cursor_done(&data))
        return EINVAL;
    enum job_step step = (enum job_step)a->c->flags;
    int rc = job_record_read(a->s, a->s->txn, &record);
    if (rc == 0 && step == JOB_CHANGE)
        rc = tree_snapshot_by_slot(a->s, a->s->txn, given.snapshot, &source);
    if (rc)
        return rc == -ENOENT ? ESTALE : rc;
    if (step == JOB_BEGIN && is_busy(a->s, &record.list, &given))
        return EBUSY;
    rc = job_list_step(&record.list, step, &given, a->time_ns, a->s->membership.level);
    return rc || step == JOB_CONFIRM ? rc : job_record_write(a->s, &record);
}

int apply_snapshot_pin(struct apply *a)
{
    struct cursor data = cursor_of(a->c->data, a->c->data_size);
    struct host_pins pins = {.time_ns = a->time_ns};
    struct job_record record;
    uint32_t index = membership_seat(&a->s->membership, a->author);
    if (index == MEMBERS_MAX || !pin_set_decode(&data, &pins.set) || !cursor_done(&data))
        return EINVAL;
    int rc = job_record_read(a->s, a->s->txn, &record);
    if (rc)
        return rc;
    record.pins[index] = pins;
    return job_record_write(a->s, &record);
}
