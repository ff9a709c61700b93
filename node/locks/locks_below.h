/* node/locks/locks_below.h: the admin request with which a restore looks for files in use:
 * locks_below {inode} -> {locks: [...]}, with the entries of locks.h. Loop thread.
 *
 * A lock that was granted with write-behind may be in no store yet. The reply therefore waits for a
 * no-op, which follows every such grant in the log and needs a quorum.
 *
 * The list omits the files that are known not to be at or below the inode. It keeps those that do
 * not record their directory, so the caller must still find their names. */
#ifndef NODE_LOCKS_LOCKS_BELOW_H
#define NODE_LOCKS_LOCKS_BELOW_H

#include "node/host/host.h"

/* @host: a struct host. */
void locks_below_on_request(void *host, struct admin_request *r, const msgpack_object *params);

#endif
