/* fs/fuse/inotify/replay_internal.h: the state that replay.c and replay_process.c share. */
#ifndef FS_REPLAY_INTERNAL_H
#define FS_REPLAY_INTERNAL_H

#include "fs/fuse/frontend_internal.h"
#include "fs/fuse/inotify/replay.h"

enum { REPLAY_STALLS_MAX = 256 };

/* A killed replayer that may still wait in the kernel for another process. */
struct replay_stall {
    pid_t pid;
    uint64_t node; /* the locked inode; the sink stands for the rename mutex */
    uint64_t since_ns;
};

struct replay {
    struct frontend *frontend;
    const atomic_bool *is_cancelled;
    struct replay_arrivals arrivals;
    struct look look;
    pid_t pid;                             /* of the replayer; 0: it is not running */
    int socket;                            /* while it is running */
    bool has_sink;                         /* the replayer has opened the sink */
    int wake_fd;                           /* also in struct replay_state */
    int mount_table;                       /* a descriptor of /proc/self/mountinfo */
    int mount_error;                       /* 0, -ENODEV (not mounted) or -EROFS */
    uint64_t evicted_ns, eviction_cost_ns; /* the end and duration of the last REPLAY_EVICT_ALL */
    size_t stall_count;
    struct replay_stall stalls[REPLAY_STALLS_MAX];
};

/* Returns the result of @step. -EAGAIN: the step would wait. -ECHILD: the process has ended. */
int replay_run(struct replay *r, const struct replay_step *step);

#endif
