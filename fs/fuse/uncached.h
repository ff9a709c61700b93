/* fs/fuse/uncached.h: writes that go past the kernel's page cache (see open_as()), where the kernel
 * leaves the pages as they are: Linux before 6.6. A shared mapping would go on showing the bytes of
 * before the write; and what was written through the mapping would follow the write, and undo it.
 *
 * So the pages go before the write is handed to the node, and again before it is answered. Dropping
 * them waits for those that are being read or written back: calls that never wait for the answer of
 * a write, but for a worker, the readers or the store's thread. And the notify thread may wait for
 * an unlink of the file, and that for its writer. Therefore a thread of its own, which SIGKILL may
 * not end either, so that it has none of the daemon's files; and another one that goes on. */
#ifndef FS_UNCACHED_H
#define FS_UNCACHED_H

#include "base/queue.h"
#include "fs/fuse/frontend_internal.h"

struct fs_command;
struct fs_outcome;

/* @outcome: as it was given, or NULL. */
typedef void uncached_then_fn(struct call *c, const struct fs_outcome *outcome);

/* Is @command a write past the page cache? */
bool uncached_is_direct(const struct fs_command *command);
/* ... and one that leaves the pages? */
bool uncached_is(const struct frontend *f, const struct fs_command *command);
/* Drop the pages that have any of @size bytes from @offset on, then call @then, from another
 * thread; or at once, where the mount ends. Any thread, and does not block. */
void uncached_drop(struct call *c, uint64_t ino, uint64_t offset, uint64_t size,
                   const struct fs_outcome *outcome, uncached_then_fn *then);

/* Other work for the thread that drops pages. It may write to the device, and to no other file. */
struct uncached_job {
    struct queue_item item;
    void (*run)(struct uncached_job *job);
};
/* False: the mount ends, and @job is not run. Any thread, and does not block. */
bool uncached_run(struct frontend *f, struct uncached_job *job);

/* 0 or -errno. */
int uncached_start(struct frontend *f);
/* The threads end once they have seen to what waits. */
void uncached_stop(struct frontend *f);
void uncached_free(struct uncached *u);

#endif
