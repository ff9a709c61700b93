/* fs/fuse/replay/replay_process.h: starts and ends the replayer, and sends it its steps.
 *
 * The replayer's copy of the mount keeps the filesystem alive, so the process is ended as soon as
 * the mount leaves the mount table. One thread. */
#ifndef FS_REPLAY_PROCESS_H
#define FS_REPLAY_PROCESS_H

#include "fs/fuse/frontend_internal.h"

struct replay_process {
    struct frontend *frontend;
    const atomic_bool *is_cancelled;
    pid_t pid;       /* 0: it is not running */
    int socket;      /* while it is running */
    int mount_table; /* /proc/self/mountinfo */
    int mount_error; /* 0, -ENODEV (not mounted) or -EROFS */
};

void replay_process_init(struct replay_process *p, struct frontend *f,
                         const atomic_bool *is_cancelled);
void replay_process_deinit(struct replay_process *p);
/* Starts the process unless it is running. 0 or -errno. */
int replay_process_start(struct replay_process *p);
/* Returns the result of @step. -ECHILD: the process has ended. */
int replay_process_perform(struct replay_process *p, const struct replay_step *step);
/* Sleeps for up to @ms, while watching the mount and the process. */
void replay_process_sleep(struct replay_process *p, int ms);

#endif
