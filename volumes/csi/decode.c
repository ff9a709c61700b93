#include "volumes/csi/decode.h"

#include <limits.h>
#include <string.h>

#include "base/escape.h"

enum { LIST_SIZE_MAX = 4096 }; /* of all strings in a map, or in the mount flags */

static const struct {
    const char *prefix;
    const ProtobufCServiceDescriptor *service;
} services[] = {
    {"/csi.v1.Identity/", &csi__identity__descriptor},
    {"/csi.v1.Controller/", &csi__controller__descriptor},
    {"/csi.v1.Node/", &csi__node__descriptor},
    {"/pluginregistration.Registration/", &csi__registration__descriptor},
};

static const ProtobufCMethodDescriptor *find_method(const char *path)
{
    for (size_t i = 0; i < sizeof(services) / sizeof(*services); i++) {
        size_t size = strlen(services[i].prefix);
        if (strncmp(path, services[i].prefix, size) == 0)
            return protobuf_c_service_descriptor_get_method_by_name(services[i].service,
                                                                    path + size);
    }
    return NULL;
}

static bool check_string(const char *name, ProtobufCBinaryData text, size_t limit,
                         struct grpc_reply *reply)
{
    if (text.len > limit)
        return grpc_fail(reply, GRPC_INVALID_ARGUMENT, "%s exceeds %zu bytes", name, limit);
    for (size_t at = 0, size; at < text.len; at += size) {
        size = escape_character_size((const char *)text.data + at, text.len - at);
        if (size == 0 || text.data[at] == '\0')
            return grpc_fail(reply, GRPC_INVALID_ARGUMENT, "%s contains NUL or invalid UTF-8",
                             name);
    }
    return true;
}

/* The value of a length-prefixed field, without the prefix. */
static ProtobufCBinaryData value_of(const ProtobufCMessageUnknownField *field)
{
    size_t prefix_size = 1;
    while (prefix_size < field->len && field->data[prefix_size - 1] & 0x80)
        prefix_size++;
    return (ProtobufCBinaryData){field->len - prefix_size, field->data + prefix_size};
}

/* protobuf-c does not report the size of a string, so a request for the volume "a\0b" would act on
 * the volume "a". Decoding the bytes as an empty message yields all fields with their sizes.
 * No message type contains itself, which bounds the recursion. */
static bool check_fields(const ProtobufCMessageDescriptor *type, const uint8_t *bytes, size_t size,
                         size_t *list_size, struct grpc_reply *reply)
{
    Csi__Empty *raw = csi__empty__unpack(NULL, size, bytes);
    if (!raw)
        return grpc_fail(reply, GRPC_INVALID_ARGUMENT, "the request is malformed");
    bool is_valid = true;
    for (unsigned i = 0; is_valid && i < raw->base.n_unknown_fields; i++) {
        const ProtobufCMessageUnknownField *found = &raw->base.unknown_fields[i];
        const ProtobufCFieldDescriptor *field =
            protobuf_c_message_descriptor_get_field(type, found->tag);
        if (!field || found->wire_type != PROTOBUF_C_WIRE_TYPE_LENGTH_PREFIXED)
            continue;
        ProtobufCBinaryData value = value_of(found);
        if (field->type == PROTOBUF_C_TYPE_MESSAGE) {
            size_t inner_size = 0;
            bool is_map = field->descriptor == &csi__pair__descriptor;
            is_valid = check_fields(field->descriptor, value.data, value.len,
                                    is_map ? list_size : &inner_size, reply);
        } else if (field->type == PROTOBUF_C_TYPE_STRING) {
            size_t limit = strstr(field->name, "_path") ? PATH_MAX - 1 : CSI_STRING_MAX;
            if (type == &csi__pair__descriptor || field->label == PROTOBUF_C_LABEL_REPEATED) {
                limit = LIST_SIZE_MAX;
                *list_size += value.len;
            }
            is_valid = check_string(field->name, value, limit, reply);
        }
    }
    csi__empty__free_unpacked(raw, NULL);
    if (*list_size > LIST_SIZE_MAX)
        return grpc_fail(reply, GRPC_INVALID_ARGUMENT,
                         "the parameters or mount flags exceed %d bytes", LIST_SIZE_MAX);
    return is_valid;
}

ProtobufCMessage *csi_decode(const struct grpc_request *request, const char **method,
                             struct grpc_reply *reply)
{
    const ProtobufCMethodDescriptor *found = find_method(request->path);
    if (!found) {
        grpc_fail(reply, GRPC_UNIMPLEMENTED, "the method \"%s\" is not implemented",
                  ESCAPED_IN_QUOTES(request->path));
        return NULL;
    }
    *method = found->name;
    size_t list_size = 0;
    if (!check_fields(found->input, request->bytes, request->size, &list_size, reply))
        return NULL;
    ProtobufCMessage *message =
        protobuf_c_message_unpack(found->input, NULL, request->size, request->bytes);
    if (!message)
        grpc_fail(reply, GRPC_INVALID_ARGUMENT, "the request is malformed");
    return message;
}
