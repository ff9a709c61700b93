/* fs/fuse/ops/shared_pages.h: lets a shared mapping and other calls change the same page.
 *
 * This module lists the requests in fs/fuse/tables/overlaps.h, which has the rules, and continues
 * those that had to wait. fs/fuse/held_changes.h reports their success and drops the pages. */
#ifndef FS_FUSE_OPS_SHARED_PAGES_H
#define FS_FUSE_OPS_SHARED_PAGES_H

#include "fs/fuse/frontend_call.h"

/* ---- changes ---- */

/* Submits the encoded change @c, now or after the changes that it must follow. */
void shared_pages_submit(struct call *c);
/* The previous daemon has left the outcome of the resent change @c. Pass it to hold_change() next.
 */
void shared_pages_inherit(struct call *c);
/* The change @c has failed, or is about to get its reply. */
void shared_pages_end(struct call *c);
/* All resent requests have arrived. Call this before the node is told so. */
void shared_pages_on_resumed(struct frontend *f);

/* After COPY_FILE_RANGE, the kernel discards all pages of the target range, even modified ones.
 * Returns true if the kernel must instead make @copy with WRITE requests. Worker threads. */
bool shared_pages_forbid_copy(struct frontend *f, const struct fs_command *copy);
/* The same for a copy into @ino that has been applied. */
bool shared_pages_repeat_copy(struct frontend *f, uint64_t ino);

/* Waits until the workers have served every request that is in the kernel's queue. */
void shared_pages_await_queue(struct frontend *f);

/* ---- reads ---- */

/* The READ @op has found @count @pieces. Returns true if this module will send the reply. */
bool shared_pages_hold_read(const struct read_op *op, const struct iovec *pieces, int count);

#endif
