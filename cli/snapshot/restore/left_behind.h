/* cli/snapshot/restore/left_behind.h: finds the mounts, working directories and writers on this
 * host that stay on the previous version after a restore has exchanged it. */
#ifndef CLI_SNAPSHOT_RESTORE_LEFT_BEHIND_H
#define CLI_SNAPSHOT_RESTORE_LEFT_BEHIND_H

#include "cli/snapshot/place.h"

/* Prints warnings, for all mount namespaces. @previous is the new path of the previous version. */
void left_behind_warn(const struct place *target, const char *previous);

#endif
