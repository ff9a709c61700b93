/* mount-helper/cli/snapshot/forecast.h: finds out how quotas and mounts affect a restore in place,
 * before it changes anything. Functions return 0, or -1 after they have printed the errors. */
#ifndef MOUNT_HELPER_SNAPSHOT_FORECAST_H
#define MOUNT_HELPER_SNAPSHOT_FORECAST_H

#include "fs/mirror/plan.h"

/* Sets `quota` in the files of the target. Call before mirror_plan_make(). */
int forecast_find_quotas(const char *state_dir, struct mirror_plan *p);
/* Fails if the result would grow beyond a quota above, at or below @top, the path of the root. */
int forecast_check_quotas(const char *state_dir, struct mirror_plan *p, const char *top);
/* Reports the changes that mirror_execute() would have to omit, because of mounts, exclusive quotas
 * or hard links between quotas. */
int forecast_check_changes(const char *state_dir, struct mirror_plan *p);

#endif
