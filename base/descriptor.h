/* base/descriptor.h: receives file descriptors (SCM_RIGHTS), and raises their limit. */
#ifndef BASE_DESCRIPTOR_H
#define BASE_DESCRIPTOR_H

#include <sys/types.h>

/* Receives up to @room bytes, and returns their number or -errno. Sets *@fd to the descriptor that
 * came with them, which is closed on exec, or to -1. The kernel closes any further descriptors. */
ssize_t descriptor_receive(int socket, void *bytes, size_t room, int *fd);

/* Raises the soft limit on open files, which is usually 1,024, to the hard limit. The process must
 * not use select(). */
void descriptor_raise_limit(void);

#endif
