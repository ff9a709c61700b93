/* node/quota/quota_service.h: serves `paxfs quota`, and drives the scan of a new quota.
 *
 *   quota_set {inode, bytes, inodes}   a missing limit stays as it is, and 0 removes it
 *   quota_remove {inode}               both reply {busy}: true if another scan must finish first
 *   quota_list {inode} or {after}      replies {quotas, next}: the quota of one directory, or the
 *                                      quotas with IDs above `after`. `next` continues the list,
 *                                      and is 0 at its end. {inode, path: false} skips the search
 *                                      for the path
 *
 * Loop thread. @service is a struct quota_service. */
#ifndef NODE_QUOTA_SERVICE_H
#define NODE_QUOTA_SERVICE_H

#include "node/host/host.h"
#include "rpc/admin.h"

struct quota_service {
    struct host *host;
    bool is_scanning; /* an FS_QUOTA_SCAN is in flight */
};

void quota_service_on_set(void *service, struct admin_request *r, const msgpack_object *params);
void quota_service_on_remove(void *service, struct admin_request *r, const msgpack_object *params);
void quota_service_on_list(void *service, struct admin_request *r, const msgpack_object *params);
/* On the leader, continues an unfinished scan. */
void quota_service_tick(void *service);

#endif
