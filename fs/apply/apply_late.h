/* fs/apply/apply_late.h: changes that are applied after the end of their claim generation
 * (docs/internals/write-behind.md).
 *
 * A call can return early, before a majority has its change. If an outage
 * then ends the generation, the host submits the change again as a late change (struct fs_late).
 * The record of the generation continues to count its changes, so each is applied once and in
 * order.
 *
 * The functions return as those of fs/apply/apply.h. */
#ifndef FS_APPLY_APPLY_LATE_H
#define FS_APPLY_APPLY_LATE_H

#include "fs/apply/apply.h"

/* Applies a late change with @perform. EALREADY: it is not the next change of the author's ended
 * generation. After an error, it remains the next change until an FS_SKIP. */
int apply_late(struct apply *a, int (*perform)(struct apply *a));
/* For @perform to call after it has checked the fences, so that a fenced writer learns of its
 * fence. ESTALE: the change is overtaken, or its file is deleted. */
int apply_late_check(struct apply *a);
int apply_skip(struct apply *a);

#endif
