#include "node/inotify/close_reports.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/clock.h"
#include "base/level.h"
#include "fs/fuse/inotify/file_use.h"
#include "fs/store/read/writers.h"
#include "node/writebehind/writebehind.h"
#include "node/host/roster.h"

#define PAUSE_NS (100 * NS_PER_MS) /* between two commands, so that many closes share a slot */

struct report {
    const struct host *host;
    struct store_reader *reader;
    uint64_t slot;
    struct writer inos;
};

static bool has_removed_member(const struct host *h, const struct node_set *audience)
{
    for (uint32_t i = 0; i < audience->count; i++)
        if (membership_seat(&h->membership, audience->nodes[i]) == MEMBERS_MAX)
            return true;
    return false;
}

static bool has_ended(const struct report *p, uint64_t node)
{
    uint64_t epoch, life;
    return membership_seat(&p->host->membership, node) == MEMBERS_MAX ||
           (p->host->membership.level < LEVEL_ABSENT_FILES &&
            store_session_epoch(p->reader, node, &epoch) == 0 && epoch == 0 &&
            store_session_life(p->reader, node, &life) == 0 && life != 0);
}

/* Every host reports for the removed members. Only the first report has an effect. */
static bool is_responsible(const struct report *p, const struct node_set *writers)
{
    for (const uint64_t *node = writers->nodes; node < writers->nodes + writers->count; node++)
        if (*node == p->host->config.node_id || has_ended(p, *node))
            return true;
    return false;
}

static bool is_closed(const struct report *p, uint64_t ino)
{
    struct frontend *f = p->host->mount.frontend;
    struct fs_attr attr;
    if (f && file_use_is_writing(f, ino))
        return false;
    return store_getattr(p->reader, ino, &attr) < 0 || attr.slot <= p->slot;
}

/* Examines the records after @ino. Returns the last one, or 0 at the end of the pass. */
static uint64_t collect(struct report *p, uint64_t ino)
{
    struct frontend *f = p->host->mount.frontend;
    struct node_set writers;
    uint64_t known = f ? file_use_known_slot(f) : UINT64_MAX;
    p->slot = MIN(store_read_slot(p->reader), known);
    for (int i = 0; i < CLOSE_RECORDS_MAX; i++) {
        ino++;
        if (writers_seek(p->reader->s, p->reader->txn, &ino, &writers) < 0)
            return 0;
        if (is_responsible(p, &writers) && is_closed(p, ino))
            write_u64(&p->inos, ino);
    }
    return ino;
}

static uint64_t version_of(const struct host *h)
{
    return h->mount.frontend ? file_use_version(h->mount.frontend) : 0;
}

/* After a release, every tick checks whether the file's writes have reached the store. */
static bool is_due(const struct close_reports *r, const struct host *h, uint64_t now_ns)
{
    bool is_eager =
        r->has_audience && (version_of(h) != r->version || now_ns < r->released_ns + PAUSE_NS);
    return now_ns >= r->due_ns || (is_eager && now_ns >= r->submitted_ns + PAUSE_NS);
}

/* Returns false if nothing has changed since the last pass began. */
static bool begin_pass(struct close_reports *r, const struct report *p)
{
    uint64_t applied = store_read_slot(p->reader), version = version_of(p->host);
    bool has_news = applied != r->applied || version != r->version;
    r->applied = applied;
    r->version = version;
    return has_news;
}

static void on_complete(struct request *request, int error, const struct fs_outcome *outcome)
{
    (void)error, (void)outcome;
    free(request_bytes_take(request));
    atomic_store(&container_of(request, struct close_reports, request)->is_in_flight, false);
}

/* FS_CLOSE does not pass through the write buffer, and so could overtake a late write. */
static void submit(struct close_reports *r, struct host *h)
{
    if (write_buffer_is_unconfirmed(writebehind_buffer(h->writebehind), r->last_returned))
        return;
    r->has_command = false;
    r->submitted_ns = clock_now_ns();
    r->applied = 0; /* the next pass finds whatever remains */
    r->request = (struct request){.complete = on_complete};
    if (request_encode(&r->request, &r->command) < 0)
        return;
    atomic_store(&r->is_in_flight, true);
    clients_submit(&h->clients, &r->request);
}

/* While a stopping daemon releases its mount, writes can still arrive. Afterwards all files are
 * closed, and no other host will report that. */
static bool may_report(const struct host *h)
{
    bool has_unmounted = h->stop_phase == STOP_SENDING && h->membership.level >= LEVEL_ABSENT_FILES;
    return h->driver && (h->stop_phase == STOP_NOT || has_unmounted) && !h->has_left &&
           !h->is_quarantined && !host_is_migrating(h) &&
           membership_seat(&h->membership, h->config.node_id) < MEMBERS_MAX;
}

static void prepare(struct close_reports *r, struct host *h, bool wants_events)
{
    struct report p = {.host = h, .inos = writer_of(r->inos, sizeof r->inos)};
    struct node_set audience;
    if (!is_due(r, h, clock_now_ns()) || store_look(h->store, &p.reader) < 0)
        return;
    uint64_t version = r->version;
    int rc = writers_read(p.reader, WRITERS_AUDIENCE, &audience);
    if (rc == 0 && (r->last_ino || begin_pass(r, &p)))
        r->last_ino = collect(&p, r->last_ino);
    store_look_end(p.reader);
    r->due_ns = r->last_ino ? 0 : clock_now_ns() + PAUSE_NS;
    if (rc < 0)
        return;
    r->has_audience = audience.count > 0;
    if (r->version != version)
        r->released_ns = clock_now_ns();
    if (r->has_audience && clock_now_ns() < r->released_ns + PAUSE_NS)
        driver_end_batch(h->driver);
    bool is_listed = node_set_has(&audience, h->config.node_id);
    r->is_in_audience = is_listed && wants_events;
    r->has_command =
        p.inos.size > 0 || is_listed != wants_events || has_removed_member(h, &audience);
    r->command = (struct fs_command){.op = FS_CLOSE,
                                     .flags = wants_events ? FS_CLOSE_WANTED : 0,
                                     .slot = p.slot,
                                     .inos = r->inos,
                                     .ino_count = (uint32_t)(p.inos.size / sizeof(uint64_t))};
    r->last_returned = write_buffer_last_returned(writebehind_buffer(h->writebehind));
}

void close_reports_tick(struct close_reports *r, struct host *h, bool wants_events)
{
    if (!may_report(h) || atomic_load(&r->is_in_flight))
        return;
    if (!r->has_command)
        prepare(r, h, wants_events);
    if (r->has_command)
        submit(r, h);
}

bool close_reports_are_pending(const struct host *h)
{
    struct store_reader *reader;
    struct node_set writers;
    if (!may_report(h) || store_look(h->store, &reader) < 0)
        return false;
    bool is_writer = false;
    for (uint64_t ino = WRITERS_AUDIENCE + 1;
         !is_writer && writers_seek(reader->s, reader->txn, &ino, &writers) == 0; ino++)
        is_writer = node_set_has(&writers, h->config.node_id);
    store_look_end(reader);
    return is_writer;
}
