/* fs/fuse/tables/takeover_mount.h: the state of a mount that the next daemon needs and cannot get
 * from the kernel or the store. It is part of the takeover state (node/host/takeover_state.h), in
 * shared memory that outlives the daemon.
 *
 * The daemon can be killed between any two writes. An entry is therefore marked valid after its
 * fields are written, and marked invalid before they are changed. All zeros is the initial state. A
 * change to this layout must change TAKEOVER_LAYOUT, which forces a remount. */
#ifndef FS_FUSE_TABLES_TAKEOVER_MOUNT_H
#define FS_FUSE_TABLES_TAKEOVER_MOUNT_H

#include <stdatomic.h>
#include <stdint.h>

#include "base/limits.h"
#include "fs/command.h"

enum {
    KEPT_HELD_MAX = 64,        /* replies to changes that wait for a drop of pages */
    KEPT_MORE_HELD_MAX = 1024, /* further ones; normally one per file, or per O_DIRECT writer */
    KEPT_CORES_MAX = 16,       /* core dumps whose writes are early at the same time */
    KEPT_INIT_MAX = 256,       /* bytes; a FUSE_INIT request has 104 and its reply 80 */
    KEPT_LOCKS_MAX = 32768,    /* lock owners, including those that wait for their first lock */
    /* Only the latest are saved; the directory of an older entry may get two node IDs. */
    KEPT_NODES_MAX = 4096,
};

/* The state of a lost lock on SQLite's main file (fs/fuse/locks/lost_databases.h). */
enum lock_notice : uint8_t { LOCK_UNNOTICED = 1, LOCK_NOTICED = 2 };

/* An entry of fs/fuse/tables/locked.h. */
struct takeover_lock {
    _Atomic bool is_taken;
    _Atomic uint8_t notice;    /* enum lock_notice */
    _Atomic uint8_t relied_on; /* with LOCK_NOTICED: the parts that its owner has not unlocked */
    uint32_t lost_pid;         /* with LOCK_NOTICED */
    _Atomic uint64_t ino;      /* 0: the remaining fields are invalid */
    uint64_t owner, handle;
    _Atomic uint64_t epoch;
    _Atomic bool is_told, is_lost;
    _Atomic uint16_t local; /* the masks of struct local_locks; `exclusive` is the upper byte */
    uint32_t local_pid;
};

/* An inode that has got a new node ID (fs/fuse/tables/inode_refs.h). */
struct takeover_node {
    _Atomic uint64_t ino; /* 0: free */
    _Atomic uint64_t moves;
};

/* The FUSE_INIT request and its reply. They are exchanged once per mount, so every later daemon
 * must honour the same reply. */
struct takeover_init {
    _Atomic bool is_whole;
    uint32_t asked_size, told_size;
    uint8_t asked[KEPT_INIT_MAX], told[KEPT_INIT_MAX];
};

/* The outcome of a change whose reply may not have been sent (fs/fuse/held_changes.h). */
struct takeover_held {
    _Atomic uint64_t call; /* 0: the outcome is incomplete */
    struct fs_outcome outcome;
};

/* The mount option fallback= (fs/fuse/session/fallback.h). Loop thread. */
struct takeover_fallback {
    uint64_t after_ns; /* 0: the mount never falls back */
    uint64_t min_slot; /* programs have seen this slot, which a crash can take from the store */
    bool is_active;
};

struct takeover_mount {
    _Atomic uint64_t mounts;  /* number of mounts that this state directory's daemons have served */
    uint32_t device_minor;    /* identifies the mount even after it was moved */
    _Atomic bool is_quiet;    /* the previous daemon exited with no reply outstanding */
    _Atomic uint64_t handles; /* the last file handle that was issued */
    struct takeover_init init;
    uint64_t reserved[16];
    struct takeover_lock locks[KEPT_LOCKS_MAX];
    _Atomic uint32_t node_next; /* index of the next entry to write */
    struct takeover_node nodes[KEPT_NODES_MAX];
};

#endif
