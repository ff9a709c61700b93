#include "node/backup/backups.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "backup/format/dump.h"
#include "base/assert.h"
#include "base/clock.h"
#include "base/level.h"
#include "base/log.h"
#include "fs/store/maintenance/audit.h"
#include "fs/store/maintenance/backup.h"
#include "fs/store/records/damage.h"
#include "node/backup/data_check.h"
#include "fs/store/read/automatic_snapshots.h"
#include "node/host/room.h"
#include "base/text/advice.h"

#define BACKUP_IDLE_NS (60 * NS_PER_S)

enum { PIPE_SIZE = 1 << 20 };

#define DAMAGED "backup: this host's store is damaged (see %s); run the backup on another host"

/* A command on its way through the log. It may outlive a backup that waits for it no more. */
struct barrier {
    struct backup *backup; /* NULL: nobody waits */
};

struct backup {
    struct backups *all;
    struct admin_request *request;
    int out;
    bool can_repeat; /* the client can discard the output */
    uint64_t began_ns;
    struct room_mark room_before;
    bool wants_room;
    struct barrier *barrier; /* NULL: passed, or given up */
    uint64_t last_term;      /* which is to end after that */
    bool is_behind;          /* one of both was given up */

    bool is_running;
    pthread_t thread;
    struct backup_header header;
    uint64_t size, lost_chunks;
    bool has_automatic_snapshots;
    int rc;
    _Atomic bool is_cancelled, is_done;
};

/* ---- threads ---- */

static int run(struct backup *b)
{
    struct view view;
    struct backup_patience patience = {.idle_ns = BACKUP_IDLE_NS, .is_cancelled = &b->is_cancelled};
    struct store *s = b->all->host->store;
    /* The check reads all file data once more, so it is left to a second attempt if possible. */
    const bool checks_first = !b->can_repeat || lost_set_totals(damage_lost_chunks(s)).count > 0;
    int rc = checks_first ? data_check(s, &b->is_cancelled) : 0;
    const bool is_incomplete = rc > 0;
    if (is_incomplete && store_level(s) < LEVEL_LOST_CHUNKS)
        return -ENODATA;
    if (rc >= 0)
        rc = audit_before_export(s, &b->is_cancelled, &view);
    if (rc < 0)
        return rc;
    b->header = (struct backup_header){.level = b->header.level,
                                       .cluster_id = b->all->host->config.cluster_id,
                                       .slot = view.meta.applied,
                                       .time_ns = view.meta.time_ns};
    if (b->header.level < store_level(s)) /* it has risen during the check */
        b->header.level = store_level(s);
    struct tree_snapshot_totals totals;
    b->has_automatic_snapshots = tree_snapshots_read(view.source.s, view.source.txn, &totals) == 0 &&
                                 automatic_snapshots_remain(&totals);
    rc = dump_write(&view, b->out, &b->header, &patience, &b->size,
                    is_incomplete ? &b->lost_chunks : NULL);
    view_close(&view);
    /* A corrupt chunk that no check has found may have a good copy. */
    return rc == -EBADMSG && !store_is_unsound(s) ? -EAGAIN : rc;
}

static void *backup_main(void *argument)
{
    struct backup *b = argument;
    b->rc = run(b);
    close(b->out);
    b->out = -1;
    atomic_store(&b->is_done, true);
    return NULL;
}

/* ---- answers ---- */

static void answer_error(struct backup *b)
{
    char text[ADMIN_ERROR_SIZE];
    if (b->rc == -ETIMEDOUT)
        snprintf(text, sizeof text,
                 "backup: aborted because the output was blocked for %d s; write the backup to a "
                 "faster disk",
                 (int)(BACKUP_IDLE_NS / NS_PER_S));
    else if (b->rc == -ECANCELED && b->wants_room)
        snprintf(text, sizeof text,
                 "backup: aborted because this host's disk is running out of space; write the "
                 "backup to a faster disk, or run it on another host");
    else if (b->rc == -ENODATA)
        snprintf(text, sizeof text, "backup: " BACKUP_LACKS_LEVEL, COMMAND("status"));
    else if (b->rc == -EAGAIN)
        snprintf(text, sizeof text,
                 "backup: file data on this host was corrupted during the backup; check the disk, "
                 "then try again");
    else if (b->rc == -EBADMSG)
        snprintf(text, sizeof text, DAMAGED, COMMAND("status"));
    else if (b->rc == -ECANCELED)
        snprintf(text, sizeof text, "backup: the daemon is stopping; start it, then try again");
    else
        snprintf(text, sizeof text, "backup: cannot export the store: %s; try again",
                 strerror(-b->rc));
    admin_reply_error(b->request, text);
}

static void answer(struct backup *b)
{
    struct buffer result = {0};
    const bool must_repeat = b->rc == -EAGAIN && b->can_repeat;
    if (b->rc < 0 && !must_repeat) {
        answer_error(b);
        return;
    }
    pack_map(&result, 6);
    pack_key_bool(&result, "has_automatic_snapshots", b->has_automatic_snapshots);
    pack_key_bool(&result, "must_repeat", must_repeat);
    pack_key_u64(&result, "lost_chunks", b->lost_chunks);
    pack_text(&result, "slot");
    pack_u64(&result, b->header.slot);
    pack_text(&result, "bytes");
    pack_u64(&result, b->size);
    pack_text(&result, "behind");
    pack_bool(&result, b->is_behind);
    admin_reply(b->request, &result);
    buffer_deinit(&result);
}

static void end(struct backups *all)
{
    struct backup *b = all->current;
    if (b->barrier)
        b->barrier->backup = NULL;
    if (b->out >= 0)
        close(b->out);
    log_event(b->rc < 0 ? LOG_WARN : LOG_INFO,
              "event=backup slot=%" PRIu64 " bytes=%" PRIu64 " ms=%" PRIu64 " error=\"%s\"",
              b->header.slot, b->size, (clock_now_ns() - b->began_ns) / NS_PER_MS,
              b->rc < 0 ? strerror(-b->rc) : "");
    answer(b);
    free(b);
    all->current = NULL;
    all->host->is_backed_up = false;
}

/* ---- on the loop ---- */

static void start(struct backups *all)
{
    struct backup *b = all->current;
    b->header.level = all->host->config.level; /* no lower than the state's */
    int rc = -pthread_create(&b->thread, NULL, backup_main, b);
    if (rc < 0) {
        b->rc = rc; /* otherwise it belongs to the thread, which may already have failed */
        end(all);
        return;
    }
    pthread_setname_np(b->thread, "backup");
    b->is_running = true;
}

static void start_if_whole(struct backups *all)
{
    if (returned_are_applied(all->returned, &all->current->last_term))
        start(all);
}

static void on_barrier(void *context, int error, const struct fs_outcome *outcome)
{
    (void)outcome;
    struct barrier *barrier = context;
    struct backup *b = barrier->backup;
    free(barrier);
    if (!b)
        return;
    ASSERT(b == b->all->current);
    b->barrier = NULL;
    b->is_behind = error != 0;
    if (error)
        start(b->all);
    else
        start_if_whole(b->all);
}

/* The reason why no backup can be made; NULL: one can. */
static const char *why_not(const struct host *h, char out[ADVICE_SIZE])
{
    if (h->is_backed_up)
        return "backup: another backup is in progress; wait for it to finish";
    if (h->is_compacting)
        return "backup: a compaction is in progress; wait for it to finish";
    if (h->is_patching)
        return "backup: this host is completing a state transfer; wait, or run the backup on "
               "another "
               "host";
    if (h->stop_phase != STOP_NOT)
        return "backup: the daemon is stopping; start it, then try again";
    if (!h->driver)
        return "backup: the cluster has not formed yet; start paxfsd on every host";
    if (h->is_quarantined || store_is_unsound(h->store))
        return advice_format(out, DAMAGED, COMMAND("status"));
    if (store_membership_version(h->store) == 0)
        return "backup: this host has joined but has no files yet; wait, or run the backup on "
               "another host";
    return NULL;
}

static bool is_pipe(int fd)
{
    struct stat s;
    return fd >= 0 && fstat(fd, &s) == 0 && S_ISFIFO(s.st_mode);
}

void backups_on_request(struct backups *all, struct admin_request *r, bool can_repeat, int fd)
{
    struct host *h = all->host;
    char text[ADVICE_SIZE];
    const char *why = why_not(h, text);
    if (!why && (!is_pipe(fd) || fcntl(fd, F_SETFL, O_NONBLOCK) < 0))
        why = advice_format(
            text,
            "backup: the request has no pipe because the paxfs command and the daemon are "
            "different versions; run %s",
            COMMAND("restart"));
    if (why) {
        if (fd >= 0)
            close(fd);
        admin_reply_error(r, why);
        return;
    }
    struct backup *b = calloc(1, sizeof *b);
    struct barrier *barrier = malloc(sizeof *barrier);
    ASSERT(b && barrier);
    barrier->backup = b;
    b->all = all;
    b->request = r;
    b->out = fd;
    b->can_repeat = can_repeat;
    b->began_ns = clock_now_ns();
    b->room_before = room_mark(h);
    b->barrier = barrier;
    all->current = b;
    h->is_backed_up = true;
    (void)fcntl(fd, F_SETPIPE_SZ, PIPE_SIZE); /* a larger pipe is only faster */
    struct fs_command verify = {.op = FS_VERIFY};
    returned_submit(all->returned, &verify, on_barrier, barrier);
}

/* Ends a backup that would take the room which this host needs to take part. Pages that are
 * overwritten while it reads are kept for it, so the store's file grows. */
static void look_at_room(struct backup *b)
{
    const struct host *h = b->all->host;
    if (!room_is_needed(h, b->room_before))
        return;
    b->wants_room = true;
    atomic_store(&b->is_cancelled, true);
}

void backups_tick(void *backups)
{
    struct backups *all = backups;
    struct backup *b = all->current;
    if (!b)
        return;
    if (b->is_running) {
        look_at_room(b);
        if (!atomic_load(&b->is_done))
            return;
        pthread_join(b->thread, NULL);
        end(all);
        return;
    }
    if (!returned_is_overdue(all->returned, b->began_ns)) {
        if (!b->barrier)
            start_if_whole(all);
        return;
    }
    if (b->barrier)
        b->barrier->backup = NULL;
    b->barrier = NULL;
    b->is_behind = true;
    start(all);
}

void backups_stop(struct backups *all)
{
    struct backup *b = all->current;
    if (!b)
        return;
    atomic_store(&b->is_cancelled, true);
    if (b->is_running)
        pthread_join(b->thread, NULL);
    else
        b->rc = -ECANCELED;
    end(all);
}
