/* Bytes into the parsers of the CSI driver: as the frames of a connection, and as the request of
 * each method. A request is either refused with a message, or yields only valid names. */
#include <string.h>

#include "base/assert.h"
#include "tests/support/mutate.h"
#include "volumes/csi/fields.h"
#include "volumes/csi/page.h"

/* The connection preface of HTTP/2, and an empty SETTINGS frame. */
static const uint8_t preface[] = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0\0";

#define CAPABILITY "\22\16\22\11ro,noexec\32\0017\32\2\10\5"
#define EXAMPLE(path, bytes)                                                                       \
    {                                                                                              \
        0, path, (const uint8_t *)(bytes), sizeof(bytes) - 1                                       \
    }

/* Valid requests. */
static const struct grpc_request examples[] = {
    EXAMPLE("/csi.v1.Controller/CreateVolume", "\12\3a/b\22\4\10\1\20\2\32\24" CAPABILITY
                                               "\42\14\12\5owner\22\0031:2\62\5\22\3\12\1v"),
    EXAMPLE("/csi.v1.Controller/ValidateVolumeCapabilities", "\12\1v\32\24" CAPABILITY),
    EXAMPLE("/csi.v1.Controller/ListVolumes", "\10\1\22\0250123456789abcdef.page"),
    EXAMPLE("/csi.v1.Controller/CreateSnapshot", "\12\1v\22\1s"),
    EXAMPLE("/csi.v1.Node/NodePublishVolume", "\12\1v\42\2/t\52\24" CAPABILITY "\60\1"),
    EXAMPLE("/pluginregistration.Registration/NotifyRegistrationStatus", "\22\5error"),
};

enum { EXAMPLE_COUNT = sizeof(examples) / sizeof(*examples) };

static unsigned accepted_count; /* of the requests that arrived on a connection */

static void read_creation(const Csi__CreateVolumeRequest *request, struct grpc_reply *reply)
{
    char name[CSI_ID_SIZE];
    if (csi_read_name(request->name, volume_is_name, name, reply))
        ASSERT(volume_is_name(name) && strlen(request->name) <= CSI_STRING_MAX);
    struct volume_options options = {0};
    csi_read_range(request->capacity_range, &options.size_bytes, reply);
    csi_read_parameters(request->parameters, request->n_parameters, &options, reply);
    ASSERT(options.size_bytes <= INT64_MAX && !*options.from);
    struct csi_access access;
    for (size_t i = 0; i < request->n_volume_capabilities; i++)
        csi_read_capability(request->volume_capabilities[i], &access, reply);
}

static void read_listing(const Csi__ListVolumesRequest *request, struct grpc_reply *reply)
{
    static struct volume_info items[] = {{.name = "a"}, {.name = "b"}, {.name = "c"}};
    struct volume_list list = {items, 3};
    struct csi_page page;
    if (csi_page_select(&list, request->starting_token, request->max_entries, &page, reply))
        ASSERT((page.items + page.count == items + 3) == !*page.next_token);
}

/* @context points to the connection, or is NULL. */
static void on_request(void *context, const struct grpc_request *request)
{
    struct grpc_reply reply = {0};
    const char *method;
    ProtobufCMessage *message = csi_decode(request, &method, &reply);
    if (message) {
        grpc_succeed(&reply, message);
        if (message->descriptor == &csi__create_volume_request__descriptor)
            read_creation((Csi__CreateVolumeRequest *)message, &reply);
        if (message->descriptor == &csi__list_volumes_request__descriptor)
            read_listing((Csi__ListVolumesRequest *)message, &reply);
    }
    ASSERT(reply.status == GRPC_OK ? message != NULL : *reply.error != '\0');
    fuzz_count_input(reply.status == GRPC_OK);
    if (context) {
        ASSERT(grpc_timeout_ns(*(struct grpc **)context, request->stream, INT64_MAX) <= INT64_MAX);
        accepted_count += reply.status == GRPC_OK;
        grpc_respond(*(struct grpc **)context, request->stream, &reply);
    }
    protobuf_c_message_free_unpacked(message, NULL);
    buffer_deinit(&reply.message);
}

int LLVMFuzzerTestOneInput(const uint8_t *bytes, size_t size)
{
    for (size_t i = 0; size && i < EXAMPLE_COUNT; i++)
        on_request(NULL, &(struct grpc_request){0, examples[i].path, bytes, size});

    struct grpc *grpc = NULL;
    grpc = grpc_open(on_request, &grpc);
    ASSERT(grpc && grpc_receive(grpc, preface, sizeof(preface) - 1));
    struct prng pieces = {size};
    ssize_t output_size = 0;
    for (size_t at = 0, piece; at < size && output_size == 0; at += piece) {
        piece = 1 + prng_below(&pieces, size - at);
        if (!grpc_receive(grpc, bytes + at, piece))
            break;
        const uint8_t *output;
        do
            output_size = grpc_output(grpc, &output);
        while (output_size > 0);
    }
    grpc_close(grpc);
    return 0;
}

#ifndef PAXFS_LIBFUZZER
static void append(struct buffer *out, const void *bytes, size_t size)
{
    int rc = buffer_append(out, bytes, size);
    ASSERT(rc == 0);
}

/* A HEADERS frame with :method, content-type and :path in HPACK, and then a DATA frame. */
static void append_call(struct buffer *out, uint8_t stream, const struct grpc_request *request)
{
    static const char fields[] = "\203\17\20\20application/grpc\4";
    uint8_t path_size = (uint8_t)strlen(request->path), size = (uint8_t)request->size;
    append(out, (uint8_t[]){0, 0, (uint8_t)(sizeof(fields) + path_size), 1, 4, 0, 0, 0, stream}, 9);
    append(out, fields, sizeof(fields) - 1);
    append(out, &path_size, 1);
    append(out, request->path, path_size);
    append(out, (uint8_t[]){0, 0, (uint8_t)(size + 5), 0, 1, 0, 0, 0, stream}, 9);
    append(out, (uint8_t[]){0, 0, 0, 0, size}, 5);
    append(out, request->bytes, size);
}

/* Each example as a bare message, and as two calls on a connection. */
static void seed_input(uint32_t index, struct buffer *out)
{
    const struct grpc_request *example = &examples[index / 2];
    if (index % 2) {
        append_call(out, 1, example);
        append_call(out, 3, example);
    } else {
        append(out, example->bytes, example->size);
    }
}

static void state_minimums(void)
{
    fuzz_expect_inputs(2000, 50000);
    expect_reached("accepted_on_a_connection", accepted_count, 800);
}

int main(int argc, char **argv)
{
    fuzz_unchanged(2 * EXAMPLE_COUNT, seed_input);
    ASSERT(accepted_count == 2 * EXAMPLE_COUNT);
    return fuzz_main(argc, argv, 2 * EXAMPLE_COUNT, 30000, seed_input, state_minimums);
}
#endif
