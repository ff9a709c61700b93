/* fs/fuse/locks/lost_databases.h: separates an instance that has lost a database from its
 * successor.
 *
 * SQLite and LMDB write files that they do not lock, and share memory among the processes of a
 * host. When one of their locks is revoked or broken, the mount therefore *retires* those files:
 * their open descriptors fail until they are closed, and the next open gets a new node ID, and so
 * its own pages. fs/fuse/locks/database_guard.h refuses the calls. See docs/internals/locks.md. */
#ifndef FS_FUSE_LOCKS_LOST_DATABASES_H
#define FS_FUSE_LOCKS_LOST_DATABASES_H

#include "fs/fuse/frontend_call.h"

/* Unlocks the record @l of @ino, once the cancelled changes have ended. */
typedef void lost_unlock_fn(struct frontend *f, uint64_t ino, const struct fs_lock *l);

/* Acts on this host's revoked and broken locks of @ino, or of all files if that is 0. Each loss has
 * its effect only once. The remaining locks of the old instance are passed to @unlock. Call it
 * before any later grant is reported, and without an open read. */
void lost_databases_follow(struct frontend *f, uint64_t ino, lost_unlock_fn *unlock);

/* After a takeover, a FORGET can use up the count of a LOOKUP whose reply is still in flight, and a
 * probe does not find that inode either. A retired file would then lose its node ID, and its users
 * would get different pages. Returns true if @ino must therefore stay supposed. Worker threads. */
bool lost_databases_keep_inode(struct frontend *f, uint64_t ino);
/* @ino has lost its last name, so that no longer applies. */
void lost_databases_on_orphaned(struct frontend *f, uint64_t ino);

#endif
