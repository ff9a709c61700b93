/* fs/fuse/locks/pid_files.h: keeps PostgreSQL and BadgerDB from running on two hosts
 * (docs/internals/locks.md, "PID files").
 *
 * Neither program takes a lock that reaches paxfs, but both write their process ID to a file in
 * their directory. The mount takes a *PID lock* on that directory before it submits the write, and
 * refuses the write if another process holds one. Other hosts' attempts to remove, replace or
 * truncate the file wait for a probe of the lock, so a failed start leaves the file intact.
 *
 * fs/fuse/locks/pid_locks.h ends the lock. */
#ifndef FS_FUSE_LOCKS_PID_FILES_H
#define FS_FUSE_LOCKS_PID_FILES_H

#include "fs/fuse/frontend_call.h"

/* Called first for each change. Returns the errno with which @c must fail because its database has
 * lost its lock, or 0. Worker threads. */
int pid_files_admit(struct call *c, const struct fs_command *command);
/* Called before the change @c with @command begins to wait. Returns true if it needs a lock first.
 * It then begins later, or fails with EBUSY. Worker threads. */
bool pid_files_guard(struct call *c, const struct fs_command *command);
/* Serves the attribute paxfs.pid_lock, which has no value: probes the lock of @dir, and replies
 * with EBUSY, or ESRCH if it is free. */
void pid_files_probe(fuse_req_t fuse, uint64_t dir);

#endif
