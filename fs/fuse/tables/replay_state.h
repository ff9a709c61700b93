/* fs/fuse/tables/replay_state.h: the replay in progress (docs/internals/inotify.md), which the
 * replay thread shares with the threads that serve requests. */
#ifndef FS_REPLAY_STATE_H
#define FS_REPLAY_STATE_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <sys/types.h>

#include "base/clock.h"
#include "base/limits.h"
#include "fs/attr.h"

/* The replayer performs the actions of a step in this order. */
enum replay_action {
    REPLAY_HELLO = 1 << 0,   /* verify that the daemon recognizes the replayer */
    REPLAY_ENTER = 1 << 1,   /* make the mount the working directory */
    REPLAY_CREATE = 1 << 2,  /* raise IN_CREATE */
    REPLAY_REFRESH = 1 << 3, /* update the kernel's attributes and pages */
    REPLAY_MODIFY = 1 << 4,  /* raise IN_MODIFY */
    REPLAY_ATTRIB = 1 << 5,  /* raise IN_ATTRIB */
};

/* One message to the replayer, whose reply is an int: 0 or -errno. */
struct replay_step {
    uint32_t actions;
    uint32_t type;   /* the S_IFMT bits of `node` */
    uint64_t node;   /* a FUSE node ID */
    uint64_t parent; /* the node ID of the directory of `name`; 0: reach `node` by file handle */
    char name[FILE_NAME_MAX + 1];
};

struct replay_state {
    _Atomic pid_t pid;            /* of the replayer; 0: there is none */
    pthread_mutex_t lock;         /* of `step` */
    struct replay_step step;      /* all zeros between steps */
    _Atomic int refusal;          /* why a request of the step was refused: 0 or -errno */
    _Atomic uint64_t placeholder; /* the node ID in the last reply to MKNOD or MKDIR */
    /* The SETATTR reply that the kernel may not have applied yet; `ino` 0: none. */
    struct {
        _Atomic uint64_t ino, slot, until_ns;
    } setting;
};

/* The kernel applies a SETATTR reply even after a newer reply, which would lower the file's size.
 * Returns true if a reply with @attr must therefore be postponed. */
static inline bool replay_state_postpones(struct replay_state *s, const struct fs_attr *attr)
{
    return atomic_load(&s->setting.ino) == attr->ino &&
           atomic_load(&s->setting.slot) != attr->slot &&
           clock_now_ns() < atomic_load(&s->setting.until_ns);
}

#endif
