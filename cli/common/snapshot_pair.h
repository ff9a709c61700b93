/* cli/common/snapshot_pair.h: the parameters of the requests snapshot_backup and
 * snapshot_diff (node/backup/tree_streams.h). */
#ifndef CLI_COMMON_SNAPSHOT_PAIR_H
#define CLI_COMMON_SNAPSHOT_PAIR_H

#include "rpc/admin.h"

/* Either name may be NULL. Returns 0, or -EINVAL after printing that a name is invalid. */
int snapshot_pair_pack(struct buffer *params, const char *old, const char *new);

#endif
