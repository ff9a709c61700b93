#include "node/host/incidents.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/anchor.h"
#include "base/assert.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/note.h"
#include "base/text/advice.h"

#define RECORD "incidents"

/* ---- the files ---- */

static const struct {
    const char *key;
    size_t offset; /* of a uint64_t */
} lines[] = {
    {"total=", offsetof(struct incidents, record.total)},
    {"last_time=", offsetof(struct incidents, record.last_time_s)},
    {"repairs=", offsetof(struct incidents, record.counts[INCIDENT_REPAIR])},
    {"quarantines=", offsetof(struct incidents, record.counts[INCIDENT_QUARANTINE])},
    {"lost_logs=", offsetof(struct incidents, record.counts[INCIDENT_LOST_LOG])},
    {"unplanned_exits=", offsetof(struct incidents, record.counts[INCIDENT_EXIT])},
    {"lost_node=", offsetof(struct incidents, lost_node)},
};

static uint64_t *value_of(struct incidents *in, size_t line)
{
    return (void *)((char *)in + lines[line].offset);
}

static int load(struct incidents *in)
{
    char *rest = in->text;
    int rc = note_read(in->state_dir, RECORD, in->text, sizeof in->text);
    for (size_t i = 0; rc == 0 && i < ARRAY_COUNT(lines); i++) {
        const char *digits = note_next(&rest, lines[i].key);
        if (!digits)
            return -EBADMSG;
        *value_of(in, i) = strtoull(digits, NULL, 10);
    }
    return rc;
}

static const char *marker_path(const char *state_dir, char path[PATH_MAX])
{
    (void)snprintf(path, PATH_MAX, "%s/running", state_dir);
    return path;
}

/* Returns true if the previous daemon has left its marker. Saving the record syncs the new one. */
static bool set_marker(const char *state_dir)
{
    char path[PATH_MAX];
    int fd =
        open(ANCHORED(marker_path(state_dir, path)), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0)
        return errno == EEXIST;
    close(fd);
    return false;
}

/* A sync would lengthen the pause of a restart. A stop syncs the directory afterwards. */
void incidents_plan_exit(const struct incidents *in)
{
    char path[PATH_MAX];
    /* An error of the disk becomes an incident. */
    (void)unlink(ANCHORED(marker_path(in->state_dir, path)));
}

/* ---- saving ---- */

static void reply(struct incidents *in)
{
    struct buffer b = {0};
    pack_map(&b, 1);
    pack_key_u64(&b, "count", in->acknowledged_count);
    if (in->error)
        admin_reply_error(in->request,
                          FORMATTED("incidents acknowledge: cannot write %s/" RECORD ": %s, so the "
                                    "incidents may return after a restart; check that disk",
                                    in->state_dir, strerror(-in->error)));
    else
        admin_reply(in->request, &b);
    buffer_deinit(&b);
    in->request = NULL;
}

static void write_record(uv_work_t *work)
{
    struct incidents *in = work->data;
    in->error = note_exchange(in->state_dir, RECORD, in->text);
}

static void on_written(uv_work_t *work, int status)
{
    (void)status; /* it is never cancelled */
    struct incidents *in = work->data;
    in->is_writing = false;
    if (in->error && !in->has_failed)
        log_event(LOG_WARN, "event=incidents_not_saved error=\"%s\"", strerror(-in->error));
    in->has_failed = in->error != 0;
    if (in->is_unsaved) /* it has changed during the write */
        incidents_tick(in);
    else if (in->request)
        reply(in);
}

void incidents_tick(void *incidents)
{
    struct incidents *in = incidents;
    if (!in->loop || in->is_writing || !(in->is_unsaved || in->has_failed))
        return;
    size_t size = 0;
    for (size_t i = 0; i < ARRAY_COUNT(lines); i++)
        size += (size_t)snprintf(in->text + size, sizeof in->text - size, "%s%" PRIu64 "\n",
                                 lines[i].key, *value_of(in, i));
    in->is_unsaved = false;
    in->is_writing = true;
    int rc = uv_queue_work(in->loop, &in->work, write_record, on_written);
    ASSERT(rc == 0);
}

static void save(struct incidents *in)
{
    in->is_unsaved = true;
    incidents_tick(in);
}

/* ---- counting ---- */

void incidents_add(struct incidents *in, enum incident_kind kind)
{
    in->record.counts[kind]++;
    in->record.total++;
    in->record.last_time_s = clock_wall_ns() / NS_PER_S;
    save(in);
}

void incidents_open(struct incidents *in, uv_loop_t *loop, const char *state_dir,
                    uint64_t lost_node)
{
    *in = (struct incidents){.state_dir = state_dir, .work.data = in};
    int rc = load(in);
    if (rc < 0 && rc != -ENOENT) {
        log_event(LOG_WARN, "event=incidents_unreadable error=\"%s\"", strerror(-rc));
        incidents_add(in, INCIDENT_REPAIR);
    }
    if (set_marker(state_dir)) {
        log_event(LOG_INFO, "event=previous_exit_unplanned");
        incidents_add(in, INCIDENT_EXIT);
    }
    if (lost_node != 0 && lost_node != in->lost_node) {
        in->lost_node = lost_node;
        incidents_add(in, INCIDENT_LOST_LOG);
    }
    in->loop = loop;
    save(in); /* even an empty record, which reserves its space */
}

uint64_t incidents_unacknowledged(const struct incident_record *record)
{
    uint64_t sum = 0;
    for (size_t kind = 0; kind < INCIDENT_KINDS; kind++)
        sum += record->counts[kind];
    return sum;
}

void incidents_on_acknowledge(void *incidents, struct admin_request *r,
                              const msgpack_object *params)
{
    (void)params;
    struct incidents *in = incidents;
    if (in->request) {
        admin_reply_error(r, "incidents acknowledge: an earlier acknowledgement is still waiting "
                             "for this host's disk; try again");
        return;
    }
    in->request = r;
    in->acknowledged_count = incidents_unacknowledged(&in->record);
    log_event(LOG_INFO, "event=incidents_acknowledged count=%" PRIu64, in->acknowledged_count);
    memset(in->record.counts, 0, sizeof in->record.counts);
    save(in);
}
