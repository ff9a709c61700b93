/* fs/mirror/execute.h: makes the changes of a plan, in an order that frees space before using any.
 *
 * An error that concerns one file, such as a concurrent change or a full quota, does not prevent
 * the other changes. A file that is not in the plan is never removed. */
#ifndef FS_MIRROR_EXECUTE_H
#define FS_MIRROR_EXECUTE_H

#include "fs/mirror/plan.h"

/* Reports each error, syncs the target, and returns 0 or the first -errno. The exception is -EXDEV,
 * which is not reported: a quota prevents a rename, so a plan without common files is needed. */
int mirror_execute(struct mirror_plan *p);

#endif
