/* fs/fuse/tables/stream_files.h: recognizes the writes that may be buffered.
 *
 * With the mount option `buffered`, these are the small writes of a descriptor that is its file's
 * only one, and that is filling the file from empty, sequentially and quickly. Only the time
 * between a reply and the next write counts, so "quickly" does not depend on the network.
 *
 * A core dump is buffered on every mount. The kernel writes it one page at a time, but the process
 * is dead, and its parent is notified only after the close. Any thread. */
#ifndef FS_FUSE_TABLES_STREAM_FILES_H
#define FS_FUSE_TABLES_STREAM_FILES_H

#include <pthread.h>
#include <sys/types.h>

#include "fs/request.h"

/* A stream is buffered while it is this many bytes ahead of a writer at STREAM_RATE_MIN. */
#define STREAM_LEAD_MIN (64 * KIB)
#define STREAM_RATE_MIN MIB /* per second */
/* Buffering gains little for larger writes. */
#define STREAM_WRITE_MAX (128 * KIB)

struct stream_files {
    pthread_mutex_t lock;
    bool has_option;
    uint64_t rate_min;         /* STREAM_RATE_MIN, or 0 in tests */
    struct stream_file *files; /* the open ones; without the option, only core dumps */
    _Atomic uint32_t count;
};

void stream_files_init(struct stream_files *t, bool has_option);
void stream_files_deinit(struct stream_files *t);

/* @handle: 0 if the new descriptor cannot be buffered for reasons other than its @flags. */
void stream_files_on_open(struct stream_files *t, const struct fs_attr *attr, uint64_t handle,
                          int flags);
void stream_files_on_release(struct stream_files *t, uint64_t ino, uint64_t handle);
void stream_files_on_core(struct stream_files *t, uint64_t ino, uint64_t handle);
void stream_files_on_emptied(struct stream_files *t, uint64_t ino);
/* @ino is being locked or synced. Its present descriptor will not be buffered again. */
void stream_files_exclude(struct stream_files *t, uint64_t ino);
/* A read had to wait for a buffer of @ino. The stream must gain its lead again, because a program
 * that examines its file after every write is faster without a buffer. */
void stream_files_on_read(struct stream_files *t, uint64_t ino);

/* Returns the role of @write, which @thread makes through a descriptor with @flags. */
struct request_stream stream_files_on_write(struct stream_files *t, const struct fs_command *write,
                                            int flags, pid_t thread, uint64_t now_ns);
void stream_files_on_reply(struct stream_files *t, uint64_t ino, uint64_t now_ns);

#endif
