#include "volumes/csi/grpc.h"

#include <arpa/inet.h>
#include <nghttp2/nghttp2.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/limits.h"

#define CONTENT_TYPE "application/grpc"

enum {
    PREFIX_SIZE = 5, /* the compression flag, and the size in network byte order */
    STREAMS_MAX = 64,
};

struct stream {
    int32_t id; /* 0: unused */
    char path[128];
    char timeout[10]; /* up to eight digits and a unit, or "" */
    bool is_post, is_grpc, has_reply;
    struct buffer body; /* of the request, and then of the reply */
    size_t sent_size;
};

struct grpc {
    nghttp2_session *session;
    grpc_callback *on_request;
    void *context;
    struct stream streams[STREAMS_MAX];
};

static nghttp2_nv header(const char *name, const char *value)
{
    return (nghttp2_nv){(uint8_t *)name, (uint8_t *)value, strlen(name), strlen(value), 0};
}

static ssize_t read_reply(nghttp2_session *session, int32_t id, uint8_t *out, size_t room,
                          uint32_t *flags, nghttp2_data_source *source, void *context)
{
    (void)context;
    struct stream *stream = source->ptr;
    size_t left = stream->body.size - stream->sent_size;
    size_t size = left < room ? left : room;
    memcpy(out, stream->body.bytes + stream->sent_size, size);
    stream->sent_size += size;
    if (size == left) {
        *flags |= NGHTTP2_DATA_FLAG_EOF | NGHTTP2_DATA_FLAG_NO_END_STREAM;
        nghttp2_nv status = header("grpc-status", "0");
        if (nghttp2_submit_trailer(session, id, &status, 1) < 0)
            return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
    }
    return (ssize_t)size;
}

static int submit_message(struct grpc *grpc, struct stream *stream, const struct buffer *message)
{
    uint8_t prefix[PREFIX_SIZE] = {0};
    uint32_t size = htonl((uint32_t)message->size);
    memcpy(prefix + 1, &size, sizeof(size));
    stream->body.size = 0;
    if (buffer_append(&stream->body, prefix, sizeof(prefix)) < 0 ||
        (size && buffer_append(&stream->body, message->bytes, message->size) < 0))
        return NGHTTP2_ERR_NOMEM;
    nghttp2_nv headers[] = {header(":status", "200"), header("content-type", CONTENT_TYPE)};
    nghttp2_data_provider body = {.source.ptr = stream, .read_callback = read_reply};
    return nghttp2_submit_response(grpc->session, stream->id, headers, 2, &body);
}

static int submit_error(struct grpc *grpc, struct stream *stream, const struct grpc_reply *reply)
{
    char status[16], encoded[3 * GRPC_ERROR_SIZE], *end = encoded;
    snprintf(status, sizeof(status), "%d", (int)reply->status);
    for (const uint8_t *c = (const uint8_t *)reply->error; *c; c++) {
        if (*c > ' ' && *c <= '~' && *c != '%')
            *end++ = (char)*c;
        else
            end += sprintf(end, "%%%02X", *c);
    }
    *end = '\0';
    nghttp2_nv headers[] = {header(":status", stream->is_grpc ? "200" : "415"),
                            header("content-type", CONTENT_TYPE), header("grpc-status", status),
                            header("grpc-message", encoded)};
    return nghttp2_submit_response(grpc->session, stream->id, headers, 4, NULL);
}

void grpc_respond(struct grpc *grpc, int32_t id, const struct grpc_reply *reply)
{
    struct stream *stream = nghttp2_session_get_stream_user_data(grpc->session, id);
    if (!stream || stream->has_reply)
        return;
    stream->has_reply = true;
    int rc = reply->status == GRPC_OK ? submit_message(grpc, stream, &reply->message)
                                      : submit_error(grpc, stream, reply);
    if (rc < 0)
        nghttp2_submit_rst_stream(grpc->session, 0, id, NGHTTP2_INTERNAL_ERROR);
}

bool grpc_is_open(struct grpc *grpc, int32_t id)
{
    return nghttp2_session_get_stream_user_data(grpc->session, id) != NULL;
}

uint64_t grpc_timeout_ns(struct grpc *grpc, int32_t id, uint64_t max_ns)
{
    static const char units[] = "numSMH";
    static const uint64_t units_ns[] = {1,        1000,          NS_PER_MS,
                                        NS_PER_S, 60 * NS_PER_S, 3600 * NS_PER_S};
    const struct stream *stream = nghttp2_session_get_stream_user_data(grpc->session, id);
    char *end;
    uint64_t count = strtoull(stream->timeout, &end, 10);
    const char *unit = end != stream->timeout && strlen(end) == 1 ? strchr(units, *end) : NULL;
    if (!unit || count > max_ns / units_ns[unit - units])
        return max_ns;
    return count * units_ns[unit - units];
}

static int on_begin_headers(nghttp2_session *session, const nghttp2_frame *frame, void *context)
{
    struct grpc *grpc = context;
    if (frame->hd.type != NGHTTP2_HEADERS || frame->headers.cat != NGHTTP2_HCAT_REQUEST)
        return 0;
    for (struct stream *stream = grpc->streams; stream < grpc->streams + STREAMS_MAX; stream++) {
        if (stream->id == 0) {
            stream->id = frame->hd.stream_id;
            return nghttp2_session_set_stream_user_data(session, stream->id, stream);
        }
    }
    return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
}

static int on_header(nghttp2_session *session, const nghttp2_frame *frame,
                     const uint8_t *name_bytes, size_t name_size, const uint8_t *value_bytes,
                     size_t value_size, uint8_t flags, void *context)
{
    (void)flags, (void)context;
    const char *name = (const char *)name_bytes, *value = (const char *)value_bytes;
    struct stream *stream = nghttp2_session_get_stream_user_data(session, frame->hd.stream_id);
    if (!stream || strlen(name) != name_size || strlen(value) != value_size)
        return 0;
    if (strcmp(name, ":path") == 0 && value_size < sizeof(stream->path))
        memcpy(stream->path, value, value_size + 1);
    else if (strcmp(name, "grpc-timeout") == 0 && value_size < sizeof(stream->timeout))
        memcpy(stream->timeout, value, value_size + 1);
    else if (strcmp(name, ":method") == 0)
        stream->is_post = strcmp(value, "POST") == 0;
    else if (strcmp(name, "content-type") == 0)
        stream->is_grpc = strncmp(value, CONTENT_TYPE, strlen(CONTENT_TYPE)) == 0;
    return 0;
}

static int on_data(nghttp2_session *session, uint8_t flags, int32_t id, const uint8_t *bytes,
                   size_t size, void *context)
{
    (void)flags;
    struct stream *stream = nghttp2_session_get_stream_user_data(session, id);
    if (!stream || stream->has_reply)
        return 0;
    if (stream->body.size + size > PREFIX_SIZE + GRPC_REQUEST_MAX ||
        buffer_append(&stream->body, bytes, size) < 0) {
        struct grpc_reply refusal = {0};
        grpc_fail(&refusal, GRPC_RESOURCE_EXHAUSTED, "the request exceeds %d bytes",
                  GRPC_REQUEST_MAX);
        grpc_respond(context, id, &refusal);
    }
    return 0;
}

/* After an early refusal, stops the client from sending the rest of its request. */
static int on_frame_sent(nghttp2_session *session, const nghttp2_frame *frame, void *context)
{
    (void)context;
    if (frame->hd.type == NGHTTP2_HEADERS && frame->hd.flags & NGHTTP2_FLAG_END_STREAM &&
        nghttp2_session_get_stream_remote_close(session, frame->hd.stream_id) == 0)
        nghttp2_submit_rst_stream(session, 0, frame->hd.stream_id, NGHTTP2_NO_ERROR);
    return 0;
}

static bool check_request(const struct stream *stream, struct grpc_reply *reply)
{
    if (!stream->is_post || !stream->is_grpc)
        return grpc_fail(reply, GRPC_INTERNAL, "the request is not a POST of " CONTENT_TYPE);
    uint32_t size = 0;
    if (stream->body.size >= PREFIX_SIZE)
        memcpy(&size, stream->body.bytes + 1, sizeof(size));
    if (stream->body.size != (uint64_t)ntohl(size) + PREFIX_SIZE)
        return grpc_fail(reply, GRPC_INTERNAL, "the request must contain exactly one message");
    if (stream->body.bytes[0] != 0)
        return grpc_fail(reply, GRPC_UNIMPLEMENTED, "compressed requests are not supported");
    return true;
}

static int on_frame(nghttp2_session *session, const nghttp2_frame *frame, void *context)
{
    struct grpc *grpc = context;
    if ((frame->hd.type != NGHTTP2_DATA && frame->hd.type != NGHTTP2_HEADERS) ||
        !(frame->hd.flags & NGHTTP2_FLAG_END_STREAM))
        return 0;
    struct stream *stream = nghttp2_session_get_stream_user_data(session, frame->hd.stream_id);
    if (!stream || stream->has_reply)
        return 0;
    struct grpc_reply refusal = {0};
    if (!check_request(stream, &refusal)) {
        grpc_respond(grpc, stream->id, &refusal);
        return 0;
    }
    struct grpc_request request = {stream->id, stream->path, stream->body.bytes + PREFIX_SIZE,
                                   stream->body.size - PREFIX_SIZE};
    grpc->on_request(grpc->context, &request);
    return 0;
}

static int on_stream_close(nghttp2_session *session, int32_t id, uint32_t error, void *context)
{
    (void)error, (void)context;
    struct stream *stream = nghttp2_session_get_stream_user_data(session, id);
    if (stream) {
        buffer_deinit(&stream->body);
        *stream = (struct stream){0};
        nghttp2_session_set_stream_user_data(session, id, NULL);
    }
    return 0;
}

static bool start_session(struct grpc *grpc, nghttp2_session_callbacks *callbacks,
                          nghttp2_option *option)
{
    nghttp2_session_callbacks_set_on_begin_headers_callback(callbacks, on_begin_headers);
    nghttp2_session_callbacks_set_on_header_callback(callbacks, on_header);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
    nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, on_frame);
    nghttp2_session_callbacks_set_on_frame_send_callback(callbacks, on_frame_sent);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_stream_close);
    /* Some gRPC clients send the path of the socket as :authority, which HTTP does not allow. */
    nghttp2_option_set_no_http_messaging(option, 1);
    nghttp2_session *session;
    if (nghttp2_session_server_new2(&session, callbacks, grpc, option) < 0)
        return false;
    grpc->session = session;
    nghttp2_settings_entry limit = {NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, STREAMS_MAX};
    return nghttp2_submit_settings(session, 0, &limit, 1) == 0;
}

struct grpc *grpc_open(grpc_callback *on_request, void *context)
{
    struct grpc *grpc = calloc(1, sizeof(*grpc));
    if (!grpc)
        return NULL;
    grpc->on_request = on_request;
    grpc->context = context;
    nghttp2_session_callbacks *callbacks = NULL;
    nghttp2_option *option = NULL;
    if (nghttp2_session_callbacks_new(&callbacks) < 0 || nghttp2_option_new(&option) < 0 ||
        !start_session(grpc, callbacks, option)) {
        grpc_close(grpc);
        grpc = NULL;
    }
    nghttp2_option_del(option);
    nghttp2_session_callbacks_del(callbacks);
    return grpc;
}

void grpc_close(struct grpc *grpc)
{
    nghttp2_session_del(grpc->session);
    for (size_t i = 0; i < STREAMS_MAX; i++)
        buffer_deinit(&grpc->streams[i].body);
    free(grpc);
}

bool grpc_receive(struct grpc *grpc, const uint8_t *bytes, size_t size)
{
    return nghttp2_session_mem_recv(grpc->session, bytes, size) >= 0;
}

ssize_t grpc_output(struct grpc *grpc, const uint8_t **bytes)
{
    ssize_t size = nghttp2_session_mem_send(grpc->session, bytes);
    return size < 0 || (size == 0 && !nghttp2_session_want_read(grpc->session)) ? -1 : size;
}
