/* fs/fuse/frontend_pages.h: drops the kernel's cached pages when fs/fuse/cache/pages.h requires it,
 * and withholds the replies that must follow a drop.
 *
 * A drop waits for pages that are being read or written back, so it needs the workers and the store
 * thread, and none of them may send it. It runs in a pool (fs/fuse/cache/work_pool.h), where it
 * delays only the drops of the same file. SIGKILL cannot end a thread while it waits, so the pool
 * keeps none of the daemon's files open. Another thread, which waits for no page, resumes the
 * calls. */
#ifndef FS_FRONTEND_PAGES_H
#define FS_FRONTEND_PAGES_H

#include "fs/fuse/frontend_call.h"

/* The threads end once the pool is closed and empty. 0 or -errno. */
int dropper_start(struct frontend *f);

/* Sends @op's reply, now or after a drop. */
void reply_after_drop(const struct read_op *op, const struct found *found);
/* A hole in the store may be filled in pages that a mapping has modified. */
bool has_dirty_pages(const struct read_op *op);
/* Has the kernel write those pages back, and then calls @resume with a copy of @op. */
void write_back_first(const struct read_op *op, resume_fn *resume);
typedef void written_back_fn(struct frontend *f, uint64_t ino, uint64_t token);
/* Has the kernel write back and drop the pages of @ino, and then calls @done in a thread of the
 * pool, unless the mount ends first. Does not wait. */
void write_back_file(struct frontend *f, uint64_t ino, written_back_fn *done, uint64_t token);
/* The change @c was applied. True: @resume replies after a drop. */
bool hold_change(struct call *c, const struct fs_outcome *outcome, resume_fn *resume);
/* The lock @c is granted. True: @resume replies once the kernel has the file's earlier changes. The
 * outcome has EIO if the file cannot be read. */
bool hold_lock(struct call *c, resume_fn *resume);
/* The outcome of the resent request @call, if the previous daemon held its reply; otherwise NULL.
 */
const struct fs_outcome *held_outcome(const struct frontend *f, uint64_t call);
/* Has the resuming thread continue the calls of the list @ready (fs/fuse/tables/overlaps.h). */
void resume_overlaps(struct overlap *ready);
/* A file or directory has changed without the kernel's knowledge. */
void drop_soon(struct frontend *f, const struct fs_change *change);

/* Gives the requests that have waited for a takeover up to 100 ms to get their replies. */
void sweep_await_quiet(const struct frontend *f);
/* For notify_run(): the pages of @ino have not been dropped since the installation. */
bool sweep_must_drop(void *frontend, uint64_t ino);
/* After a takeover: no reply has updated the attributes of @ino, and no GETATTR is waiting to. */
bool sweep_must_probe(struct frontend *f, uint64_t ino);
/* Detects that the sweeps (fs/fuse/cache/pages.h) can void no more replies. */
void sweep_tick(struct frontend *f);

#endif
