#include "base/linux/fusermount.h"

#include <errno.h>
#include <spawn.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/descriptor.h"

#define PROGRAM "fusermount3"

/* Run it with @arguments, and with @socket (-1: none) open and named in its environment.
 * Wait until it has ended; if it failed, it has said why on stderr. */
static int run(const char *const arguments[], int socket)
{
    pid_t child;
    int status;
    char variable[32];
    posix_spawn_file_actions_t actions;
    snprintf(variable, sizeof variable, "_FUSE_COMMFD=%d", socket);
    char *environment[] = {variable, NULL};
    posix_spawn_file_actions_init(&actions);
    if (socket >= 0) /* onto itself: it stays open */
        posix_spawn_file_actions_adddup2(&actions, socket, socket);
    int rc =
        posix_spawnp(&child, PROGRAM, &actions, NULL, (char **)(uintptr_t)arguments, environment);
    posix_spawn_file_actions_destroy(&actions);
    if (rc != 0)
        return -rc;
    while (waitpid(child, &status, 0) < 0)
        if (errno != EINTR)
            return -errno;
    return WIFEXITED(status) && WEXITSTATUS(status) == 0 ? 0 : -EPERM;
}

int fusermount_mount(const char *dir, const char *options, int *fuse_fd)
{
    const char *const arguments[] = {PROGRAM, "-o", options, "--", dir, NULL};
    int sockets[2];
    char byte;
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, sockets) < 0)
        return -errno;
    int rc = run(arguments, sockets[1]);
    close(sockets[1]);
    /* It has left one byte in the socket, and the descriptor with it. */
    ssize_t size = rc == 0 ? descriptor_receive(sockets[0], &byte, 1, fuse_fd) : rc;
    if (size < 0 || *fuse_fd < 0)
        rc = size < 0 ? (int)size : -EPERM;
    close(sockets[0]);
    return rc;
}

int fusermount_unmount(const char *dir, bool lazily)
{
    const char *const arguments[] = {
        PROGRAM, "-u", lazily ? "-z" : "--", lazily ? "--" : dir, lazily ? dir : NULL, NULL};
    return run(arguments, -1);
}
