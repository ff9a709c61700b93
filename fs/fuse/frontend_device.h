/* fs/fuse/frontend_device.h: /dev/fuse and the mount as the kernel sees them. */
#ifndef FS_FRONTEND_DEVICE_H
#define FS_FRONTEND_DEVICE_H

#include "fs/fuse/frontend_internal.h"

/* Waits for a request, and reads it into @buffer, whose memory the first call allocates. Returns
 * its size, 0 if the connection has ended, or -errno. */
int device_read(int fd, struct fuse_buf *buffer);
bool device_expects_reply(uint32_t opcode);

/* The minor number of the mount's device, without asking the filesystem itself. 0 or -errno. */
int device_minor(const char *mountpoint, uint32_t *minor);
/* Let the kernel read ahead as far as INIT allowed. After INIT; needs root, else it stays as it is.
 */
void device_raise_readahead(uint32_t minor);
/* Returns false also if /sys does not show the read-ahead. */
bool device_has_small_readahead(uint32_t minor);
/* End every call that the kernel still has, and every read of the device. */
void device_abort(uint32_t minor);
bool device_can_abort(uint32_t minor);
/* False: the kernel has ended the session: no mount and no call is left of it. Does not block. */
bool device_is_connected(int fd);
/* Let the kernel send again what it has no answer to. 0; -EOPNOTSUPP: it cannot (before Linux 6.9).
 */
int device_ask_again(int fd);
/* A request can be read without waiting. */
bool device_has_request(int fd);
/* Reads requests and fails them with ENOTCONN for about @duration_ms, or until the connection ends.
 * Only for a mount that no other daemon will take over. */
void device_fail_requests(int fd, int duration_ms);
/* Detach the mount if it still is at @mountpoint. With privileges, this also aborts it. */
void device_detach(const char *mountpoint, uint32_t minor);
/* Let @fd refer to nothing, while others may still use the number. 0 or -errno. */
int device_blind(int fd);

#endif
