/* fs/fuse/settle.h: corrects the kernel's copy of an inode that is in doubt
 * (fs/fuse/cache/doubts.h), and holds the replies that must follow that. docs/internals/settling.md
 * has the rules. */
#ifndef FS_FUSE_SETTLE_H
#define FS_FUSE_SETTLE_H

#include "fs/fuse/dropper.h"

/* Creates the tables of struct caches that concern files. Returns false without memory. */
[[nodiscard]] bool settle_init(struct frontend *f);
void settle_deinit(struct frontend *f);

/* ---- changes that the kernel has not made ---- */

/* Another host's @change of data or permissions is about to be committed, or @is_committed. */
void settle_on_change(struct frontend *f, const struct fs_change *change, bool is_committed);
/* Any inode is about to change, or has changed if @is_committed. */
void settle_all(struct frontend *f, bool is_committed);
/* The kernel may have data of @ino that the store lacks, as after a refused write. */
void settle_soon(struct frontend *f, uint64_t ino);

/* ---- replies ---- */

/* Continues with @next once job->ino is settled. Returns false, and does nothing, if it is now. */
[[nodiscard]] bool settle_holds(struct job *job, job_fn *next);
/* Ends those waits during a pause, unless the next daemon can get their requests. */
void settle_on_pause(struct frontend *f);
/* The lock @c is granted. Returns true if @resume will reply. */
[[nodiscard]] bool settle_holds_lock(struct call *c, resume_fn *resume);
/* Sends the reply of @op, which reports attributes or opens a file, now or after a round. */
void settle_and_reply(const struct read_op *op, const struct found *found);
/* A listing may include @attr. Otherwise the kernel must look the name up. */
bool settle_permits_listing(struct frontend *f, const struct fs_attr *attr);

/* The READ @op fills pages beyond the file's end, which the kernel would show as zeros if its own
 * size is larger. Returns true if it must first be measured. */
bool settle_doubts_end(const struct read_op *op, uint64_t size);
/* Measures and lowers the kernel's size, and then passes a copy of @op to @resume. */
void settle_end(const struct read_op *op, resume_fn *resume);

#endif
