/* volumes/csi/grpc.h: the server side of one gRPC connection, for unary calls. It performs no I/O.
 *
 * A call is one HTTP/2 stream. Each direction carries one message after a five-byte prefix, and the
 * reply ends with its status in trailers. One thread at a time may use a connection. */
#ifndef VOLUMES_CSI_GRPC_H
#define VOLUMES_CSI_GRPC_H

#include <sys/types.h>

#include "volumes/csi/reply.h"

enum { GRPC_REQUEST_MAX = 65536 };

struct grpc;

/* The pointers are valid until the callback returns or replies. */
struct grpc_request {
    int32_t stream;
    const char *path; /* "/PACKAGE.SERVICE/METHOD", if the client is correct */
    const uint8_t *bytes;
    size_t size;
};

typedef void grpc_callback(void *context, const struct grpc_request *request);

/* Returns NULL for lack of memory. */
struct grpc *grpc_open(grpc_callback *on_request, void *context);
void grpc_close(struct grpc *grpc);

/* Processes bytes from the client, and invokes the callback for each complete request. Returns
 * false if the connection must be closed. */
bool grpc_receive(struct grpc *grpc, const uint8_t *bytes, size_t size);
/* Whether the client has neither cancelled the call nor received its reply. */
bool grpc_is_open(struct grpc *grpc, int32_t stream);
/* How long the client waits for the reply to an open call, but at most @max_ns. */
uint64_t grpc_timeout_ns(struct grpc *grpc, int32_t stream, uint64_t max_ns);
/* Queues a copy of @reply. Does nothing if the call was cancelled or already has a reply. */
void grpc_respond(struct grpc *grpc, int32_t stream, const struct grpc_reply *reply);
/* Returns the number of bytes to send next, or -1 if the connection must be closed. The bytes are
 * valid until the next call of this function. */
ssize_t grpc_output(struct grpc *grpc, const uint8_t **bytes);

#endif
