/* fs/fuse/system/node_handle.h: opens an inode of a FUSE mount by its node ID. */
#ifndef FS_FUSE_SYSTEM_NODE_HANDLE_H
#define FS_FUSE_SYSTEM_NODE_HANDLE_H

#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <string.h>

/* The working directory must be on the mount. Returns an O_PATH descriptor or -errno. */
static inline int node_handle_open(uint64_t node)
{
    enum { FILEID_INO64_GEN = 0x81 };
    const uint32_t words[3] = {(uint32_t)(node >> 32), (uint32_t)node, 0 /* generation */};
    union {
        struct file_handle handle;
        char bytes[sizeof(struct file_handle) + sizeof words];
    } u = {.handle = {.handle_bytes = sizeof words, .handle_type = FILEID_INO64_GEN}};
    memcpy(u.bytes + sizeof u.handle, words, sizeof words);
    int fd = open_by_handle_at(AT_FDCWD, &u.handle, O_PATH);
    return fd < 0 ? -errno : fd;
}

#endif
