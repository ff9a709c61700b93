/* fs/mirror/execute.h: makes the changes of a plan, so that it can stop after any system call.
 *
 * A path that both trees have always shows the whole data of one of them: a new version is built
 * under a temporary name and renamed over the previous one, and a directory is moved only when its
 * contents are restored. A renamed file keeps its current name until its previous path exists.
 *
 * An error that concerns one file, such as a concurrent change or a full quota, does not prevent
 * the other changes. A file that is not in the plan is never removed. */
#ifndef FS_MIRROR_EXECUTE_H
#define FS_MIRROR_EXECUTE_H

#include "fs/mirror/plan.h"

/* Reports each error, syncs the target, and returns 0 or the first -errno. -EMLINK means that
 * everything is restored except for hard links between quotas. -EBADMSG means the same, but also
 * for files with lost data, whose paths stay as they are. That needs `checks_data`. */
int mirror_execute(struct mirror_plan *p);
/* Reports the files that mirror_execute() would omit for their lost data, and changes nothing. */
int mirror_check_data(struct mirror_plan *p);
/* Returns true if this thread can act as FS_GID_RESTORE, which `fits_quotas` relies on. */
bool mirror_may_exceed_quotas(void);

#endif
