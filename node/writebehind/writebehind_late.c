/* Writes the changes that have returned early, if their claim generation has ended without them.
 * See docs/internals/write-behind.md.
 *
 * One command is in flight at a time. A change leaves the queue when the store has counted it, as
 * in an open generation, so a new daemon simply continues with the first change of the queue. A
 * refused change is counted only by an FS_SKIP, which follows the record of its error. */
#include "node/writebehind/writebehind_internal.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/fault.h"
#include "base/level.h"
#include "base/log.h"
#include "fs/store/read/lock_query.h"

struct late_change {
    struct writebehind *writebehind;
    uint64_t generation, number, ino;
    uint64_t open_slot;
    uint16_t service;
    bool is_write;
    bool is_unmounted; /* it was made through a mount that has ended */
};

struct late_command {
    struct request request;
    struct late_change change;
};

typedef void late_result_fn(struct request *r, int error, const struct fs_outcome *outcome);

static struct request *new_command(struct late_change change, const struct fs_command *c,
                                   late_result_fn *on_result)
{
    struct late_command *l = calloc(1, sizeof *l);
    ASSERT(l); /* the next daemon then continues */
    l->change = change;
    l->request = (struct request){.complete = on_result, .awaits_terms = true};
    int rc = request_encode(&l->request, c);
    ASSERT(rc == 0);
    return &l->request;
}

static struct late_change end_command(struct request *r)
{
    struct late_command *l = container_of(r, struct late_command, request);
    const struct late_change change = l->change;
    free(r->bytes);
    free(l);
    return change;
}

static void submit(struct late_change change, const struct fs_command *c, late_result_fn *on_result)
{
    clients_submit(change.writebehind->edges.clients, new_command(change, c, on_result));
}

static void continue_with_next(struct writebehind *w)
{
    pthread_mutex_lock(&w->lock);
    w->early.is_late_in_flight = false;
    pthread_mutex_unlock(&w->lock);
    writebehind_write_late(w);
}

/* ---- refusals; in each callback, @error means that the daemon is stopping ---- */

static void on_skipped(struct request *r, int error, const struct fs_outcome *outcome)
{
    (void)outcome;
    struct writebehind *w = end_command(r).writebehind;
    if (error == 0)
        continue_with_next(w);
}

static void skip(struct late_change change)
{
    (void)FAULT_STEP("skip", "late");
    const struct fs_command c = {.op = FS_SKIP, .term = change.generation, .number = change.number};
    submit(change, &c, on_skipped);
}

static void on_locks_broken(struct request *r, int error, const struct fs_outcome *outcome)
{
    (void)outcome;
    const struct late_change change = end_command(r);
    if (error == 0)
        skip(change);
}

static bool is_service_fenced(const struct writebehind *w, uint16_t service)
{
    struct membership m;
    store_membership(w->edges.store, &m);
    uint32_t seat = membership_seat(&m, w->node);
    return seat < MEMBERS_MAX && fences_refuse(&m.members[seat].fences, service);
}

/* A lock with the scope `file` fences only its file. */
static bool is_fenced(const struct writebehind *w, uint16_t service, uint64_t ino)
{
    struct store_reader *reader;
    if (is_service_fenced(w, service) || store_look(w->edges.store, &reader) < 0)
        return true;
    int rc = store_lock_refuses(reader, ino, w->node, service);
    store_look_end(reader);
    return rc != 0;
}

void writebehind_check_fences(struct writebehind *w)
{
    struct refused_file list[REFUSALS_MAX];
    struct refusals *table = w->refusals;
    uint32_t count = refusals_exist(table) ? refusals_list(table, list) : 0;
    for (const struct refused_file *r = list; r < list + count; r++)
        if (r->is_fenced && !is_fenced(w, r->service, r->ino))
            refusals_on_unfenced(table, r->ino, store_applied(w->edges.store));
}

/* EROFS comes from an exclusive quota, which itself fails every fsync while it excludes this host.
 */
static enum refused_writer find_writer(struct late_change change, int error)
{
    if (change.is_unmounted || error == EROFS)
        return REFUSED_WRITER_GONE;
    return error == EIO && is_fenced(change.writebehind, change.service, change.ino)
               ? REFUSED_WRITER_FENCED
               : REFUSED_WRITER_UNAWARE;
}

/* A refusal that cannot be recorded must not be silent, so it stops the mount. */
static void lose(struct writebehind *w)
{
    struct claimer_effects out = {.count = 0};
    pthread_mutex_lock(&w->lock);
    claimer_lose_late(&w->claimer, &out);
    writebehind_perform(w, &out);
    w->early.is_late_in_flight = false;
    pthread_mutex_unlock(&w->lock);
}

/* The error of a deleted file is not kept, so it cannot show that the file was reported. */
static bool is_new_refusal(struct late_change change)
{
    struct writebehind *w = change.writebehind;
    bool is_repeated =
        w->early.logged_generation == change.generation && w->early.logged_ino == change.ino;
    w->early.logged_generation = change.generation;
    w->early.logged_ino = change.ino;
    return !is_repeated && !refusals_file_error(w->refusals, change.ino);
}

static bool record_refusal(struct late_change change, int error, uint64_t slot)
{
    struct writebehind *w = change.writebehind;
    const struct writebehind_edges *edges = &w->edges;
    if (is_new_refusal(change))
        log_event(LOG_ERROR,
                  "event=write_refused ino=%" PRIu64 " error=\"%s\" what_to_do=\"the file lacks "
                  "this host's last changes from before an outage; check it, or write it again\"",
                  change.ino, strerror(error));
    struct refusal refusal = {.ino = change.ino,
                              .slot = slot ? slot : store_applied(edges->store),
                              .error = error,
                              .is_write = change.is_write,
                              .writer = find_writer(change, error),
                              .service = change.service,
                              .open_slot = change.open_slot};
    if (edges->on_refused)
        refusal.open = edges->on_refused(edges->context, change.ino);
    if (!refusals_add(w->refusals, &refusal))
        return false;
    writebehind_acknowledge_deleted(w, change.ino);
    return true;
}

/* SQLite believes that the refused pages are in the main file, and would reset or remove the file
 * that has their other copy. The loss of its locks prevents that, and precedes all waiting calls.
 */
static void refuse(struct late_change change, int error, uint64_t slot)
{
    struct writebehind *w = change.writebehind;
    const struct fs_command break_locks = {.op = FS_LOCK_BREAK, .ino = change.ino, .node = w->node};
    if (!record_refusal(change, error, slot))
        lose(w);
    else if (change.is_write && w->edges.is_database &&
             w->edges.is_database(w->edges.context, change.ino))
        submit(change, &break_locks, on_locks_broken);
    else
        skip(change);
}

/* ---- late changes ---- */

static void on_written(struct request *r, int error, const struct fs_outcome *outcome)
{
    uint64_t slot = r->result_slot;
    const struct late_change change = end_command(r);
    struct writebehind *w = change.writebehind;
    if (error)
        return;
    if (outcome->error && outcome->error != EALREADY) {
        bool has_lost_locks = change.is_unmounted && outcome->error == EIO;
        refuse(change, has_lost_locks ? ENOTCONN : outcome->error, slot);
        return;
    }
    pthread_mutex_lock(&w->lock);
    w->totals.late_total += outcome->error == 0;
    pthread_mutex_unlock(&w->lock);
    continue_with_next(w);
}

/* Sets @change to the first change of the queue. Returns its request, or NULL with *@error.
 *
 * No change of a file follows a refused write, which could leave a hole. */
static struct request *prepare(struct writebehind *w, struct late_change *change, int *error)
{
    const struct write_buffer_extent extent = write_buffer_extent(w->buffer);
    const struct claimer_queue *q = &w->claimer.queue;
    struct fs_command c;
    uint64_t time_ns;
    int rc = writebehind_read_change(w, q->first, &time_ns, &c);
    ASSERT(rc == 0 && c.has_service && fs_command_can_be_late(&c));
    const struct barrier_position unmounted = w->early.unmounted;
    *change = (struct late_change){
        .writebehind = w,
        .generation = q->generation,
        .number = q->first,
        .ino = c.ino,
        .open_slot = extent.open_slot,
        .service = c.service,
        .is_write = c.op == FS_WRITE,
        .is_unmounted = q->first <= extent.abandoned ||
                        (q->generation == unmounted.generation && q->first <= unmounted.number)};
    *error = q->first <= extent.abandoned ? ENOTCONN : refusals_write_error(w->refusals, c.ino);
    c.late = (struct fs_late){q->generation, q->first, extent.open_slot};
    return *error ? NULL : new_command(*change, &c, on_written);
}

void writebehind_write_late(struct writebehind *w)
{
    struct late_change change;
    struct request *r = NULL;
    int error = 0;
    if (!writebehind_has_early(w))
        return;
    pthread_mutex_lock(&w->lock);
    if (claimer_has_late(&w->claimer) && !w->early.is_late_in_flight && !w->is_closed) {
        w->early.is_late_in_flight = true;
        r = prepare(w, &change, &error);
    }
    pthread_mutex_unlock(&w->lock);
    if (r)
        clients_submit(w->edges.clients, r);
    else if (error)
        refuse(change, error, 0);
}

bool writebehind_has_late_changes(struct writebehind *w)
{
    LOCK_UNTIL_RETURN(w);
    return claimer_has_late(&w->claimer);
}

/* ---- ended mounts ---- */

void writebehind_on_mount_ended(struct writebehind *w)
{
    const struct write_buffer_extent extent = write_buffer_extent(w->buffer);
    w->early.unmounted = (struct barrier_position){extent.generation, extent.returned};
    refusals_on_mount_ended(w->refusals);
}

static bool has_queued_lock(struct writebehind *w, const struct write_buffer_extent *extent)
{
    struct fs_command c;
    uint64_t time_ns;
    for (uint64_t number = extent->first; number <= extent->last; number++)
        if (writebehind_read_change(w, number, &time_ns, &c) < 0 || c.op == FS_LOCK)
            return true;
    return false;
}

/* After a crash, the store can lack the slot of a lock. */
static bool may_hold_lock(struct writebehind *w, const struct write_buffer_extent *extent)
{
    struct store_reader *reader;
    if (has_queued_lock(w, extent) || store_look(w->edges.store, &reader) < 0)
        return true;
    bool may_hold = store_read_slot(reader) < extent->slot || store_has_locks(reader, w->node) != 0;
    store_look_end(reader);
    return may_hold;
}

/* A change must not outlast a lock that may have guarded it. From LEVEL_LOST_LOCKS on, the next
 * session fences the services that had locks, so the cluster refuses just their changes. */
void writebehind_on_mount_lost(struct writebehind *w)
{
    const struct write_buffer_extent extent = write_buffer_extent(w->buffer);
    writebehind_on_mount_ended(w);
    if (extent.returned >= extent.first && store_level(w->edges.store) < LEVEL_LOST_LOCKS &&
        may_hold_lock(w, &extent))
        (void)write_buffer_abandon(w->buffer);
}
