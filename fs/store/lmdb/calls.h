/* fs/store/lmdb/calls.h: the system calls of LMDB that paxfs observes.
 *
 * LMDB's interface does not reveal the address of its map. The build therefore renames some calls
 * in its copy of liblmdb.a (lmdb.cmake). The functions here pass them to libc unchanged. Any
 * thread. */
#ifndef FS_LMDB_CALLS_H
#define FS_LMDB_CALLS_H

#include <sys/types.h>

/* Returns the map of the environment that this thread has opened last. */
void *calls_last_map(void);

/* Only LMDB calls these. The names with 64 appear if it was compiled for large files. */
void *lmdb_mmap(void *address, size_t size, int protection, int flags, int fd, off_t offset);
void *lmdb_mmap64(void *address, size_t size, int protection, int flags, int fd, off_t offset);

#endif
