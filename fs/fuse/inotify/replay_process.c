/* Starts and ends the replayer, and exchanges steps with it. */
#include "fs/fuse/inotify/replay_internal.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <utlist.h>

#include "fs/fuse/frontend_call.h"
#include "fs/fuse/inotify/eviction.h"
#include "fs/fuse/inotify/replayer.h"

#define MOUNT_TABLE  "/proc/self/mountinfo"
#define STEP_NS_MAX  NS_PER_S       /* then another replayer continues with the other inodes */
#define STALL_NS_MIN (3 * NS_PER_S) /* a signal ends some waits while the lock is still held */
#define SLOW_CALL_NS (50 * NS_PER_MS)

enum { POLL_MS = 50 }; /* between two checks of a replayer that is stalled */

/* ---- the replayer ---- */

/* Reads the mount table, because an access to the mount point could make `umount` fail. */
static int find_mount(uint32_t minor)
{
    FILE *table = fopen(MOUNT_TABLE, "re");
    if (!table)
        return -errno;
    char *line = NULL, wanted[16], device[16], access[3];
    size_t room = 0;
    int rc = -ENODEV;
    (void)snprintf(wanted, sizeof wanted, "0:%u", minor);
    while (rc < 0 && getline(&line, &room, table) > 0) {
        if (sscanf(line, "%*s %*s %15s %*s %*s %2s", device, access) == 2 &&
            strcmp(device, wanted) == 0)
            rc = strcmp(access, "rw") == 0 ? 0 : -EROFS;
    }
    free(line);
    (void)fclose(table);
    return rc;
}

/* Call it before the process is reaped, after which its ID can be reused. */
static void disconnect(struct replay *r)
{
    atomic_store(&r->frontend->replay.pid, 0);
    close(r->socket);
    r->socket = -1;
    r->pid = 0;
    r->has_sink = false;
}

static void stop(struct replay *r)
{
    siginfo_t info;
    pid_t pid = r->pid;
    if (pid == 0)
        return;
    kill(pid, SIGKILL);
    (void)waitid(P_PID, (id_t)pid, &info, WEXITED | WNOWAIT);
    disconnect(r);
    (void)waitpid(pid, NULL, 0);
}

static int spawn(struct replay *r)
{
    char name[] = REPLAYER_NAME, minor[16];
    char *arguments[] = {name, (char *)r->frontend->config.mountpoint, minor, NULL};
    posix_spawn_file_actions_t files;
    int sockets[2];
    (void)snprintf(minor, sizeof minor, "%u", r->frontend->device_minor);
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, sockets) < 0)
        return -errno;
    (void)posix_spawn_file_actions_init(&files); /* allocates nothing */
    int rc = posix_spawn_file_actions_adddup2(&files, sockets[1], REPLAYER_SOCKET);
    if (rc == 0)
        rc = posix_spawn(&r->pid, "/proc/self/exe", &files, NULL, arguments, environ);
    posix_spawn_file_actions_destroy(&files);
    close(sockets[1]);
    if (rc != 0) {
        close(sockets[0]);
        r->pid = 0;
        return -rc;
    }
    r->socket = sockets[0];
    atomic_store(&r->frontend->replay.pid, r->pid);
    return 0;
}

/* Returns true if the socket has a message or is closed. The replayer's copy of the mount keeps the
 * filesystem alive, so the process is ended as soon as the mount leaves the mount table. @wake_fd
 * may be -1. */
static bool await_socket(struct replay *r, int wake_fd, int ms)
{
    eventfd_t count;
    struct pollfd fds[] = {{.fd = r->socket, .events = POLLIN},
                           {.fd = r->mount_table, .events = POLLPRI},
                           {.fd = wake_fd, .events = POLLIN}};
    (void)poll(fds, ARRAY_COUNT(fds), ms);
    if (fds[2].revents)
        (void)eventfd_read(wake_fd, &count);
    if (fds[1].revents)
        r->mount_error = find_mount(r->frontend->device_minor);
    if (r->mount_error || atomic_load(r->is_cancelled) || atomic_load(&r->frontend->stopping))
        stop(r);
    return r->pid && fds[0].revents;
}

/* ---- locks of other processes ---- */

static bool is_suspended(pid_t pid)
{
    siginfo_t info = {0};
    return waitid(P_PID, (id_t)pid, &info, WSTOPPED | WNOHANG | WNOWAIT) == 0 && info.si_pid == pid;
}

/* The process exits when it gets the lock. Its remaining requests are treated like those of a
 * previous daemon's replayer. */
static void abandon(struct replay *r, const struct replay_step *step)
{
    bool is_at_node = !step->parent || atomic_load(&r->frontend->replay.has_reached_name);
    uint64_t node = is_at_node && step->node ? step->node : step->parent;
    r->stalls[r->stall_count++] =
        (struct replay_stall){.pid = r->pid,
                              .node = step->actions & REPLAY_RENAMES ? REPLAY_SINK_INO : node,
                              .since_ns = clock_now_ns()};
    kill(r->pid, SIGKILL);
    disconnect(r);
}

static void reap_stalls(struct replay *r)
{
    for (size_t i = r->stall_count; i-- > 0;) {
        struct replay_stall *stall = &r->stalls[i];
        if (clock_now_ns() - stall->since_ns > STALL_NS_MIN &&
            waitpid(stall->pid, NULL, WNOHANG) != 0)
            *stall = r->stalls[--r->stall_count];
    }
}

static bool is_stalled(const struct replay *r, uint64_t node)
{
    for (size_t i = 0; i < r->stall_count; i++)
        if (r->stalls[i].node == node)
            return true;
    return false;
}

static bool may_hold_lock(const struct call *c, uint64_t ino)
{
    if (c->request.run)
        return c->u.read.ino == ino;
    return c->op && !c->is_lock && (c->u.change.ino == ino || c->u.change.parent == ino);
}

static bool has_slow_call(struct frontend *f, uint64_t ino)
{
    const struct call *c;
    uint64_t now_ns = clock_now_ns();
    LOCK_UNTIL_RETURN(&f->calls);
    DL_FOREACH(f->calls.waiting, c)
    {
        if (c->since_ns + SLOW_CALL_NS < now_ns && may_hold_lock(c, ino))
            return true;
    }
    return false;
}

/* While the replayer waits for an exclusive lock, other processes cannot get it shared. */
static bool would_wait(struct replay *r, const struct replay_step *step)
{
    uint64_t locked =
        step->actions & (REPLAY_PROBE | REPLAY_NAME_CHANGES) ? step->parent : step->node;
    if (step->actions & (REPLAY_HELLO | REPLAY_ENTER))
        return false;
    return is_stalled(r, step->parent) || is_stalled(r, locked) ||
           (step->actions & REPLAY_RENAMES && is_stalled(r, REPLAY_SINK_INO)) ||
           has_slow_call(r->frontend, NODE_INO(locked));
}

/* ---- steps ---- */

static void await_result(struct replay *r, const struct replay_step *step)
{
    bool may_stall = !(step->actions & (REPLAY_HELLO | REPLAY_ENTER));
    uint64_t since_ns = clock_now_ns();
    while (!await_socket(r, -1, POLL_MS) && r->pid) {
        reap_stalls(r);
        if (is_suspended(r->pid))
            since_ns = clock_now_ns();
        if (may_stall && clock_now_ns() - since_ns > STEP_NS_MAX &&
            r->stall_count < REPLAY_STALLS_MAX) {
            abandon(r, step);
            return;
        }
    }
}

static int exchange(struct replay *r, const struct replay_step *step)
{
    int result;
    if (r->pid && send(r->socket, step, sizeof *step, MSG_NOSIGNAL) == sizeof *step) {
        await_result(r, step);
        if (r->pid && recv(r->socket, &result, sizeof result, 0) == sizeof result)
            return result;
    }
    stop(r);
    return -ECHILD;
}

static void publish(struct replay_state *s, const struct replay_step *step)
{
    LOCK_UNTIL_RETURN(s);
    s->step = *step;
}

int replay_run(struct replay *r, const struct replay_step *step)
{
    struct replay_state *s = &r->frontend->replay;
    if (would_wait(r, step))
        return -EAGAIN;
    atomic_store(&s->refusal, 0);
    atomic_store(&s->has_reached_name, false);
    atomic_store(&s->has_reached_source, false);
    atomic_store(&s->placeholder,
                 PLACEHOLDER_FIRST + (atomic_load(&s->placeholder) + 1) % PLACEHOLDER_COUNT);
    publish(s, step);
    int rc = exchange(r, step);
    publish(s, &(struct replay_step){0});
    int refusal = atomic_load(&s->refusal);
    return rc < 0 && rc != -ECHILD && refusal < 0 ? refusal : rc;
}

static void publish_wake_fd(struct replay_state *s, int fd)
{
    LOCK_UNTIL_RETURN(s);
    s->wake_fd = fd;
}

struct replay *replay_open(struct frontend *f, const atomic_bool *is_cancelled)
{
    struct replay *r = calloc(1, sizeof *r);
    if (!r)
        return NULL;
    r->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (look_init(&r->look, f->config.store, f->config.layer) < 0 || r->wake_fd < 0 ||
        !frontend_thread_begins(f)) {
        if (r->wake_fd >= 0)
            close(r->wake_fd);
        look_deinit(&r->look);
        free(r);
        return NULL;
    }
    publish_wake_fd(&f->replay, r->wake_fd);
    eviction_begin(f);
    r->frontend = f;
    r->is_cancelled = is_cancelled;
    r->socket = -1;
    r->mount_table = open(MOUNT_TABLE, O_RDONLY | O_CLOEXEC);
    r->mount_error = r->mount_table < 0 ? -errno : find_mount(f->device_minor);
    return r;
}

void replay_close(struct replay *r)
{
    struct frontend *f = r->frontend;
    stop(r);
    for (size_t i = 0; i < r->stall_count; i++)
        (void)waitpid(r->stalls[i].pid, NULL, 0);
    eviction_end(f);
    publish_wake_fd(&f->replay, -1);
    close(r->wake_fd);
    if (r->mount_table >= 0)
        close(r->mount_table);
    look_deinit(&r->look);
    free(r);
    frontend_thread_ends(f);
}

const atomic_bool *replay_stopping(const struct replay *r)
{
    return &r->frontend->stopping;
}

int replay_start(struct replay *r)
{
    /* After a takeover, the kernel may at first know a newer state than the store has. */
    if (!atomic_load(&r->frontend->caches.may_grant))
        return -EAGAIN;
    if (r->pid || r->mount_error)
        return r->mount_error ? r->mount_error : r->pid;
    int rc = spawn(r);
    if (rc == 0)
        rc = replay_run(r, &(struct replay_step){.actions = REPLAY_HELLO});
    if (rc == 0)
        rc = replay_run(r, &(struct replay_step){.actions = REPLAY_ENTER, .node = FS_ROOT_INO});
    if (rc < 0)
        stop(r);
    return rc < 0 ? rc : r->pid;
}

void replay_sleep(struct replay *r, int ms)
{
    reap_stalls(r);
    if (ms < 0 && (r->stall_count > 0 || r->pid == 0)) /* to reap or to restart a replayer */
        ms = POLL_MS;
    if (await_socket(r, r->wake_fd, ms))
        stop(r);
}

void replay_wake(struct frontend *f)
{
    replay_state_wake(&f->replay);
}

void replay_on_news(struct frontend *f)
{
    if (!atomic_exchange(&f->replay.has_news, true))
        replay_wake(f);
}

bool replay_has_news(const struct replay *r)
{
    return atomic_load(&r->frontend->replay.has_news);
}

void replay_clear_news(struct replay *r)
{
    atomic_store(&r->frontend->replay.has_news, false);
}
