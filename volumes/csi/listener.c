#include "volumes/csi/listener.h"

#include <errno.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

enum { SOCKET_FLAGS = SOCK_NONBLOCK | SOCK_CLOEXEC };

bool csi_listener_init(struct csi_listener *listener, const char *path, const char *suffix)
{
    *listener = (struct csi_listener){.address.sun_family = AF_UNIX, .fd = -1};
    size_t room = sizeof(listener->address.sun_path);
    return (size_t)snprintf(listener->address.sun_path, room, "%s%s", path, suffix) < room;
}

static bool is_abandoned(const struct sockaddr_un *address)
{
    struct stat file;
    if (lstat(address->sun_path, &file) < 0 || !S_ISSOCK(file.st_mode))
        return false;
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCKET_FLAGS, 0);
    if (fd < 0)
        return false;
    bool is_refused = connect(fd, (const struct sockaddr *)address, sizeof(*address)) < 0 &&
                      errno == ECONNREFUSED;
    close(fd);
    return is_refused;
}

int csi_listener_open(struct csi_listener *listener)
{
    const struct sockaddr_un *address = &listener->address;
    csi_listener_close(listener);
    if (is_abandoned(address))
        unlink(address->sun_path);
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCKET_FLAGS, 0);
    if (fd < 0)
        return -errno;
    struct stat file;
    /* bind() gives the file the mode of the socket. */
    if (fchmod(fd, 0600) < 0 || bind(fd, (const struct sockaddr *)address, sizeof(*address)) < 0 ||
        listen(fd, SOMAXCONN) < 0 || lstat(address->sun_path, &file) < 0) {
        int rc = -errno;
        close(fd);
        return rc;
    }
    listener->fd = fd;
    listener->device = file.st_dev;
    listener->inode = file.st_ino;
    return 0;
}

bool csi_listener_is_at(const struct csi_listener *listener, const char *path)
{
    struct stat file;
    return listener->fd >= 0 && lstat(path, &file) == 0 && file.st_dev == listener->device &&
           file.st_ino == listener->inode;
}

int csi_listener_accept(const struct csi_listener *listener)
{
    int fd = accept4(listener->fd, NULL, NULL, SOCKET_FLAGS);
    if (fd < 0)
        return -1;
    struct ucred peer;
    socklen_t size = sizeof(peer);
    if (getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &size) == 0 && peer.uid == 0)
        return fd;
    close(fd);
    return -1;
}

void csi_listener_close(struct csi_listener *listener)
{
    if (csi_listener_is_at(listener, listener->address.sun_path))
        unlink(listener->address.sun_path);
    if (listener->fd >= 0)
        close(listener->fd);
    listener->fd = -1;
}
