/* volumes/csi/calls.h: runs each call on its own thread, and bounds the time until its reply.
 *
 * A call is abandoned when its client cancels it or disconnects, or its deadline passes. The volume
 * layer then ends or undoes it. A thread that waits inside the mount cannot be cancelled, so other
 * calls on the same subject get ABORTED until the thread ends. Only the server's thread calls these
 * functions. */
#ifndef VOLUMES_CSI_CALLS_H
#define VOLUMES_CSI_CALLS_H

#include "volumes/csi/driver.h"
#include "volumes/csi/grpc.h"

struct csi_calls {
    const struct csi_driver *driver;
    uint64_t timeout_ns;
    int finished_fd;          /* an eventfd, which each thread signals when it ends */
    struct csi_call *running; /* a list */
};

/* Starts the call, or replies with an error. */
void csi_calls_start(struct csi_calls *calls, struct grpc *connection,
                     const struct grpc_request *request);
/* Replies to the calls that have finished or timed out, and abandons the cancelled ones. */
void csi_calls_collect(struct csi_calls *calls);
/* Must precede the closing of @connection. Abandons its calls. */
void csi_calls_disconnect(struct csi_calls *calls, const struct grpc *connection);

#endif
