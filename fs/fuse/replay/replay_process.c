#include "fs/fuse/replay/replay_process.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "fs/fuse/replay/replayer.h"

#define MOUNT_TABLE "/proc/self/mountinfo"

enum { POLL_MS = 50 }; /* how long a cancellation may go unnoticed */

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

void replay_process_init(struct replay_process *p, struct frontend *f,
                         const atomic_bool *is_cancelled)
{
    *p = (struct replay_process){.frontend = f, .is_cancelled = is_cancelled, .socket = -1};
    p->mount_table = open(MOUNT_TABLE, O_RDONLY | O_CLOEXEC);
    p->mount_error = p->mount_table < 0 ? -errno : find_mount(f->device_minor);
}

/* The process ID is withdrawn after the last request, but before it can be reused. */
static void stop(struct replay_process *p)
{
    siginfo_t info;
    if (p->pid == 0)
        return;
    kill(p->pid, SIGKILL);
    (void)waitid(P_PID, (id_t)p->pid, &info, WEXITED | WNOWAIT);
    atomic_store(&p->frontend->replay.pid, 0);
    (void)waitpid(p->pid, NULL, 0);
    close(p->socket);
    p->socket = -1;
    p->pid = 0;
}

void replay_process_deinit(struct replay_process *p)
{
    stop(p);
    if (p->mount_table >= 0)
        close(p->mount_table);
}

/* The process inherits only @socket. With /dev/fuse, it could wait for itself forever. */
static int spawn(struct replay_process *p, int socket)
{
    char name[] = REPLAYER_NAME, minor[16];
    char *arguments[] = {name, (char *)p->frontend->config.mountpoint, minor, NULL};
    posix_spawn_file_actions_t files;
    (void)snprintf(minor, sizeof minor, "%u", p->frontend->device_minor);
    int rc = posix_spawn_file_actions_init(&files);
    if (rc != 0)
        return -rc;
    rc = posix_spawn_file_actions_adddup2(&files, socket, REPLAYER_SOCKET);
    if (rc == 0)
        rc = posix_spawn_file_actions_addclosefrom_np(&files, REPLAYER_SOCKET + 1);
    if (rc == 0)
        rc = posix_spawn(&p->pid, "/proc/self/exe", &files, NULL, arguments, environ);
    posix_spawn_file_actions_destroy(&files);
    return -rc;
}

int replay_process_start(struct replay_process *p)
{
    int sockets[2];
    if (p->pid || p->mount_error)
        return p->mount_error;
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, sockets) < 0)
        return -errno;
    int rc = spawn(p, sockets[1]);
    close(sockets[1]);
    if (rc < 0) {
        close(sockets[0]);
        p->pid = 0;
        return rc;
    }
    p->socket = sockets[0];
    atomic_store(&p->frontend->replay.pid, p->pid);
    rc = replay_process_perform(p, &(struct replay_step){.actions = REPLAY_HELLO});
    if (rc == 0)
        rc = replay_process_perform(
            p, &(struct replay_step){.actions = REPLAY_ENTER, .node = FS_ROOT_INO});
    if (rc < 0)
        stop(p);
    return rc;
}

/* Returns true if the socket has a message or is closed. */
static bool await_socket(struct replay_process *p, int ms)
{
    struct pollfd fds[] = {{.fd = p->socket, .events = POLLIN},
                           {.fd = p->mount_table, .events = POLLPRI}};
    (void)poll(fds, ARRAY_COUNT(fds), ms < POLL_MS ? ms : POLL_MS);
    if (fds[1].revents)
        p->mount_error = find_mount(p->frontend->device_minor);
    if (p->mount_error || atomic_load(p->is_cancelled) || atomic_load(&p->frontend->stopping))
        stop(p);
    return p->pid && fds[0].revents;
}

void replay_process_sleep(struct replay_process *p, int ms)
{
    if (await_socket(p, ms))
        stop(p);
}

static int exchange(struct replay_process *p, const struct replay_step *step)
{
    int result;
    if (p->pid && send(p->socket, step, sizeof *step, MSG_NOSIGNAL) == sizeof *step) {
        while (p->pid && !await_socket(p, POLL_MS)) {
        }
        if (p->pid && recv(p->socket, &result, sizeof result, 0) == sizeof result)
            return result;
    }
    stop(p);
    return -ECHILD;
}

/* Returns the refusal of the previous step. */
static int publish(struct replay_state *s, const struct replay_step *step)
{
    LOCK_UNTIL_RETURN(s);
    int refusal = s->refusal;
    s->refusal = 0;
    s->step = *step;
    return refusal;
}

int replay_process_perform(struct replay_process *p, const struct replay_step *step)
{
    struct replay_state *s = &p->frontend->replay;
    (void)publish(s, step);
    int rc = exchange(p, step);
    atomic_store(&s->setting.ino, 0);
    int refusal = publish(s, &(struct replay_step){0});
    return rc < 0 && rc != -ECHILD && refusal < 0 ? refusal : rc;
}
