/* cli/snapshot/versions.h: the distinct versions of a path in the snapshots.
 *
 * It reads the snapshots through the mount, with the caller's permissions. Every change of a file
 * sets its ctime, so attributes identify a version, and a light member fetches no data. The version
 * of a directory includes all files below it. */
#ifndef CLI_SNAPSHOT_VERSIONS_H
#define CLI_SNAPSHOT_VERSIONS_H

#include "cli/snapshot/place.h"

/* `paxfs snapshot list PATH`. Returns 0, or -1 after it has printed an error. */
int versions_list(const char *path, bool as_json);
/* Returns true if @snapshot does not exist, or is known not to contain @p. */
bool versions_is_missing(const struct place *p, const char *snapshot);
/* Names the snapshots with the newest versions of @p on stderr, or reports that none has it. */
void versions_suggest(const struct place *p);

#endif
