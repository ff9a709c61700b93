/* node/snapshots/tree_snapshot_requests.h: the admin requests of `paxfs snapshot`. Loop thread.
 *
 *   snapshot_list {slots}     waits like a read on the mount, and replies with the table. With
 *                             `slots`, the reply also has the space that deleting them would free.
 *   snapshot_change {op, name, flags, number, keep}
 *                             submits one of the FS_SNAPSHOT* commands -> {slot}
 *   snapshot_change {op, flags, the fields of struct job}
 *                             submits FS_JOB; the default `host` is this one
 *
 * A failure is not an error message but the reply {error: errno}, so that the command can decide
 * whether to try again. Besides the outcomes of the commands, the errors are ETIMEDOUT (a list has
 * no quorum) and ESHUTDOWN (the daemon is starting or stopping; a change may still take effect).
 * A change that times out gets an error message. */
#ifndef NODE_SNAPSHOTS_TREE_SNAPSHOT_REQUESTS_H
#define NODE_SNAPSHOTS_TREE_SNAPSHOT_REQUESTS_H

#include "node/writebehind/returned.h"

struct tree_snapshot_requests {
    struct host *host;
    struct returned *returned;
    struct tree_snapshot_read *reads;
    struct tree_snapshot_change *changes;
};

/* @requests: a struct tree_snapshot_requests. */
void tree_snapshot_on_list(void *requests, struct admin_request *r, const msgpack_object *params);
void tree_snapshot_on_change(void *requests, struct admin_request *r, const msgpack_object *params);
/* Replies to the requests that are done or have timed out. Every tick, and when the loop is woken.
 * At the end of a shutdown, once the readers and the session have stopped, it replies to all. */
void tree_snapshot_requests_drain(struct tree_snapshot_requests *all);

#endif
