/* fs/fuse/locks/host_memory.h: files that the processes of one host map as shared memory.
 *
 * SQLite in WAL mode keeps an index in FILE-shm, and Turso in FILE-tshm. LMDB keeps its readers and
 * mutex in lock.mdb or FILE-lock. Mapped pages reach other hosts late and overwrite whole pages, so
 * two hosts that used one such file would silently lose commits.
 *
 * The file therefore belongs to the first host that opens it. Each process holds a shared fcntl or
 * OFD lock on one particular byte while it maps the file. Other hosts get EAGAIN for that lock;
 * SQLite normally waits before it gets that far (fs/fuse/sqlite/turns.h).
 *
 * SQLite and Turso write FILE-wal, and LMDB its data file, without locking them. A host that has
 * lost its locks must stop these writes too, which fs/fuse/locks/lost_databases.h does. */
#ifndef FS_FUSE_LOCKS_HOST_MEMORY_H
#define FS_FUSE_LOCKS_HOST_MEMORY_H

#include <stdint.h>
#include <sys/types.h>

#include "fs/fuse/look.h"
#include "fs/lock_table.h"

/* If @path is that of shared memory whose users lock the byte @offset, turns it into the path of
 * the file that they write, which is no longer. */
bool host_memory_to_log_path(char *path, uint64_t offset);
/* @lock on @ino is that of shared memory. Unless @log is NULL, sets it to the file that @thread
 * writes under the lock, or to 0. */
bool host_memory_is_asked(struct look *look, pid_t thread, uint64_t ino, const struct fs_lock *lock,
                          uint64_t *log);
/* Another host locked byte @offset of @ino before @node did. */
bool host_memory_is_elsewhere(struct store *s, uint64_t node, uint64_t ino, uint64_t offset);

#endif
