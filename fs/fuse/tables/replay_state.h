/* fs/fuse/tables/replay_state.h: the replay in progress (fs/fuse/inotify/README.md), which the
 * replay thread shares with the threads that serve requests. */
#ifndef FS_REPLAY_STATE_H
#define FS_REPLAY_STATE_H

#include <pthread.h>
#include <stdatomic.h>
#include <sys/eventfd.h>
#include <sys/types.h>

#include "base/clock.h"
#include "base/limits.h"
#include "fs/attr.h"

/* The file handle of the replayer's descriptors. Their RELEASE names no process. */
#define REPLAY_HANDLE UINT64_MAX

/* A step has one action, or any of REFRESH, MODIFY and ATTRIB, which are performed in order. */
enum replay_action {
    REPLAY_HELLO = 1 << 0,     /* verify that the daemon recognizes the replayer */
    REPLAY_ENTER = 1 << 1,     /* make the mount the working directory */
    REPLAY_OPEN_SINK = 1 << 2, /* open the other directory of MOVE_OUT and MOVE_IN */
    REPLAY_PROBE = 1 << 3,     /* wait for the lock of `parent`, and find a dentry of `node` */
    REPLAY_MOVE_OUT = 1 << 4,  /* raise IN_MOVED_FROM */
    REPLAY_MOVE_IN = 1 << 5,   /* raise IN_MOVED_TO */
    REPLAY_CREATE = 1 << 6,    /* raise IN_CREATE */
    REPLAY_EVICT_ALL = 1 << 7, /* evict all unused dentries of the filesystem */
    REPLAY_REFRESH = 1 << 8,   /* update the kernel's attributes and pages */
    REPLAY_MODIFY = 1 << 9,    /* raise IN_MODIFY */
    REPLAY_ATTRIB = 1 << 10,   /* raise IN_ATTRIB */
    REPLAY_CLOSE = 1 << 11,    /* raise IN_CLOSE_WRITE */
    REPLAY_RENAME = 1 << 12,   /* raise IN_MOVED_FROM and IN_MOVED_TO with one cookie */
};

#define REPLAY_RENAMES      (REPLAY_MOVE_OUT | REPLAY_MOVE_IN | REPLAY_RENAME)
#define REPLAY_NAME_CHANGES (REPLAY_RENAMES | REPLAY_CREATE)

/* The result of REPLAY_PROBE, which describes the newest dentry of the inode. */
enum replay_dentry {
    REPLAY_DENTRY_NONE,
    REPLAY_DENTRY_REMOVED,
    REPLAY_DENTRY_OTHER_NAME,
    REPLAY_DENTRY_SAME_NAME,
};

/* One message to the replayer, whose reply is an int: -errno if the step has failed. */
struct replay_step {
    uint32_t actions;
    uint32_t type;   /* the S_IFMT bits of the inode that the event describes */
    uint64_t node;   /* a FUSE node ID; 0: `name` does not exist */
    uint64_t parent; /* the node ID of the directory of `name`; 0: reach `node` by file handle */
    char name[FILE_NAME_MAX + 1];
    /* The old name of REPLAY_RENAME, and the inode that has it now. */
    struct {
        uint64_t node, parent;
        char name[FILE_NAME_MAX + 1];
    } source;
};

struct missing_names;

struct replay_state {
    _Atomic pid_t pid;            /* of the replayer; 0: there is none */
    pthread_mutex_t lock;         /* of `step`, `missing` and `wake_fd` */
    struct replay_step step;      /* all zeros between steps */
    _Atomic int refusal;          /* why a request of the step was refused: 0 or -errno */
    atomic_bool has_reached_name; /* the daemon has served a request for the step's name or inode */
    atomic_bool has_reached_source; /* the same for the step's `source` */
    _Atomic uint64_t placeholder;   /* the node ID of the inode that the step creates or moves */
    struct missing_names *missing;  /* fs/fuse/inotify/eviction.h; NULL without a replay thread */
    int wake_fd;                    /* an eventfd of the replay thread; -1 without that thread */
    atomic_bool has_news;           /* slots were applied since replay_clear_news() */
    /* The file that the replayer may have open for writing; `ino` 0: none. */
    struct {
        _Atomic uint64_t ino, until_ns;
    } closing;
};

/* Ends the current or the next replay_sleep(). */
static inline void replay_state_wake(struct replay_state *s)
{
    pthread_mutex_lock(&s->lock);
    if (s->wake_fd >= 0)
        (void)eventfd_write(s->wake_fd, 1);
    pthread_mutex_unlock(&s->lock);
}

/* execve() and F_SETLEASE fail while the replayer has their file open. Returns true if the reply to
 * an OPEN of @ino must therefore be postponed. */
static inline bool replay_state_postpones_open(struct replay_state *s, uint64_t ino)
{
    return atomic_load(&s->closing.ino) == ino &&
           clock_now_ns() < atomic_load(&s->closing.until_ns);
}

#endif
