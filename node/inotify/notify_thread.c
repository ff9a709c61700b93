#include "node/inotify/notify_thread.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/anchor.h"
#include "base/clock.h"
#include "base/log.h"
#include "node/inotify/notify_events.h"
#include "node/inotify/notify_missed.h"
#include "node/inotify/notify_waiting.h"
#include "node/watch/watch_reader.h"

#define RESTART_DELAY_NS (2 * NS_PER_S) /* after the replayer has failed to start */
#define BURST_NS         NS_PER_S       /* see limit_rate() */
#define PAUSE_NS_MAX     (40 * NS_PER_MS)
#define NEVER            UINT64_MAX

enum {
    QUEUED_MAX = 4096, /* active items; further events stay in the history */
    ATTEMPT_MS = 5,    /* between two attempts at an event */
    START_MS = 50,     /* between two attempts to start the replayer */
    WORK_SHARE = 20,   /* see limit_rate() */
};

struct run {
    struct notify_thread *thread;
    uint64_t node_id;
    struct notify_queue queue;
    struct watch_reader *reader;
    struct notify_missed missed;
    uint64_t poll_ns, start_ns; /* the earliest times to poll, and to start the replayer */
    uint64_t paid_ns;           /* when the work so far is within WORK_SHARE */
    bool has_unread;            /* the last poll has left events, in the history or `missed` */
    uint64_t tick_ns;           /* the earliest time for tick() */
    bool has_gap;               /* the last poll has skipped events */
    /* An installation reads the saved position, which therefore stays before a gap until the
     * skipped changes are recorded or a later slot is applied. */
    struct fs_position gap_end;
    int position_fd;
    struct fs_position saved;
};

/* ---- the position ---- */

static const char *position_path(const char *state_dir, char path[PATH_MAX])
{
    (void)snprintf(path, PATH_MAX, "%s/notify.position", state_dir);
    return path;
}

void notify_thread_forget(const char *state_dir)
{
    char path[PATH_MAX];
    (void)unlink(ANCHORED(position_path(state_dir, path)));
    notify_missed_forget(state_dir);
    notify_waiting_forget(state_dir);
}

static bool read_position(int fd, struct fs_position *position)
{
    uint64_t words[2];
    if (pread(fd, words, sizeof words, 0) != sizeof words)
        return false;
    *position = (struct fs_position){words[0], (uint32_t)words[1]};
    return true;
}

void notify_thread_on_install(struct host *h, struct store *previous)
{
    char path[PATH_MAX];
    struct fs_position position;
    int fd = open(ANCHORED(position_path(h->state_dir, path)), O_RDONLY | O_CLOEXEC);
    if (fd < 0) /* the setting is off */
        return;
    if (read_position(fd, &position))
        notify_missed_record(h, previous, position);
    close(fd);
    pthread_mutex_lock(&h->mount.lock);
    if (h->mount.frontend)
        replay_on_news(h->mount.frontend);
    pthread_mutex_unlock(&h->mount.lock);
}

/* The file is not synced, because no watch survives a reboot. */
static void save_position(struct run *r, struct fs_position position)
{
    const uint64_t words[2] = {position.slot, position.index};
    if (fs_position_is_before(r->saved, position) && fs_position_is_before(r->gap_end, position) &&
        pwrite(r->position_fd, words, sizeof words, 0) == sizeof words)
        r->saved = position;
}

static struct fs_position first_position(struct run *r)
{
    const struct host *h = r->thread->host;
    char path[PATH_MAX];
    struct fs_position position = fs_position_after_slot(store_applied(h->store));
    r->position_fd =
        open(ANCHORED(position_path(h->state_dir, path)), O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (read_position(r->position_fd, &r->saved) && fs_position_is_before(r->saved, position))
        position = r->saved;
    save_position(r, position);
    return position;
}

/* ---- the thread ---- */

static bool on_event(void *context, const struct fs_event *e)
{
    struct run *r = context;
    /* After a crash, the store applies slots again whose events have been raised. */
    if (e->author != r->node_id && fs_position_is_before(r->saved, e->position))
        notify_events_add(&r->queue, e, r->reader);
    return r->queue.active.items < QUEUED_MAX;
}

static void on_reset(void *context, struct fs_position position)
{
    struct run *r = context;
    r->gap_end = position;
    r->has_gap = true;
    notify_queue_reset(&r->queue);
}

/* Without memory, the previous reader stays. */
static void read_from(struct run *r, struct fs_position position)
{
    const struct host *h = r->thread->host;
    const struct watch_reader_callbacks callbacks = {.context = r,
                                                     .on_event = on_event,
                                                     .on_reset = on_reset,
                                                     .is_cancelled =
                                                         replay_stopping(r->thread->replay)};
    struct watch_reader *reader = watch_reader_new(h->watch_log, h->store, position, &callbacks);
    if (!reader)
        return;
    watch_reader_free(r->reader);
    r->reader = reader;
}

/* After a gap, the reader skips to the present. The history has the events since a state transfer,
 * however, so the thread goes back to them. */
static void poll_events(struct run *r)
{
    const struct fs_position before = watch_reader_position(r->reader);
    replay_clear_news(r->thread->replay);
    if (r->missed.offset > 0)
        r->gap_end = (struct fs_position){0};
    save_position(r, notify_queue_position(&r->queue, before));
    bool has_missed = notify_missed_poll(&r->missed, &r->queue, r->saved);
    r->has_gap = false;
    const struct fs_position applied =
        fs_position_after_slot(store_applied(r->thread->host->store));
    int pause_ms = watch_reader_poll(r->reader);
    r->poll_ns = clock_now_ns() + (uint64_t)pause_ms * NS_PER_MS + (has_missed ? PAUSE_NS_MAX : 0);
    const struct fs_position end = r->has_gap ? notify_missed_end(r->missed.state_dir) : before;
    if (fs_position_is_before(before, end))
        read_from(r, end);
    if (!r->missed.has_unqueued)
        r->queue.unread_slot = watch_reader_position(r->reader).slot;
    r->has_unread = has_missed || fs_position_is_before(watch_reader_position(r->reader), applied);
}

static bool start_replayer(struct run *r)
{
    if (clock_now_ns() < r->start_ns)
        return false;
    int status = replay_start(r->thread->replay);
    atomic_store(&r->thread->status, status);
    if (status < 0 && status != -EAGAIN && status != -ECHILD && status != -ENODEV)
        r->start_ns = clock_now_ns() + RESTART_DELAY_NS;
    return status > 0;
}

/* The work that is done at most once a second. */
static void tick(struct run *r)
{
    r->tick_ns = clock_now_ns() + NS_PER_S;
    notify_waiting_save(&r->queue, r->thread->host->state_dir);
    if (r->queue.lost > 0)
        log_event(LOG_WARN, "event=notify_lost count=%" PRIu64, r->queue.lost);
    r->queue.lost = 0;
}

/* A poll for each slot would raise every write of a busy file. The work that began at @began_ns
 * therefore delays the next poll, so that events are merged, once the thread has been working for
 * more than 1/WORK_SHARE of the last BURST_NS. */
static void limit_rate(struct run *r, uint64_t began_ns, bool has_polled)
{
    uint64_t now_ns = clock_now_ns();
    r->paid_ns = MAX(r->paid_ns, began_ns - MIN(began_ns, BURST_NS));
    r->paid_ns = MIN(r->paid_ns + (now_ns - began_ns) * WORK_SHARE, now_ns + PAUSE_NS_MAX);
    /* The time is fixed once, or repeated attempts could postpone the poll indefinitely. */
    if (has_polled && !watch_reader_has_backlog(r->reader))
        r->poll_ns = MAX(r->poll_ns, r->paid_ns);
}

static void publish_queue(const struct run *r)
{
    const struct notify_oldest oldest = notify_queue_oldest(&r->queue);
    atomic_store(&r->thread->oldest_ns, oldest.added_ns);
    atomic_store(&r->thread->oldest_ino, oldest.ino);
    atomic_store(&r->thread->is_oldest_in_use, oldest.is_in_use);
    atomic_store(&r->thread->raised, r->queue.raised);
    atomic_store(&r->thread->in_use, r->queue.in_use);
    atomic_store(&r->thread->queued, notify_queue_count(&r->queue));
}

static uint64_t next_poll_ns(const struct run *r)
{
    return r->has_unread || replay_has_news(r->thread->replay) ? r->poll_ns : NEVER;
}

/* When there is work again, unless a slot is applied earlier. No job is active. */
static uint64_t next_work_ns(const struct run *r)
{
    uint64_t due_ns = r->queue.rescan_count > 0 ? 0 : next_poll_ns(r);
    if (r->queue.deferred.first)
        due_ns = MIN(due_ns, r->queue.retry_ns);
    return r->queue.has_unsaved || r->queue.lost > 0 ? MIN(due_ns, r->tick_ns) : due_ns;
}

static int ms_until(uint64_t due_ns)
{
    uint64_t now_ns = clock_now_ns();
    if (due_ns == NEVER)
        return -1;
    return now_ns < due_ns ? (int)((due_ns - now_ns) / NS_PER_MS) + 1 : 0;
}

/* Returns the number of milliseconds to sleep, or -1 to sleep until a slot is applied. An event
 * then follows a synchronous change by 4 ms, instead of 23 ms with a poll every 40 ms. */
static int work(struct run *r)
{
    if (!start_replayer(r))
        return MAX(ms_until(r->start_ns), START_MS);
    if (clock_now_ns() >= r->tick_ns)
        tick(r);
    uint64_t began_ns = clock_now_ns();
    bool polls = began_ns >= next_poll_ns(r) && r->queue.active.items < QUEUED_MAX;
    if (polls)
        poll_events(r);
    publish_queue(r);
    bool has_progress = notify_queue_raise(&r->queue);
    publish_queue(r);
    limit_rate(r, began_ns, polls);
    if (has_progress || r->queue.active.items > 0)
        return has_progress ? 1 : ATTEMPT_MS;
    if (notify_queue_count(&r->queue) == 0)
        save_position(r, notify_queue_position(&r->queue, watch_reader_position(r->reader)));
    return ms_until(next_work_ns(r));
}

static void *thread_main(void *context)
{
    struct notify_thread *t = context;
    const atomic_bool *stopping = replay_stopping(t->replay);
    (void)pthread_setname_np(pthread_self(), "replay");
    struct run r = {.thread = t,
                    .node_id = t->host->config.node_id,
                    .has_unread = true,
                    .missed = {.state_dir = t->host->state_dir}};
    notify_queue_init(&r.queue, t->replay, atomic_load(&t->raised));
    notify_waiting_load(&r.queue, t->host->state_dir);
    read_from(&r, first_position(&r));
    while (r.reader && !atomic_load(stopping) && !atomic_load(&t->is_cancelled))
        replay_sleep(t->replay, work(&r));
    if (r.reader)
        watch_reader_free(r.reader);
    if (r.position_fd >= 0)
        close(r.position_fd);
    notify_queue_deinit(&r.queue);
    replay_close(t->replay);
    atomic_store(&t->queued, 0);
    atomic_store(&t->in_use, 0);
    atomic_store(&t->oldest_ns, 0);
    atomic_store(&t->is_running, false);
    return NULL;
}

void notify_thread_cancel(struct notify_thread *t)
{
    if (!atomic_exchange(&t->is_cancelled, true) && t->host->mount.frontend)
        replay_wake(t->host->mount.frontend);
}

void notify_thread_start(struct notify_thread *t)
{
    atomic_store(&t->is_cancelled, false);
    atomic_store(&t->status, -EAGAIN);
    t->replay = replay_open(t->host->mount.frontend, &t->is_cancelled);
    if (!t->replay)
        return;
    pthread_t thread;
    sigset_t blocked, before;
    sigfillset(&blocked);
    sigdelset(&blocked, SIGBUS); /* fs/store/lmdb/fault.h */
    sigdelset(&blocked, SIGSEGV);
    atomic_store(&t->is_running, true);
    pthread_sigmask(SIG_SETMASK, &blocked, &before);
    int rc = pthread_create(&thread, NULL, thread_main, t);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (rc == 0) {
        pthread_detach(thread);
        return;
    }
    replay_close(t->replay);
    atomic_store(&t->status, -rc);
    atomic_store(&t->is_running, false);
}
