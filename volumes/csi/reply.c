#include "volumes/csi/reply.h"

#include <stdarg.h>
#include <stdio.h>

#include "base/escape.h"

bool grpc_fail(struct grpc_reply *reply, enum grpc_status status, const char *format, ...)
{
    char text[GRPC_ERROR_SIZE];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    escape_line(text, reply->error, sizeof(reply->error)); /* truncation can split a character */
    reply->status = status;
    return false;
}

bool grpc_succeed(struct grpc_reply *reply, const ProtobufCMessage *message)
{
    if (buffer_reserve(&reply->message, protobuf_c_message_get_packed_size(message) + 1) < 0)
        return grpc_fail(reply, GRPC_RESOURCE_EXHAUSTED, "out of memory");
    reply->message.size = protobuf_c_message_pack(message, reply->message.bytes);
    reply->status = GRPC_OK;
    return true;
}
