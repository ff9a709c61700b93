/* volumes/csi/decode.h: decodes a request, and enforces the general limits of CSI on its fields. */
#ifndef VOLUMES_CSI_DECODE_H
#define VOLUMES_CSI_DECODE_H

#include "volumes/csi/csi.pb-c.h"
#include "volumes/csi/grpc.h"

enum { CSI_STRING_MAX = 128 };

/* Returns the message, for protobuf_c_message_free_unpacked(), and sets *@method to the name of the
 * method. All strings in the message are valid UTF-8. Returns NULL with an error in @reply. */
ProtobufCMessage *csi_decode(const struct grpc_request *request, const char **method,
                             struct grpc_reply *reply);

#endif
