/* base/descriptor.h: receives a file descriptor through a Unix socket (SCM_RIGHTS). */
#ifndef BASE_DESCRIPTOR_H
#define BASE_DESCRIPTOR_H

#include <sys/types.h>

/* Receives up to @room bytes, and returns their number or -errno. Sets *@fd to the descriptor that
 * came with them, which is closed on exec, or to -1. The kernel closes any further descriptors. */
ssize_t descriptor_receive(int socket, void *bytes, size_t room, int *fd);

#endif
