/* fs/fuse/tables/sqlite_memory.h: the part of fs/fuse/sqlite/frames.h that the next daemon needs.
 *
 * The rules of takeover_mount.h apply. */
#ifndef FS_FUSE_TABLES_SQLITE_MEMORY_H
#define FS_FUSE_TABLES_SQLITE_MEMORY_H

#include "fs/fuse/tables/locked.h"

enum { SQLITE_BUFFERS_MAX = 16 };

/* The frames of one write transaction that no majority is known to have. */
struct sqlite_buffer {
    _Atomic uint64_t wal;   /* the inode of FILE-wal; 0: the entry is free */
    struct locked_key lock; /* of the write lock */
    uint16_t service;
    _Atomic bool is_unlocked;
    _Atomic int error;          /* an errno, once data was refused */
    _Atomic uint64_t last_call; /* the latest write that was added */
    _Atomic uint32_t size;
    /* These are set while `size` is 0. */
    uint64_t handle, offset;
    uint64_t call; /* identifies the command to the next daemon; odd, unlike a FUSE request's */
    uint32_t uid, gid, flags;
};

struct sqlite_memory {
    struct sqlite_buffer buffers[SQLITE_BUFFERS_MAX];
    uint8_t data[SQLITE_BUFFERS_MAX][WRITE_SIZE_MAX];
};

#endif
