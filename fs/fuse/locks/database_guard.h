/* fs/fuse/locks/database_guard.h: refuses the calls of an instance that has lost a database.
 *
 * fs/fuse/locks/lost_databases.h retires the descriptors that such an instance has. But SQLite also
 * creates, opens and removes FILE-journal, FILE-wal and FILE-shm by their paths. It does so only
 * under a lock on FILE, so these calls fail in a process that still relies on a lost one: a lock
 * that was revoked or broken, or that has ended with an earlier mount. */
#ifndef FS_FUSE_LOCKS_DATABASE_GUARD_H
#define FS_FUSE_LOCKS_DATABASE_GUARD_H

#include "fs/fuse/frontend_call.h"

/* ---- worker threads ---- */

/* Returns the errno with which the request @in must fail, or 0. Its node IDs are not translated. */
int database_guard_check_request(struct frontend *f, struct fuse_in_header *in);
/* The file @ino, which the kernel holds, may be a FILE-wal. Only for a mount with `relaxed`. */
bool database_guard_may_be_wal(struct frontend *f, uint64_t ino);

/* ---- any thread ---- */

/* A reply is about to give the kernel the entry @name of @dir, which is the inode @ino. */
void database_guard_on_entry(struct frontend *f, uint64_t dir, const char *name, uint64_t ino);
/* The change @c must fail with EIO. Call it once @c waits, so that a later loss cancels it. A
 * CREATE or UNLINK must be on the worker that has read it. */
bool database_guard_refuses_change(const struct call *c);
/* The part of that for a change of an open file. */
bool database_guard_refuses_file(const struct call *c);
/* A request for @lock on @ino must fail with EIO. */
bool database_guard_refuses_lock(struct frontend *f, uint64_t ino, const struct fs_lock *lock);
/* The process of @thread has lost a lock on the main file @ino, or on any if that is 0, and has not
 * unlocked it. */
bool database_guard_has_lost(struct frontend *f, uint64_t ino, pid_t thread);

#endif
