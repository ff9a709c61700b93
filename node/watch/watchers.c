#include "node/watch/watchers.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/tally.h"
#include "node/watch/watch_records.h"

#define PROGRESS_NS (5 * NS_PER_S)

enum { SEND_BYTES = 32 * 1024, POLL_MS = 40 };

struct watcher {
    pthread_t thread;
    int pipe;
    int wake; /* an eventfd that is readable once the daemon stops */
    atomic_bool ends, has_ended;
    uint64_t sent_ns;
    size_t tallied; /* of records.out */
    struct watch_reader *reader;
    struct watch_records records;
    char directory[2 * PATH_MAX];
};

/* ---- the watcher's thread ---- */

/* Waits for @events on the pipe. Sets `ends` if the client has closed it. */
static void wait_for(struct watcher *w, short events, int timeout_ms)
{
    struct pollfd fds[] = {{.fd = w->pipe, .events = events}, {.fd = w->wake, .events = POLLIN}};
    if (poll(fds, ARRAY_COUNT(fds), timeout_ms) > 0 && (fds[0].revents & ~events))
        w->ends = true;
}

/* After a failure the pipe is closed. The client then resumes at its last complete record. */
static void send_records(struct watcher *w)
{
    struct buffer *out = &w->records.out;
    tally_resize(TALLY_WATCHERS, w->tallied, out->room);
    w->tallied = out->room;
    if (out->is_spoilt)
        w->ends = true;
    for (size_t sent = 0; sent < out->size && !w->ends;) {
        ssize_t count = write(w->pipe, out->bytes + sent, out->size - sent);
        if (count > 0)
            sent += (size_t)count;
        else if (errno == EAGAIN || errno == EINTR)
            wait_for(w, POLLOUT, -1);
        else
            w->ends = true;
        w->sent_ns = clock_now_ns();
    }
    out->size = 0;
}

static bool on_event(void *context, const struct fs_event *e)
{
    struct watcher *w = context;
    watch_records_add(&w->records, e);
    if (w->records.out.size >= SEND_BYTES)
        send_records(w);
    return !w->ends;
}

static void on_reset(void *context, struct fs_position position)
{
    watch_records_mark(&((struct watcher *)context)->records, "reset", position);
}

static void *watcher_main(void *context)
{
    struct watcher *w = context;
    struct fs_position reported = watch_reader_position(w->reader);
    send_records(w);
    while (!w->ends) {
        int pause_ms = watch_reader_poll(w->reader);
        send_records(w);
        /* Otherwise the position of a client whose directory is idle would leave the history. */
        struct fs_position position = watch_reader_position(w->reader);
        if (clock_now_ns() - w->sent_ns >= PROGRESS_NS &&
            fs_position_is_before(reported, position)) {
            watch_records_mark(&w->records, "progress", position);
            send_records(w);
            reported = position;
        }
        wait_for(w, 0, pause_ms + (watch_reader_has_backlog(w->reader) ? 0 : POLL_MS));
    }
    w->has_ended = true;
    return NULL;
}

/* ---- the loop ---- */

static void watcher_free(struct watcher *w)
{
    watch_reader_free(w->reader);
    buffer_deinit(&w->records.out);
    tally_resize(TALLY_WATCHERS, w->tallied, 0);
    if (w->wake >= 0)
        close(w->wake);
    close(w->pipe);
    tally_free(TALLY_WATCHERS, w);
}

/* Follows no symbolic link. */
static bool is_directory(struct store *store, const char *path)
{
    struct store_reader *reader;
    struct fs_attr attr = {.ino = FS_ROOT_INO, .mode = S_IFDIR};
    if (store_look(store, &reader) < 0)
        return false;
    int rc = 0;
    while (rc == 0 && *path == '/') {
        size_t size = strcspn(++path, "/");
        rc = store_lookup(reader, attr.ino, path, size, &attr);
        path += size;
    }
    store_look_end(reader);
    return rc == 0 && *path == '\0' && S_ISDIR(attr.mode);
}

/* 0; -EINVAL: @since is not a position; -errno. */
static int watcher_start(struct watcher *w, const struct watchers *all, const char *since)
{
    struct fs_position position, now = fs_position_after_slot(store_applied(all->store));
    int parsed = since ? watch_position_parse(all->cluster_id, since, &position) : 0;
    if (parsed == -EINVAL)
        return parsed;
    if (!since || parsed < 0)
        position = now;
    w->wake = eventfd(0, EFD_CLOEXEC);
    if (w->wake < 0 || fcntl(w->pipe, F_SETFL, O_NONBLOCK) < 0)
        return -errno;
    struct watch_reader_callbacks callbacks = {w, on_event, on_reset, &w->ends};
    w->reader = watch_reader_new(all->log, all->store, position, &callbacks);
    if (!w->reader)
        return -ENOMEM;
    w->records.cluster_id = all->cluster_id;
    w->records.store = all->store;
    w->records.reader = w->reader;
    w->records.directory = w->directory;
    watch_records_mark(&w->records, parsed < 0 ? "reset" : "start", position);
    int rc = -pthread_create(&w->thread, NULL, watcher_main, w);
    if (rc == 0)
        pthread_setname_np(w->thread, "watch");
    return rc;
}

/* 0; -ENOENT: there is no such directory; -EMLINK: there are too many watchers; -errno. */
static int add(struct watchers *all, const msgpack_object *params, int fd)
{
    struct watcher *w = tally_calloc(TALLY_WATCHERS, 1, sizeof *w);
    if (!w) {
        close(fd);
        return -ENOMEM;
    }
    w->pipe = fd;
    w->wake = -1;
    char since[WATCH_POSITION_SIZE];
    admin_get_text(params, "since", since, sizeof since, "");
    admin_get_text(params, "directory", w->directory, sizeof w->directory, "");
    size_t index = 0;
    while (index < WATCHERS_MAX && all->all[index])
        index++;
    int rc = index < WATCHERS_MAX ? 0 : -EMLINK;
    if (rc == 0 && admin_get_bool(params, "verify", false) &&
        !is_directory(all->store, w->directory))
        rc = -ENOENT;
    if (rc == 0)
        rc = watcher_start(w, all, admin_get(params, "since") ? since : NULL);
    if (rc == 0)
        all->all[index] = w;
    else
        watcher_free(w);
    return rc;
}

static void refuse(struct admin_request *r, int rc)
{
    char text[200];
    if (rc == -EINVAL)
        snprintf(text, sizeof text,
                 "watch: the value of --since is not a position; pass one that paxfs watch has "
                 "printed, such as 15eb4ed3:81234.1");
    else if (rc == -EMLINK)
        snprintf(text, sizeof text,
                 "watch: this host already has %d watchers; end one, or watch a common parent "
                 "directory",
                 WATCHERS_MAX);
    else
        snprintf(text, sizeof text, "watch: the daemon cannot start a watcher: %s; try again",
                 strerror(-rc));
    admin_reply_error(r, text);
}

void watchers_on_request(struct watchers *w, struct admin_request *r, const msgpack_object *params,
                         int fd)
{
    watchers_tick(w);
    int rc = -EBADF;
    if (fd >= 0 && w->log) {
        rc = add(w, params, fd);
    } else if (fd >= 0) {
        close(fd);
        rc = -ESHUTDOWN;
    }
    if (rc < 0 && rc != -ENOENT) {
        refuse(r, rc);
        return;
    }
    struct buffer result = {0};
    pack_map(&result, 1);
    pack_key_bool(&result, "found", rc == 0);
    admin_reply(r, &result);
    buffer_deinit(&result);
}

static void join(struct watcher **w)
{
    pthread_join((*w)->thread, NULL);
    watcher_free(*w);
    *w = NULL;
}

bool watchers_are_active(const struct watchers *w)
{
    for (size_t i = 0; i < WATCHERS_MAX; i++) {
        if (w->all[i])
            return true;
    }
    return false;
}

void watchers_tick(void *watchers)
{
    struct watchers *w = watchers;
    for (size_t i = 0; i < WATCHERS_MAX; i++)
        if (w->all[i] && w->all[i]->has_ended)
            join(&w->all[i]);
}

void watchers_stop(struct watchers *w)
{
    for (size_t i = 0; i < WATCHERS_MAX; i++) {
        if (!w->all[i])
            continue;
        w->all[i]->ends = true;
        (void)eventfd_write(w->all[i]->wake, 1);
        join(&w->all[i]);
    }
    w->log = NULL;
}
