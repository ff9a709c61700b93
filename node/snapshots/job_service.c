#include "node/snapshots/job_service.h"

#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "base/anchor.h"
#include "base/clock.h"

#define RENEW_NS     (HOST_PINS_NS / 24)
#define INHERITED_NS (3600 * NS_PER_S)

static bool may_submit(const struct host *h)
{
    return h->membership.version != 0 && h->stop_phase == STOP_NOT && !h->is_quarantined &&
           !h->has_left;
}

/* The next check observes the result. */
static void on_done(void *is_in_flight, int error, const struct fs_outcome *outcome)
{
    (void)error, (void)outcome;
    *(bool *)is_in_flight = false;
}

void job_service_pin(void *service)
{
    struct job_service *s = service;
    struct host *h = s->host;
    struct pin_set used = s->inherited;
    if (h->mount.frontend)
        frontend_used_snapshots(h->mount.frontend, &used);
    tree_streams_used_snapshots(s->streams, &used);
    bool is_current = pin_set_includes(&used, &s->pinned) && pin_set_includes(&s->pinned, &used);
    if (!may_submit(h) || !s->has_read || s->is_pinning || (is_current && !s->needs_renewal))
        return;
    uint8_t data[PIN_SET_SIZE_MAX];
    struct writer w = writer_of(data, sizeof data);
    pin_set_encode(&w, &used);
    s->pinned = used;
    s->needs_renewal = false;
    s->is_pinning = true;
    const struct fs_command c = {
        .op = FS_SNAPSHOT_PIN, .data = data, .data_size = (uint32_t)w.size};
    host_submit(h, &c, on_done, &s->is_pinning);
}

/* Pins are renewed whenever the hour changes, which includes a jump of the clocks. */
static void check_pins(struct job_service *s, const struct host_pins *stored)
{
    const struct host *h = s->host;
    uint64_t now_ns = clock_now_ns();
    if (!s->has_read && h->has_session)
        s->inherited = stored->set;
    if (now_ns - h->started_ns > INHERITED_NS)
        s->inherited.count = 0;
    s->has_read = true;
    if (s->is_pinning)
        return;
    s->pinned = stored->set;
    uint64_t period = clock_wall_ns() / RENEW_NS;
    s->needs_renewal = stored->set.count > 0 && period != s->period;
    s->period = period;
}

static bool has_died(const struct host *h, const struct job *job)
{
    struct flock lock = {.l_type = F_WRLCK, .l_start = (off_t)job->token, .l_len = 1};
    int fd = open(ANCHORED(h->state_dir), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return false;
    bool is_unlocked = fcntl(fd, F_OFD_GETLK, &lock) == 0 && lock.l_type == F_UNLCK;
    close(fd);
    return is_unlocked;
}

static void end_job(struct job_service *s, struct job *job)
{
    uint8_t data[JOB_SIZE_MAX];
    struct writer w = writer_of(data, sizeof data);
    job->result = JOB_INTERRUPTED;
    job->detail[0] = '\0';
    job_encode(&w, job);
    s->is_ending = true;
    const struct fs_command c = {
        .op = FS_JOB, .flags = JOB_END, .data = data, .data_size = (uint32_t)w.size};
    host_submit(s->host, &c, on_done, &s->is_ending);
}

void job_service_check(void *service)
{
    struct job_service *s = service;
    const struct host *h = s->host;
    struct job_record record;
    if (!may_submit(h) || job_record_read_local(h->store, &record) < 0)
        return;
    check_pins(s, &record.pins[h->self]);
    for (struct job *job = record.list.jobs; job < record.list.jobs + record.list.count; job++)
        if (job->token && !s->is_ending &&
            strcmp(job->host, h->membership.members[h->self].name) == 0 && has_died(h, job))
            end_job(s, job);
}
