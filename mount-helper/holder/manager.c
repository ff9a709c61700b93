#include "mount-helper/holder/manager.h"

#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "mount-helper/holder/holder.h"

#define FIRST_GIVEN 3 /* first descriptor passed to a service, see sd_listen_fds(3) */

static const char *const names[] = {[KEEPS_MEMORY] = "paxfs-memory",
                                    [KEEPS_TEXTS] = "paxfs-texts",
                                    [KEEPS_DEVICE] = "paxfs-mount",
                                    [KEEPS_AHEAD] = "paxfs-ahead"};

bool manager_is_there(void)
{
    return getenv("NOTIFY_SOCKET") != NULL;
}

bool manager_spares_daemon(void)
{
    const char *mode = getenv(HOLDER_KILL_MODE_VARIABLE);
    return manager_is_there() && mode && strcmp(mode, "process") == 0;
}

static long number_in(const char *variable)
{
    const char *text = getenv(variable);
    return text ? strtol(text, NULL, 10) : 0;
}

int manager_watchdog_ms(void)
{
    return (int)(number_in("WATCHDOG_USEC") / 1000);
}

static void attach(struct msghdr *message, char *control, socklen_t size, int fd)
{
    message->msg_control = control;
    message->msg_controllen = size;
    struct cmsghdr *c = CMSG_FIRSTHDR(message);
    *c = (struct cmsghdr){
        .cmsg_level = SOL_SOCKET, .cmsg_type = SCM_RIGHTS, .cmsg_len = CMSG_LEN(sizeof fd)};
    memcpy(CMSG_DATA(c), &fd, sizeof fd);
}

/* @passed is a descriptor to attach, or -1. */
static void notify(const char *state, int passed)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    char control[CMSG_SPACE(sizeof passed)] = {0}, text[256];
    const char *path = getenv("NOTIFY_SOCKET");
    size_t size = path ? strlen(path) : 0;
    if (size < 2 || size >= sizeof address.sun_path || (path[0] != '/' && path[0] != '@'))
        return;
    memcpy(address.sun_path, path, size);
    if (path[0] == '@')
        address.sun_path[0] = '\0'; /* an abstract name */

    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0)
        return;
    int text_size = snprintf(text, sizeof text, "%s", state);
    struct iovec piece = {text, (size_t)text_size < sizeof text ? (size_t)text_size : sizeof text};
    struct msghdr message = {.msg_name = &address,
                             .msg_namelen =
                                 (socklen_t)(offsetof(struct sockaddr_un, sun_path) + size),
                             .msg_iov = &piece,
                             .msg_iovlen = 1};
    if (passed >= 0)
        attach(&message, control, sizeof control, passed);
    ssize_t sent = sendmsg(fd, &message, MSG_NOSIGNAL);
    (void)sent;
    close(fd);
}

void manager_notify(const char *state)
{
    notify(state, -1);
}

void manager_keep(enum manager_keeps what, int fd)
{
    char state[128];
    /* Polling would wake the manager at each request of the kernel. */
    snprintf(state, sizeof state, "FDSTORE=1\nFDPOLL=0\nFDNAME=%s", names[what]);
    if (fd >= 0)
        notify(state, fd);
}

void manager_drop(enum manager_keeps what)
{
    char state[128];
    snprintf(state, sizeof state, "FDSTOREREMOVE=1\nFDNAME=%s", names[what]);
    notify(state, -1);
}

void manager_take(int fds[KEEPS_COUNT])
{
    const char *given = getenv("LISTEN_FDNAMES");
    int left = given && number_in("LISTEN_PID") == getpid() ? (int)number_in("LISTEN_FDS") : 0;
    for (int k = 0; k < KEEPS_COUNT; k++)
        fds[k] = -1;
    for (int fd = FIRST_GIVEN; left > 0; left--, fd++) {
        size_t size = strcspn(given, ":");
        for (int k = 0; k < KEEPS_COUNT; k++)
            if (strlen(names[k]) == size && memcmp(names[k], given, size) == 0)
                fds[k] = fd;
        given += size + (given[size] == ':');
    }
    unsetenv("LISTEN_PID");
    unsetenv("LISTEN_FDS");
    unsetenv("LISTEN_FDNAMES");
}
