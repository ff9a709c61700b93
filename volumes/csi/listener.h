/* volumes/csi/listener.h: a listening Unix socket that only root can use. */
#ifndef VOLUMES_CSI_LISTENER_H
#define VOLUMES_CSI_LISTENER_H

#include <sys/types.h>
#include <sys/un.h>

struct csi_listener {
    struct sockaddr_un address;
    int fd;       /* -1: closed */
    dev_t device; /* of the socket file */
    ino_t inode;
};

/* Prepares a closed listener for @path followed by @suffix. Returns false if that is too long. */
bool csi_listener_init(struct csi_listener *listener, const char *path, const char *suffix);
/* Creates the socket, and replaces one on which no process listens. Returns 0 or -errno. */
int csi_listener_open(struct csi_listener *listener);
/* Whether the file at @path is the socket of this listener. */
bool csi_listener_is_at(const struct csi_listener *listener, const char *path);
/* Returns a nonblocking connection from root, or -1. */
int csi_listener_accept(const struct csi_listener *listener);
/* Also removes the socket file. */
void csi_listener_close(struct csi_listener *listener);

#endif
