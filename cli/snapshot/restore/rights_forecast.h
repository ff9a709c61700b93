/* cli/snapshot/restore/rights_forecast.h: finds the files that root cannot restore in an
 * unprivileged container: devices, files with extended attributes in the namespace `trusted`, and
 * files that need an owner, group or ACL entry that the container does not map. */
#ifndef CLI_SNAPSHOT_RESTORE_RIGHTS_FORECAST_H
#define CLI_SNAPSHOT_RESTORE_RIGHTS_FORECAST_H

#include "fs/mirror/plan.h"

/* The source of @p must be in a filesystem snapshot. Returns 0, or -1 after reporting each such
 * file with EPERM. */
int rights_forecast_check(struct mirror_plan *p);

#endif
