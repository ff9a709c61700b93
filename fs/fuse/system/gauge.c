/* Starts the process, and lends each measurement a socket to it. */
#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/log.h"
#include "base/scoped_lock.h"
#include "fs/attr.h"
#include "fs/fuse/system/gauge_internal.h"

enum {
    IDLE_MAX = 8,
    REFRESH_MS = 10, /* the size is lowered before the call blocks, so another one can measure it */
    MEASURE_MS = 2000,
};

struct gauge {
    pthread_mutex_t lock;
    const uint32_t *minor;
    int control;
    int idle[IDLE_MAX];
    size_t idle_count;
    _Atomic pid_t pid;
    _Atomic uint32_t running;
    atomic_bool is_recognized; /* a request of the process has been identified */
    atomic_bool uses_paths, has_warned;
};

struct gauge *gauge_new(const uint32_t *minor)
{
    struct gauge *g = calloc(1, sizeof *g);
    if (!g)
        return nullptr;
    pthread_mutex_init(&g->lock, nullptr);
    g->minor = minor;
    return g;
}

void gauge_free(struct gauge *g)
{
    if (g)
        pthread_mutex_destroy(&g->lock);
    free(g);
}

bool gauge_is_caller(struct gauge *g, pid_t thread)
{
    if (g->running == 0 || thread <= 0 || g->pid == 0 || tgkill(g->pid, thread, 0) < 0)
        return false;
    g->is_recognized = true;
    return true;
}

/* ---- the process; under the mutex ---- */

static int start(struct gauge *g)
{
    char name[] = GAUGE_NAME, minor[16];
    char *arguments[] = {name, minor, nullptr};
    posix_spawn_file_actions_t files;
    int sockets[2];
    pid_t pid;
    (void)snprintf(minor, sizeof minor, "%u", *g->minor);
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, sockets) < 0)
        return -errno;
    (void)posix_spawn_file_actions_init(&files); /* allocates nothing */
    int error = posix_spawn_file_actions_adddup2(&files, sockets[1], GAUGE_CONTROL);
    if (error == 0)
        error = posix_spawn(&pid, "/proc/self/exe", &files, nullptr, arguments, environ);
    posix_spawn_file_actions_destroy(&files);
    close(sockets[1]);
    if (error) {
        close(sockets[0]);
        return -error;
    }
    g->control = sockets[0];
    g->pid = pid;
    return 0;
}

static void stop(struct gauge *g)
{
    pid_t pid = atomic_exchange(&g->pid, 0);
    if (pid == 0)
        return;
    while (g->idle_count > 0)
        close(g->idle[--g->idle_count]);
    close(g->control);
    kill(pid, SIGKILL);
    (void)waitpid(pid, nullptr, 0);
}

void gauge_close(struct gauge *g)
{
    LOCK_UNTIL_RETURN(g);
    stop(g);
}

static int deliver(const struct gauge *g, int socket)
{
    struct gauge_delivery d;
    gauge_delivery_init(&d);
    struct cmsghdr *rights = CMSG_FIRSTHDR(&d.header);
    *rights = (struct cmsghdr){
        .cmsg_len = CMSG_LEN(sizeof socket), .cmsg_level = SOL_SOCKET, .cmsg_type = SCM_RIGHTS};
    memcpy(CMSG_DATA(rights), &socket, sizeof socket);
    return sendmsg(g->control, &d.header, MSG_NOSIGNAL | MSG_DONTWAIT) < 0 ? -errno : 0;
}

/* Returns a socket or -errno. */
static int take_socket(struct gauge *g)
{
    int sockets[2];
    LOCK_UNTIL_RETURN(g);
    if (g->pid != 0 && poll(&(struct pollfd){.fd = g->control}, 1, 0) > 0) /* it was killed */
        stop(g);
    if (g->idle_count > 0)
        return g->idle[--g->idle_count];
    int rc = g->pid == 0 ? start(g) : 0;
    if (rc < 0 || socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, sockets) < 0)
        return rc < 0 ? rc : -errno;
    rc = deliver(g, sockets[1]);
    close(sockets[1]);
    if (rc < 0)
        close(sockets[0]);
    return rc < 0 ? rc : sockets[0];
}

static void return_socket(struct gauge *g, int socket)
{
    LOCK_UNTIL_RETURN(g);
    if (g->idle_count < IDLE_MAX)
        g->idle[g->idle_count++] = socket;
    else
        close(socket);
}

/* ---- measurements ---- */

/* The socket of a blocked call is closed, and its thread ends with the call. */
static int exchange(struct gauge *g, const struct gauge_request *request, int timeout_ms,
                    struct statx *attributes)
{
    struct gauge_result result = {.error = -EPIPE};
    size_t size = offsetof(struct gauge_request, path) + strlen(request->path) + 1;
    int socket = take_socket(g);
    if (socket < 0)
        return socket;
    g->running++;
    bool is_sent = send(socket, request, size, MSG_NOSIGNAL) >= 0;
    bool is_late = is_sent && poll(&(struct pollfd){socket, POLLIN, 0}, 1, timeout_ms) <= 0;
    g->running--;
    if (is_sent && !is_late && recv(socket, &result, sizeof result, 0) == sizeof result)
        return_socket(g, socket);
    else
        close(socket);
    *attributes = result.attributes;
    return is_late ? -ETIMEDOUT : result.error;
}

/* The requests have other thread IDs if the mount belongs to another PID namespace. They would then
 * wait for the round that has caused them. */
static int greet(struct gauge *g)
{
    struct statx root;
    int rc = exchange(g, &(struct gauge_request){.refreshes = true}, MEASURE_MS, &root);
    return rc == 0 && !g->is_recognized ? -ESRCH : rc;
}

static int measure(struct gauge *g, const struct gauge_target *target, bool refreshes,
                   struct statx *result)
{
    struct gauge_request request;
    int rc = g->is_recognized ? 0 : greet(g), timeout_ms = refreshes ? REFRESH_MS : MEASURE_MS;
    request.node = target->node;
    request.refreshes = refreshes;
    request.path[0] = '\0';
    if (rc == 0 && !g->uses_paths) {
        rc = exchange(g, &request, timeout_ms, result);
        if (rc != -EPERM)
            return rc;
        g->uses_paths = true;
        rc = 0;
    }
    request.node = 0;
    if (rc == 0 && target->ino != FS_ROOT_INO)
        rc = target->find_path(target->context, target->ino, request.path, sizeof request.path);
    return rc ? rc : exchange(g, &request, timeout_ms, result);
}

int gauge_measure(struct gauge *g, const struct gauge_target *target, bool refreshes,
                  struct statx *result)
{
    int rc = measure(g, target, refreshes, result);
    if (rc < 0 && (rc == -ENODEV || !g->is_recognized) && !atomic_exchange(&g->has_warned, true))
        log_event(LOG_WARN, "event=gauge_failed error=\"%s\"", strerror(-rc));
    return rc == 0 && result->stx_ino != target->ino ? -ESTALE : rc;
}
