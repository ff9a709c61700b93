/* fs/fuse/held_changes.h: holds the reply to a change of this host until no kernel has an older
 * copy of the file (docs/internals/settling.md). */
#ifndef FS_FUSE_HELD_CHANGES_H
#define FS_FUSE_HELD_CHANGES_H

#include "fs/fuse/dropper.h"

/* Fills in what the following functions need to know of @command. Call it before @c is submitted.
 */
void held_change_prepare(struct call *c, const struct fs_command *command);
/* The change @c was applied. Returns true if @resume will reply. */
[[nodiscard]] bool hold_change(struct call *c, const struct fs_outcome *outcome, resume_fn *resume);
/* The fsync @c has succeeded. Returns true if @resume will reply, once the other hosts have the
 * file's writebacks. Those are not held themselves, because they keep their pages from a drop. */
[[nodiscard]] bool hold_fsync(struct call *c, resume_fn *resume);
/* The outcome of the resent request @call, if the previous daemon held its reply; otherwise
 * nullptr.
 */
const struct fs_outcome *held_outcome(const struct frontend *f, uint64_t call);

#endif
