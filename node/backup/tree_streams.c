#include "node/backup/tree_streams.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <utlist.h>

#include "backup/format/tree_framing.h"
#include "base/assert.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/tally.h"
#include "base/text/advice.h"
#include "fs/store/catch_up/view.h"
#include "fs/store/snapshot_diff/tree_diff.h"
#include "fs/store/snapshot_diff/tree_listing.h"
#include "node/backup/omissions.h"
#include "node/backup/repair_wait.h"
#include "node/host/room.h"

enum { STREAMS_MAX = 8, PIPE_SIZE = 1 << 20, BUFFER_SIZE = 64 << 10, POLL_MS = 100 };

struct tree_stream {
    struct tree_stream *prev, *next;
    struct host *host;
    struct admin_request *request; /* NULL: it has its reply, but its no-op is still in the log */
    bool is_diff, is_listing;      /* a listing is a kind of diff */
    struct tree_listing_scope scope;
    char names[TREE_SIDES][TREE_SNAPSHOT_NAME_MAX + 2]; /* "": none */
    int out;
    uint64_t began_ns, last_term;
    struct room_mark room_before;
    bool is_submitted, is_confirmed, is_behind, is_running;
    int cancel_reason;
    pthread_t thread;
    _Atomic bool is_cancelled, is_comparing, is_done;
    _Atomic uint64_t slots[TREE_SIDES]; /* of a backup; a diff reads in a single transaction */

    /* These belong to the thread until it is done. */
    uint64_t cluster_id;
    struct tree_snapshot snapshots[TREE_SIDES];
    enum tree_side missing; /* after -ENOENT or -EIDRM */
    uint64_t size, visited, lost_chunks;
    int rc;
    size_t buffered;
    uint8_t buffer[BUFFER_SIZE];
};

/* ---- the thread ---- */

static int put(void *stream, const uint8_t *bytes, size_t size)
{
    struct tree_stream *t = stream;
    while (!atomic_load(&t->is_cancelled)) {
        if (size == 0)
            return 0;
        ssize_t written = write(t->out, bytes, size);
        if (written < 0 && errno != EAGAIN && errno != EINTR)
            return -errno;
        if (written < 0) {
            (void)poll(&(struct pollfd){.fd = t->out, .events = POLLOUT}, 1, POLL_MS);
            continue;
        }
        bytes += written;
        size -= (size_t)written;
        t->size += (uint64_t)written;
    }
    return -ECANCELED;
}

static int flush(struct tree_stream *t)
{
    size_t size = t->buffered;
    t->buffered = 0;
    return put(t, t->buffer, size);
}

static int put_buffered(struct tree_stream *t, const void *bytes, size_t size)
{
    int rc = size > BUFFER_SIZE - t->buffered ? flush(t) : 0;
    if (rc || size > BUFFER_SIZE)
        return rc ? rc : put(t, bytes, size);
    memcpy(t->buffer + t->buffered, bytes, size);
    t->buffered += size;
    return 0;
}

static const struct tree_snapshot *snapshot_of(const struct tree_stream *t, enum tree_side side)
{
    return t->names[side][0] ? &t->snapshots[side] : NULL;
}

/* Returns -ENOENT if a name is unknown, and -ERANGE if the order is wrong. */
static int find_snapshots(struct tree_stream *t, struct store_reader *r)
{
    for (int side = 0; side < TREE_SIDES; side++) {
        const char *name = t->names[side];
        int rc = name[0] ? store_snapshot_by_name(r, name, strlen(name), &t->snapshots[side]) : 0;
        t->missing = (enum tree_side)side;
        if (rc)
            return rc;
    }
    uint64_t old = tree_snapshot_slot(&t->snapshots[TREE_OLD]);
    uint64_t new = tree_snapshot_slot(&t->snapshots[TREE_NEW]);
    return new == 0 || old < new || (old == new && t->is_diff) ? 0 : -ERANGE;
}

/* If this fails, the next backup of the chain inherits the omissions even after a repair. That is
 * no reason to discard the files that this one has saved. */
static void record_omissions(const struct tree_stream *t, struct store_reader *r,
                             const struct tree_export *e)
{
    if (store_read_begin(r) != 0)
        return;
    (void)omissions_add(t->host->state_dir, r, e->header.snapshot.slot, &e->lost);
    store_read_end(r);
}

static int write_blocks(struct tree_stream *t, struct store_reader *r, struct tree_export *e,
                        struct framing_writer *w)
{
    struct repair_wait wait = {};
    int rc = 0;
    while (rc == 0 && e->phase != EXPORT_DONE) {
        size_t size;
        rc = tree_export_next(e, r, &size);
        if (rc == 0 && e->phase == EXPORT_DONE)
            record_omissions(t, r, e);
        if (rc == 0)
            rc = atomic_load(&t->is_cancelled) ? -ECANCELED : tree_framing_write(w, e, size);
        if (rc == 0 && e->awaits_repair)
            e->gives_up = !repair_wait(&wait, (struct chunk_position){e->pair.ino, e->index});
    }
    return rc;
}

static int write_backup(struct tree_stream *t, struct store_reader *r, struct tree_export *e,
                        struct framing_writer *w)
{
    w->sink = (struct framing_sink){put, t};
    int rc = store_read_begin(r);
    if (rc)
        return rc;
    rc = find_snapshots(t, r);
    store_read_end(r);
    if (rc)
        return rc;
    for (int side = 0; side < TREE_SIDES; side++)
        atomic_store(&t->slots[side], tree_snapshot_slot(&t->snapshots[side]));
    tree_export_init(e, t->host->store, t->cluster_id, snapshot_of(t, TREE_OLD),
                     snapshot_of(t, TREE_NEW));
    if (snapshot_of(t, TREE_OLD))
        rc = omissions_read(t->host->state_dir, e->header.base.slot, &e->base_lacks);
    if (rc == 0)
        rc = write_blocks(t, r, e, w);
    t->lost_chunks = e->lost.count;
    tree_export_deinit(e);
    t->missing = e->changes.deleted;
    t->visited = e->changes.visited;
    return rc;
}

static int run_backup(struct tree_stream *t)
{
    struct store_reader *r = NULL;
    struct tree_export *e = tally_calloc(TALLY_DIFFS, 1, sizeof *e);
    struct framing_writer *w = tally_calloc(TALLY_DIFFS, 1, sizeof *w);
    int rc = e && w ? store_reader_new(t->host->store, &r) : -ENOMEM;
    if (rc == 0)
        rc = write_backup(t, r, e, w);
    store_reader_free(r);
    tally_free(TALLY_DIFFS, w);
    tally_free(TALLY_DIFFS, e);
    return rc;
}

static int put_difference(void *stream, const struct tree_difference *d)
{
    const uint8_t head[] = {(uint8_t)d->kind, (uint8_t)(d->mode >> 12)};
    int rc = put_buffered(stream, head, sizeof head);
    if (rc == 0)
        rc = put_buffered(stream, d->path, strlen(d->path) + 1);
    return rc ? rc : put_buffered(stream, d->from, strlen(d->from) + 1);
}

/* The present must be read in one transaction. A borrowed store keeps that from delaying the end of
 * a compaction or a state transfer. */
static int compare(struct tree_stream *t, struct tree_diff *d, void **listing, size_t *size)
{
    struct store *borrowed;
    struct store_reader *r;
    int rc = view_borrow(t->host->store, &borrowed);
    if (rc)
        return rc;
    rc = store_look(borrowed, &r);
    if (rc == 0) {
        rc = find_snapshots(t, r);
        if (rc == 0)
            rc = tree_diff_compute(d, r, snapshot_of(t, TREE_OLD), snapshot_of(t, TREE_NEW),
                                   &t->is_cancelled);
        if (rc == 0 && t->is_listing)
            rc = tree_listing_compute(d, r, &t->scope, listing, size);
        store_look_end(r);
    }
    view_return(t->host->store, borrowed);
    return rc;
}

static int run_diff(struct tree_stream *t)
{
    struct tree_diff *d = tally_calloc(TALLY_DIFFS, 1, sizeof *d);
    if (!d)
        return -ENOMEM;
    void *listing = NULL;
    size_t size = 0;
    int rc = compare(t, d, &listing, &size);
    atomic_store(&t->is_comparing, false);
    if (rc == 0)
        rc = t->is_listing ? put(t, listing, size) : tree_diff_list(d, put_difference, t);
    tally_free(TALLY_DIFFS, listing);
    t->visited = d->changes.visited;
    tree_diff_deinit(d);
    tally_free(TALLY_DIFFS, d);
    return rc ? rc : flush(t);
}

static void *stream_main(void *stream)
{
    struct tree_stream *t = stream;
    t->rc = t->is_diff ? run_diff(t) : run_backup(t);
    atomic_store(&t->is_done, true);
    return NULL;
}

/* ---- replies ---- */

static const char *command_of(bool is_diff)
{
    return is_diff ? "snapshot diff" : "backup";
}

static void explain(const struct tree_stream *t, char *text, size_t room)
{
    const char *old = t->names[TREE_OLD], *new = t->names[TREE_NEW];
    if (t->rc == -ENOENT)
        snprintf(text, room, "snapshot '%s' does not exist%s; see %s", t->names[t->missing],
                 t->is_behind ? " on this host, which has no quorum" : "",
                 COMMAND("%s", t->is_behind ? "status" : "snapshot list"));
    else if (t->rc == -EIDRM)
        snprintf(text, room,
                 "snapshot '%s' was deleted during the backup, so the output is incomplete; use "
                 "another snapshot, and protect a scheduled one with %s",
                 t->names[t->missing], COMMAND("snapshot keep NAME"));
    else if (t->rc == -ERANGE)
        snprintf(text, room, "snapshot '%s' is not older than '%s'; %s", old, new,
                 t->is_diff ? "name the older one first" : "name an older one with --since");
    else if (t->rc == -ESHUTDOWN)
        snprintf(text, room, "the daemon is stopping; start it, then try again");
    else if (t->rc == -ENOSPC)
        snprintf(text, room, "this host's disk is running out of space; use another host");
    else if (t->rc == -EBUSY)
        snprintf(text, room, "this host is completing a state transfer; wait, or use another host");
    else if (t->rc == -ENODATA)
        snprintf(text, room, BACKUP_LACKS_LEVEL, COMMAND("status"));
    else if (t->rc == -EBADMSG)
        snprintf(text, room, "this host's store is damaged (see %s); use another host",
                 COMMAND("status"));
    else
        snprintf(text, room, "cannot read the snapshot or write the output: %s; try again",
                 strerror(-t->rc));
}

static void refuse(struct admin_request *r, bool is_diff, const char *why)
{
    char text[ADMIN_ERROR_SIZE];
    snprintf(text, sizeof text, "%s: %s", command_of(is_diff), why);
    admin_reply_error(r, text);
}

static void reply(struct tree_stream *t)
{
    char why[480];
    struct buffer result = {0};
    uint64_t slot = tree_snapshot_slot(&t->snapshots[TREE_NEW]);
    if (t->rc == -ECANCELED)
        t->rc = t->cancel_reason;
    if (!t->is_diff)
        log_event(t->rc < 0 ? LOG_WARN : LOG_INFO,
                  "event=backup slot=%" PRIu64 " since=%" PRIu64 " bytes=%" PRIu64
                  " records=%" PRIu64 " ms=%" PRIu64 " error=\"%s\"",
                  slot, tree_snapshot_slot(&t->snapshots[TREE_OLD]), t->size, t->visited,
                  (clock_now_ns() - t->began_ns) / NS_PER_MS, t->rc < 0 ? strerror(-t->rc) : "");
    if (t->rc < 0) {
        explain(t, why, sizeof why);
        refuse(t->request, t->is_diff, why);
        return;
    }
    pack_map(&result, 4);
    pack_key_u64(&result, "lost_chunks", t->lost_chunks);
    pack_key_u64(&result, "slot", slot);
    pack_key_u64(&result, "bytes", t->size);
    pack_key_bool(&result, "behind", t->is_behind);
    admin_reply(t->request, &result);
    buffer_deinit(&result);
}

/* ---- the loop ---- */

static void end(struct tree_streams *all, struct tree_stream *t)
{
    if (t->is_running)
        pthread_join(t->thread, NULL);
    close(t->out);
    reply(t);
    t->request = NULL;
    DL_DELETE(all->list, t);
    if (!t->is_submitted)
        tally_free(TALLY_DIFFS, t);
}

static void on_barrier(void *stream, int error, const struct fs_outcome *outcome)
{
    (void)outcome;
    struct tree_stream *t = stream;
    t->is_submitted = false;
    t->is_confirmed = error == 0;
    if (!t->request)
        tally_free(TALLY_DIFFS, t);
}

/* Returns NULL if the request can be served. */
static const char *why_not(const struct tree_streams *all, int fd, char out[ADVICE_SIZE])
{
    const struct host *h = all->backups->host;
    const struct tree_stream *t;
    struct stat status;
    int count;
    DL_COUNT(all->list, t, count);
    if (fd < 0 || fstat(fd, &status) < 0 || !S_ISFIFO(status.st_mode) ||
        fcntl(fd, F_SETFL, O_NONBLOCK) < 0)
        return "the request has no pipe; install the same version of paxfs and paxfsd";
    if (count >= STREAMS_MAX)
        return "too many snapshot backups and diffs are running on this host; wait for one to end";
    if (h->stop_phase != STOP_NOT)
        return "the daemon is stopping; start it, then try again";
    if (!h->driver)
        return "the cluster has not formed yet; start paxfsd on every host";
    if (h->is_quarantined)
        return advice_format(out, "this host's store is damaged (see %s); use another host",
                             COMMAND("status"));
    if (store_membership_version(h->store) == 0)
        return "this host has joined but has no files yet; wait, or use another host";
    return NULL;
}

void tree_streams_on_request(struct tree_streams *all, struct admin_request *r,
                             enum tree_stream_kind kind, const msgpack_object *params, int fd)
{
    bool is_listing = kind == TREE_STREAM_LISTING;
    bool is_diff = is_listing || kind == TREE_STREAM_DIFF;
    struct tree_stream *t = tally_calloc(TALLY_DIFFS, 1, sizeof *t);
    ASSERT(t);
    admin_get_text(params, "old", t->names[TREE_OLD], sizeof t->names[0], "");
    admin_get_text(params, "new", t->names[TREE_NEW], sizeof t->names[0], "");
    char text[ADVICE_SIZE];
    const char *why = why_not(all, fd, text);
    if (!t->names[is_diff ? TREE_OLD : TREE_NEW][0])
        why =
            advice_format(text, "the request names no snapshot; see %s", COMMAND("snapshot list"));
    if (why) {
        if (fd >= 0)
            close(fd);
        tally_free(TALLY_DIFFS, t);
        refuse(r, is_diff, why);
        return;
    }
    t->host = all->backups->host;
    t->request = r;
    t->is_diff = is_diff;
    t->is_listing = is_listing;
    t->scope.dirs[TREE_OLD] = admin_get_u64(params, "old_dir", 0);
    t->scope.dirs[TREE_NEW] = admin_get_u64(params, "new_dir", 0);
    t->scope.is_complete = admin_get_bool(params, "complete", false);
    admin_get_text(params, "only", t->scope.only, sizeof t->scope.only, "");
    t->out = fd;
    t->began_ns = clock_now_ns();
    t->cluster_id = t->host->config.cluster_id;
    t->is_submitted = true;
    (void)fcntl(fd, F_SETPIPE_SZ, PIPE_SIZE); /* a larger pipe is only faster */
    DL_APPEND(all->list, t);
    const struct fs_command verify = {.op = FS_VERIFY};
    if (t->names[TREE_NEW][0])
        host_submit(t->host, &verify, on_barrier, t);
    else
        returned_submit(all->backups->returned, &verify, on_barrier, t);
}

static void cancel(struct tree_stream *t, int reason)
{
    t->cancel_reason = reason;
    atomic_store(&t->is_cancelled, true);
}

static void start_if_ready(struct tree_streams *all, struct tree_stream *t)
{
    struct returned *r = all->backups->returned;
    bool reads_present = !t->names[TREE_NEW][0];
    t->is_behind = !t->is_confirmed || (reads_present && !returned_are_applied(r, &t->last_term));
    if (t->is_behind && !returned_is_overdue(r, t->began_ns))
        return;
    t->room_before = room_mark(t->host);
    atomic_store(&t->is_comparing, t->is_diff);
    int rc = -pthread_create(&t->thread, NULL, stream_main, t);
    t->is_running = rc == 0;
    if (t->is_running) {
        pthread_setname_np(t->thread, t->is_diff ? "diff" : "backup");
        return;
    }
    t->rc = rc;
    end(all, t);
}

static void supervise(struct tree_stream *t)
{
    struct pollfd out = {.fd = t->out};
    if (poll(&out, 1, 0) > 0)
        cancel(t, -EPIPE);
    /* The store's file grows while a read transaction is open. */
    if (atomic_load(&t->is_comparing) && room_is_needed(t->host, t->room_before))
        cancel(t, -ENOSPC);
}

void tree_streams_tick(void *streams)
{
    struct tree_streams *all = streams;
    struct tree_stream *t, *next;
    DL_FOREACH_SAFE(all->list, t, next)
    {
        if (!t->is_running)
            start_if_ready(all, t);
        else if (atomic_load(&t->is_done))
            end(all, t);
        else
            supervise(t);
    }
}

void tree_streams_used_snapshots(const struct tree_streams *all, struct pin_set *set)
{
    for (struct tree_stream *t = all->list; t; t = t->next)
        for (int side = 0; side < TREE_SIDES; side++)
            pin_set_add(set, atomic_load(&t->slots[side]));
}

void tree_streams_stop(struct tree_streams *all)
{
    struct tree_stream *t, *next;
    DL_FOREACH_SAFE(all->list, t, next)
    {
        cancel(t, -ESHUTDOWN);
        if (!t->is_running)
            t->rc = -ECANCELED;
        end(all, t);
    }
}
