/* cli/snapshot/restore/volume_guard.h: keeps a restore away from the volumes in use. */
#ifndef CLI_SNAPSHOT_RESTORE_VOLUME_GUARD_H
#define CLI_SNAPSHOT_RESTORE_VOLUME_GUARD_H

#include "cli/snapshot/place.h"

/* Prints an error and returns -1 if restoring @target would replace the user records or the root
 * directory of a volume in use. It could then be removed, or get a second writer. */
int volume_guard_check(const struct place *target, bool is_in_place);

#endif
