/* cli/snapshot/restore/in_place.h: `paxfs snapshot restore --in-place`.
 *
 * It follows overwrite.h. Its undo snapshot is a filesystem snapshot, and its plan comes from the
 * daemon, which compares the two snapshots. A second run finds what still differs. */
#ifndef CLI_SNAPSHOT_RESTORE_IN_PLACE_H
#define CLI_SNAPSHOT_RESTORE_IN_PLACE_H

#include "cli/snapshot/place.h"

struct in_place_options {
    bool is_dry_run, skips_undo, ignores_locks, as_json;
};

/* Returns 0 after printing the result, or -1 after printing the errors. */
int in_place_restore(const char *snapshot, const struct place *place,
                     const struct in_place_options *options);

#endif
