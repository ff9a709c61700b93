/* node/locks/fence_requests.h: the admin requests of `paxfs fence`, `paxfs unfence` and the
 * setting `lock-timeout`. Each replies once its command is applied, however long that takes.
 * Loop thread. @host: a struct host. */
#ifndef NODE_LOCKS_FENCE_REQUESTS_H
#define NODE_LOCKS_FENCE_REQUESTS_H

#include "node/host/host.h"

/* Parameters: `name` and `on`. */
void fence_on_change(void *host, struct admin_request *r, const msgpack_object *params);
/* Lists the members with their state at a slot that follows the request. */
void fence_on_list(void *host, struct admin_request *r, const msgpack_object *params);
/* Sets the timeout if there is a parameter `seconds`, and reports it. */
void fence_on_lock_timeout(void *host, struct admin_request *r, const msgpack_object *params);

#endif
