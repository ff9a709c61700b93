/* mount-helper/cli/snapshot/space_forecast.h: decides whether the cluster has space for a restore
 * in place. It adds up upper bounds of the steps' prices (fs/store/space.h), in their order. */
#ifndef MOUNT_HELPER_SNAPSHOT_SPACE_FORECAST_H
#define MOUNT_HELPER_SNAPSHOT_SPACE_FORECAST_H

#include "fs/mirror/plan.h"

/* Call before the undo snapshot is created. Returns 0, or -1 after printing why @path cannot be
 * restored. */
int space_forecast_check(const char *state_dir, struct mirror_plan *p, const char *path,
                         bool has_undo);

#endif
