/* volumes/csi/reply.h: the result of a gRPC call, which is either a message or an error. */
#ifndef VOLUMES_CSI_REPLY_H
#define VOLUMES_CSI_REPLY_H

#include <protobuf-c/protobuf-c.h>

#include "rpc/frame.h"

enum grpc_status {
    GRPC_OK = 0,
    GRPC_INVALID_ARGUMENT = 3,
    GRPC_DEADLINE_EXCEEDED = 4,
    GRPC_NOT_FOUND = 5,
    GRPC_ALREADY_EXISTS = 6,
    GRPC_RESOURCE_EXHAUSTED = 8,
    GRPC_FAILED_PRECONDITION = 9,
    GRPC_ABORTED = 10,
    GRPC_OUT_OF_RANGE = 11,
    GRPC_UNIMPLEMENTED = 12,
    GRPC_INTERNAL = 13,
    GRPC_UNAVAILABLE = 14,
};

enum { GRPC_ERROR_SIZE = 1024 };

/* A zeroed reply is a success with an empty message. */
struct grpc_reply {
    enum grpc_status status;
    char error[GRPC_ERROR_SIZE];
    struct buffer message; /* encoded; the owner of the reply frees it */
};

/* Makes @reply an error. Always returns false. */
bool grpc_fail(struct grpc_reply *reply, enum grpc_status status, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* Encodes @message into @reply. Returns true, or fails for lack of memory. */
bool grpc_succeed(struct grpc_reply *reply, const ProtobufCMessage *message);

#endif
