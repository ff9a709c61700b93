/* fs/fuse/locks/pid_locks.h: ends the locks that fs/fuse/locks/pid_files.h takes.
 *
 * A PID lock has no descriptor whose close could end it. Its owner is the identity of its process
 * (fs/fuse/system/process.h), so a daemon that takes over the mount finds all that it needs in
 * fs/fuse/tables/locked.h. A separate thread examines these processes at each tick, and when
 * another request meets the lock.
 *
 * A running database loses its lock if a quota excludes its host. It must not continue when the host
 * regains access, so it gets a *mark*: an entry in the same table, for which the cluster has no
 * lock. */
#ifndef FS_FUSE_LOCKS_PID_LOCKS_H
#define FS_FUSE_LOCKS_PID_LOCKS_H

#include "fs/fuse/frontend_call.h"

enum pid_file_kind { PID_FILE_POSTGRESQL, PID_FILE_BADGER, PID_FILE_KINDS };

/* Returns a handle for a PID lock. @unique must differ for each lock. */
uint64_t pid_lock_handle(uint64_t unique, enum pid_file_kind kind);

/* The thread ends once f->pid_locks.tasks is closed. 0 or -errno. */
int pid_locks_start(struct frontend *f);
void pid_locks_tick(struct frontend *f);
/* A request has met a lock (FS_LOCK_DOUBTED). Returns false unless it is a PID lock of this host.
 * Otherwise ends the lock or confirms it, without waiting for either. */
bool pid_locks_on_doubt(struct frontend *f, const struct fs_change *doubt);
/* The lock or probe for @change was granted, or has failed with the errno @error. */
void pid_locks_on_verdict(struct call *change, int error);

/* Returns the errno of @change if it comes from a database with a mark, or 0. Worker threads. */
int pid_locks_refusal(const struct call *change);
/* Returns the identity of @thread's process if it has a PID lock or a mark on @dir, or 0. */
uint64_t pid_locks_find(struct frontend *f, uint64_t dir, pid_t thread);
/* @change has ended. If it was a process's attempt to remove its own PID file, its lock and its
 * mark end. */
void pid_locks_on_result(const struct call *change);

#endif
