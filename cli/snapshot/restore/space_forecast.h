/* cli/snapshot/restore/space_forecast.h: decides whether the cluster has space for a restore
 * in place. It adds up upper bounds of the steps' prices (fs/store/space.h), in their order. */
#ifndef CLI_SNAPSHOT_RESTORE_SPACE_FORECAST_H
#define CLI_SNAPSHOT_RESTORE_SPACE_FORECAST_H

#include "cli/snapshot/restore/room.h"
#include "fs/mirror/plan.h"

/* With @has_undo, a filesystem snapshot is yet to be created. Returns 0, or -1 after it has either
 * filled @shortage or printed why @path cannot be restored. */
int space_forecast_check(const char *state_dir, struct mirror_plan *p, const char *path,
                         bool has_undo, struct shortage *shortage);

#endif
