/* cli/common/old_cluster.h: recognizes a running cluster that cannot be upgraded host by host.
 *
 * A daemon of this version connects to no program below LEVEL_FLOOR, and serves no calls until its
 * cluster has reached that level. A host that is restarted with it would leave such a cluster. */
#ifndef CLI_COMMON_OLD_CLUSTER_H
#define CLI_COMMON_OLD_CLUSTER_H

#include "base/text/advice.h"
#include "rpc/admin.h"

/* Returns true if the daemon of @status belongs to such a cluster. A migrating daemon does not,
 * because it already runs this version. */
[[nodiscard]] bool old_cluster_is_running(const msgpack_object *status);
/* Formats the problem of that cluster, and both ways to upgrade it. Returns @out. */
const char *old_cluster_advise(char out[ADVICE_SIZE]);

#endif
