/* fs/store/lmdb/calls.h: the system calls of LMDB that paxfs observes.
 *
 * LMDB's interface reveals neither the address of its map nor the pages that it writes. The build
 * therefore renames some calls in its copy of liblmdb.a (lmdb.cmake). The functions here pass them
 * to libc unchanged. Any thread. */
#ifndef FS_LMDB_CALLS_H
#define FS_LMDB_CALLS_H

#include <pthread.h>
#include <sys/types.h>
#include <sys/uio.h>

#include "fs/store/lmdb/checksums.h"

/* Returns the map of the environment that this thread has opened last. */
void *calls_last_map(void);

/* While a file is watched, its checksums remember each page before LMDB writes it. */
struct watched_file {
    int fd;
    struct checksums *checksums;
    struct watched_file *next;
};
void calls_watch(struct watched_file *file);
void calls_unwatch(struct watched_file *file);

/* Only LMDB calls these. The names with 64 appear if it was compiled for large files. */
void *lmdb_mmap(void *address, size_t size, int protection, int flags, int fd, off_t offset);
void *lmdb_mmap64(void *address, size_t size, int protection, int flags, int fd, off_t offset);
ssize_t lmdb_pwrite(int fd, const void *bytes, size_t size, off_t offset);
ssize_t lmdb_pwrite64(int fd, const void *bytes, size_t size, off_t offset);
ssize_t lmdb_writev(int fd, const struct iovec *parts, int count);
ssize_t lmdb_pwritev(int fd, const struct iovec *parts, int count, off_t offset);
ssize_t lmdb_pwritev64(int fd, const struct iovec *parts, int count, off_t offset);
/* Debug builds only. LMDB's write lock lasts for a transaction, but is never contended: each
 * environment has one writer at a time. It is therefore left out of base/lock_order.h. */
int lmdb_pthread_mutex_lock(pthread_mutex_t *mutex);

#endif
