/* base/linux/namespaces.h: lists processes whose mount tables together cover the host.
 *
 * That is normally one process of each mount namespace. The table of a process in a chroot lacks
 * the other mounts of its namespace, so such a process does not count for it. Any thread. */
#ifndef BASE_LINUX_NAMESPACES_H
#define BASE_LINUX_NAMESPACES_H

#include <dirent.h>
#include <sys/types.h>

enum { NAMESPACES_MAX = 4096 }; /* of further ones, every process is listed */

struct namespaces {
    DIR *processes;
    pid_t pid; /* the latest result */
    ino_t id;  /* its namespace; 0: it has exited, or belongs to another user */
    size_t count;
    ino_t covered[NAMESPACES_MAX];
};

/* Returns false if /proc is unreadable. Otherwise call namespaces_end(). */
bool namespaces_begin(struct namespaces *n);
/* Returns the next process, or 0. */
pid_t namespaces_next(struct namespaces *n);
/* Omits all further processes in the namespace of @pid. */
void namespaces_skip(struct namespaces *n, pid_t pid);
void namespaces_end(struct namespaces *n);

#endif
