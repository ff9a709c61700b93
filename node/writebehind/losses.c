#include "node/writebehind/losses.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/level.h"
#include "base/log.h"
#include "base/note.h"
#include "base/text/advice.h"
#include "node/host/operator.h"
#include "node/writebehind/writebehind.h"

#define FILE_NAME "losses"
#define PAUSE_NS  NS_PER_S /* before a failed write or command is retried */

/* The file has the line "total=CHANGES", then "loss=GENERATION TIME_NS CHANGES CLOSED" per entry.
 */
enum { LINE_SIZE_MAX = 80, FILE_SIZE_MAX = (LOSSES_MAX + 2) * LINE_SIZE_MAX };

/* ---- the local file; the caller holds the lock ---- */

static void save(struct losses *l)
{
    char text[FILE_SIZE_MAX];
    size_t size = (size_t)snprintf(text, sizeof text, "total=%" PRIu64 "\n", l->own_changes_total);
    for (uint32_t i = 0; i < l->own.count; i++) {
        const struct loss *loss = &l->own.losses[i];
        size += (size_t)snprintf(text + size, sizeof text - size,
                                 "loss=%" PRIu64 " %" PRIu64 " %" PRIu64 " %d\n", loss->generation,
                                 loss->time_ns, loss->changes, loss->is_closed);
        ASSERT(size < sizeof text);
    }
    int rc = note_write(l->host->state_dir, FILE_NAME, text);
    if (rc < 0 && !l->is_unsaved)
        log_event(LOG_ERROR,
                  "event=losses_not_saved error=\"%s\" what_to_do=\"check the disk of %s and its "
                  "free space; the daemon retries every second\"",
                  strerror(-rc), l->host->state_dir);
    l->is_unsaved = rc < 0;
}

static struct loss own_loss(const struct losses *l, uint64_t generation, uint64_t changes)
{
    struct loss loss = {.generation = generation, .time_ns = clock_wall_ns(), .changes = changes};
    snprintf(loss.host, sizeof loss.host, "%s", l->host->config.name);
    return loss;
}

static bool parse_numbers(const char *line, uint64_t *numbers, size_t count)
{
    for (size_t i = 0; line && i < count; i++) {
        char *end;
        numbers[i] = strtoull(line, &end, 10);
        line = end == line ? NULL : end;
    }
    return line && *line == '\0';
}

static bool parse(struct losses *l, char *text)
{
    if (!parse_numbers(note_next(&text, "total="), &l->own_changes_total, 1))
        return false;
    while (*text) {
        uint64_t numbers[4];
        if (!parse_numbers(note_next(&text, "loss="), numbers, ARRAY_COUNT(numbers)))
            return false;
        struct loss loss = own_loss(l, numbers[0], numbers[2]);
        loss.time_ns = numbers[1];
        loss.is_closed = numbers[3] != 0;
        if (!loss_list_append(&l->own, &loss))
            return false;
    }
    return true;
}

void losses_open(struct losses *l, struct host *host)
{
    char text[FILE_SIZE_MAX];
    *l = (struct losses){.host = host};
    pthread_mutex_init(&l->lock, NULL);
    int rc = note_read(host->state_dir, FILE_NAME, text, sizeof text);
    if (rc == -ENOENT || (rc == 0 && parse(l, text)))
        return;
    log_event(LOG_WARN, "event=losses_unreadable error=\"%s\"", strerror(rc ? -rc : EBADMSG));
    l->own = (struct loss_list){.count = 1, .losses = {own_loss(l, 0, 0)}};
    save(l);
}

void losses_record(struct losses *l, uint64_t generation, uint64_t changes)
{
    bool is_known = false;
    pthread_mutex_lock(&l->lock);
    for (uint32_t i = 0; i < l->own.count; i++)
        is_known |= l->own.losses[i].generation == generation;
    if (!is_known) {
        struct loss loss = own_loss(l, generation, changes);
        if (!loss_list_append(&l->own, &loss)) { /* merge it into the newest entry */
            loss.changes += l->own.losses[LOSSES_MAX - 1].changes;
            l->own.losses[LOSSES_MAX - 1] = loss;
        }
        l->own_changes_total += changes;
    }
    if (!is_known || l->is_unsaved)
        save(l);
    pthread_mutex_unlock(&l->lock);
}

/* Closes the local entries among @losses. Takes the lock. False: the file could not be written. */
static bool close_own(struct losses *l, const struct loss *losses, uint32_t count)
{
    bool is_changed = false;
    pthread_mutex_lock(&l->lock);
    for (uint32_t i = 0; i < count; i++) {
        struct loss *own = loss_list_find(&l->own, &losses[i]);
        if (own && !own->is_closed)
            own->is_closed = is_changed = true;
    }
    if (is_changed || l->is_unsaved)
        save(l);
    bool is_saved = !l->is_unsaved;
    pthread_mutex_unlock(&l->lock);
    return is_saved;
}

/* ---- reports ---- */

static void add_to_view(struct losses_view *view, const struct loss *loss)
{
    uint32_t at = view->count++;
    ASSERT(view->count <= ARRAY_COUNT(view->losses));
    for (; at > 0 && view->losses[at - 1].time_ns < loss->time_ns; at--)
        view->losses[at] = view->losses[at - 1];
    view->losses[at] = *loss;
    view->changes += loss->changes;
}

void losses_view(struct losses *l, struct losses_view *view)
{
    struct loss_list replicated = {.count = 0};
    struct store_reader *reader;
    if (store_look(l->host->store, &reader) == 0) {
        (void)store_losses(reader, &replicated); /* a corrupt store has its own status code */
        store_look_end(reader);
    }
    view->changes = view->count = 0;
    for (uint32_t i = 0; i < replicated.count; i++)
        if (!replicated.losses[i].is_closed)
            add_to_view(view, &replicated.losses[i]);
    pthread_mutex_lock(&l->lock);
    view->own_changes_total = l->own_changes_total;
    for (uint32_t i = 0; i < l->own.count; i++)
        if (!l->own.losses[i].is_closed && !loss_list_find(&replicated, &l->own.losses[i]))
            add_to_view(view, &l->own.losses[i]);
    pthread_mutex_unlock(&l->lock);
}

void losses_pack(struct buffer *b, const struct losses_view *view)
{
    pack_text(b, "losses");
    pack_array(b, view->count);
    for (uint32_t i = 0; i < view->count; i++) {
        const struct loss *loss = &view->losses[i];
        size_t map = pack_begin(b, NULL);
        pack_key_text(b, "host", loss->host);
        pack_key_u64(b, "time_ms", loss->time_ns / NS_PER_MS);
        pack_key_u64(b, "changes", loss->changes);
        pack_end_map(b, map);
    }
}

/* ---- replication ---- */

static bool can_submit(const struct host *h)
{
    return h->driver && h->membership.level >= LEVEL_FLOOR && !h->has_left;
}

static void on_recorded(void *losses, int error, const struct fs_outcome *outcome)
{
    struct losses *l = losses;
    l->is_submitted = false;
    if (error == 0 && (outcome->error == 0 || outcome->error == EALREADY))
        (void)close_own(l, &l->submitted, 1);
    else /* EOVERFLOW lasts until the earlier losses are acknowledged */
        l->next_try_ns = clock_now_ns() + PAUSE_NS;
}

/* Submits the oldest open local entry, if there is one. */
static void replicate(struct losses *l)
{
    bool is_found = false;
    pthread_mutex_lock(&l->lock);
    if (l->is_unsaved) {
        save(l);
        l->next_try_ns = clock_now_ns() + PAUSE_NS;
    }
    for (uint32_t i = 0; i < l->own.count && !is_found; i++) {
        l->submitted = l->own.losses[i];
        is_found = !l->submitted.is_closed;
    }
    pthread_mutex_unlock(&l->lock);
    if (!is_found || !can_submit(l->host))
        return;
    const struct fs_command c = {.op = FS_RECORD_LOSS,
                                 .name = l->submitted.host,
                                 .name_size = (uint32_t)strlen(l->submitted.host),
                                 .term = l->submitted.generation,
                                 .offset = l->submitted.time_ns,
                                 .number = l->submitted.changes};
    l->is_submitted = true;
    host_submit(l->host, &c, on_recorded, l);
}

/* ---- paxfs ahead acknowledge ---- */

static void finish_acknowledging(struct losses *l)
{
    if (!close_own(l, l->acknowledged.losses, l->acknowledged.count)) {
        operator_refuse(&l->request, "cannot write the file 'losses' in the state directory; check "
                                     "its disk and its free space, then run the command again");
        return;
    }
    if (l->acknowledged.count > 0)
        log_event(LOG_INFO, "event=losses_acknowledged losses=%" PRIu32 " changes=%" PRIu64,
                  l->acknowledged.count, l->acknowledged.changes);
    struct buffer b = {0};
    pack_map(&b, 2);
    losses_pack(&b, &l->acknowledged);
    pack_key_u64(&b, "refused_files",
                 refusals_acknowledge(writebehind_refusals(l->host->writebehind), 0, UINT64_MAX));
    operator_reply(&l->request, &b);
    buffer_deinit(&b);
}

static void on_acknowledged(void *losses, int error, const struct fs_outcome *outcome)
{
    struct losses *l = losses;
    l->is_submitted = false;
    if (l->request && error == 0 && (outcome->error == 0 || outcome->error == EALREADY))
        finish_acknowledging(l);
    else if (error == -EPERM)
        operator_fail(&l->request, error);
}

/* Covers only the losses that are visible now, and the reply lists them. A loss that is recorded
 * in the meantime therefore cannot be acknowledged unseen. */
static void acknowledge(struct losses *l)
{
    struct fs_command c = {.op = FS_ACKNOWLEDGE_LOSSES};
    losses_view(l, &l->acknowledged);
    for (uint32_t i = 0; i < l->acknowledged.count; i++)
        if (c.slot < l->acknowledged.losses[i].slot)
            c.slot = l->acknowledged.losses[i].slot;
    if (c.slot == 0) {
        finish_acknowledging(l);
    } else if (can_submit(l->host)) {
        l->is_submitted = true;
        operator_submit(l->host, l->request, &c, on_acknowledged, l);
    }
}

void losses_on_acknowledge(void *losses, struct admin_request *r, const msgpack_object *params)
{
    struct losses *l = losses;
    (void)params;
    if (l->request) {
        admin_reply_error(r, FORMATTED("ahead acknowledge: another acknowledgement is in progress "
                                       "on this host; wait for it, then check '%s'",
                                       COMMAND("status")));
        return;
    }
    operator_hold(l->host, &l->request, r, NULL);
}

void losses_tick(void *losses)
{
    struct losses *l = losses;
    if (l->is_submitted || l->host->stop_phase != STOP_NOT)
        return;
    if (l->request)
        acknowledge(l);
    else if (clock_now_ns() >= l->next_try_ns)
        replicate(l);
}
