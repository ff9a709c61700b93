/* mount-helper/cli/snapshot/rights_forecast.h: finds the files that root cannot restore in an
 * unprivileged container: devices, and files with extended attributes in the namespace `trusted`.
 */
#ifndef MOUNT_HELPER_SNAPSHOT_RIGHTS_FORECAST_H
#define MOUNT_HELPER_SNAPSHOT_RIGHTS_FORECAST_H

#include "fs/mirror/plan.h"

/* Returns 0, or -1 after reporting each such file with EPERM. */
int rights_forecast_check(struct mirror_plan *p);

#endif
