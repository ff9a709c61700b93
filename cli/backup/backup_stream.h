/* cli/backup/backup_stream.h: fetches a backup from the daemon. The data passes
 * through a pipe, so that the daemon never blocks on a slow destination or on its own mount. */
#ifndef CLI_BACKUP_BACKUP_STREAM_H
#define CLI_BACKUP_BACKUP_STREAM_H

#include <limits.h>

#include "rpc/admin.h"

struct backup_source {
    char state_dir[PATH_MAX];
    const char *snapshot, *since; /* NULL: the whole store; a full backup */
    struct buffer params;         /* from snapshot_pair_pack() */
};

/* Writes the backup to @to, which is stdout or an empty file, and which messages call @where.
 * Returns 0 with the daemon's @response, or -errno after printing the error. */
int backup_stream(const struct backup_source *from, int to, const char *where,
                  struct admin_response *response);

#endif
