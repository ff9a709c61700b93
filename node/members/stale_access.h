/* node/members/stale_access.h: changes the cluster's setting `stale-access`. Loop thread. */
#ifndef NODE_MEMBERS_STALE_ACCESS_H
#define NODE_MEMBERS_STALE_ACCESS_H

#include "node/host/host.h"

/* @host: a struct host. */
void stale_access_on_request(void *host, struct admin_request *r, const msgpack_object *params);

#endif
