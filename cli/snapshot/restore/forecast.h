/* cli/snapshot/restore/forecast.h: finds out how quotas and mounts affect a restore in place,
 * before it changes anything. Functions return 0, or -1 after they have printed the errors. */
#ifndef CLI_SNAPSHOT_RESTORE_FORECAST_H
#define CLI_SNAPSHOT_RESTORE_FORECAST_H

#include "cli/snapshot/restore/room.h"
#include "fs/mirror/plan.h"

/* Sets `quota` in the files of the target. Call before mirror_plan_make(). */
int forecast_find_quotas(const char *state_dir, struct mirror_plan *p);

/* The usage that must fit the quotas. */
enum forecast_limit {
    FORECAST_NOTHING,
    FORECAST_ADDED, /* the result, but files that replace others are not limited */
    FORECAST_RESULT,
    FORECAST_PEAK, /* with the temporary files; always applies without FS_GID_RESTORE */
};

/* Checks the quotas above, at and below @top, the path of the root. If one is too small, fills
 * @shortage instead of printing. May set `is_sequential`. */
int forecast_check_quotas(const char *state_dir, struct mirror_plan *p, const char *top,
                          enum forecast_limit limit, struct shortage *shortage);
/* Reports the changes that mirror_execute() would have to omit, because of mounts, exclusive quotas
 * or hard links between quotas. */
int forecast_check_changes(const char *state_dir, struct mirror_plan *p);

#endif
