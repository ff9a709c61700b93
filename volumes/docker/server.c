#include "volumes/docker/server.h"

#include <microhttpd.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

/* Docker sends no Content-Type. */
#define PODMAN_TYPE "application/vnd.docker.plugins.v1.1+json"

enum {
    CONNECTIONS_MAX = 4096, /* at its start, dockerd looks up all of its volumes concurrently */
    IDLE_TIMEOUT_S = 10,
    POLL_MS = 20,
    STATUS_TOO_LARGE = 413, /* its name differs between versions of libmicrohttpd */
};

struct body {
    size_t size;
    char bytes[DOCKER_BODY_MAX];
};

static enum MHD_Result send_json(struct MHD_Connection *connection, unsigned status,
                                 struct json_object *reply)
{
    size_t size = 0;
    const char *text =
        json_object_to_json_string_length(reply, JSON_C_TO_STRING_NOSLASHESCAPE, &size);
    struct MHD_Response *response =
        text ? MHD_create_response_from_buffer(size, (void *)text, MHD_RESPMEM_MUST_COPY) : NULL;
    if (!response)
        return MHD_NO;
    MHD_add_response_header(response, "Content-Type", "application/vnd.docker.plugins.v1+json");
    MHD_add_response_header(response, "Connection", "close");
    enum MHD_Result result = MHD_queue_response(connection, status, response);
    MHD_destroy_response(response);
    return result;
}

/* podman ignores the field Err if the status is 200. */
static enum MHD_Result send_error(struct MHD_Connection *connection, unsigned status,
                                  const char *message)
{
    struct json_object *reply = json_object_new_object();
    if (!reply)
        return MHD_NO;
    json_object_object_add(reply, "Err", json_object_new_string(message));
    enum MHD_Result result = send_json(connection, status, reply);
    json_object_put(reply);
    return result;
}

static int socket_of(struct MHD_Connection *connection)
{
    const union MHD_ConnectionInfo *info =
        MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD);
    return info ? info->connect_fd : -1;
}

static const char *header_of(struct MHD_Connection *connection, const char *name)
{
    const char *value = MHD_lookup_connection_value(connection, MHD_HEADER_KIND, name);
    return value ? value : "";
}

static bool is_permitted(int fd)
{
    struct ucred peer;
    socklen_t size = sizeof peer;
    return getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &size) == 0 &&
           (peer.uid == 0 || peer.uid == geteuid());
}

/* A client that has only stopped sending still waits for the reply, and causes no POLLHUP. */
static bool is_closed(void *fd)
{
    struct pollfd slot = {.fd = *(int *)fd};
    return poll(&slot, 1, 0) > 0;
}

static enum MHD_Result serve(const struct docker_plugin *plugin, struct MHD_Connection *connection,
                             const char *method, const char *path, const struct body *body)
{
    enum docker_call call = DOCKER_ACTIVATE;
    struct docker_request request;
    struct volume_error error;
    int fd = socket_of(connection);
    if (!is_permitted(fd))
        return send_error(connection, MHD_HTTP_FORBIDDEN, "only root can use paxfs volumes");
    if (!docker_call_find(path, &call))
        return send_error(connection, MHD_HTTP_NOT_FOUND, "the volume plugin has no such call");
    if (strcmp(method, MHD_HTTP_METHOD_POST) != 0)
        return send_error(connection, MHD_HTTP_METHOD_NOT_ALLOWED, "the method must be POST");
    if (docker_request_parse(call, body->bytes, body->size, &request, &error) != VOLUME_OK)
        return send_error(connection, MHD_HTTP_BAD_REQUEST, error.message);
    request.is_from_podman = strcmp(header_of(connection, "Content-Type"), PODMAN_TYPE) == 0;

    struct json_object *reply = json_object_new_object();
    if (!reply)
        return MHD_NO;
    json_object_object_add(reply, "Err", json_object_new_string(""));
    /* The duration of the call must not count as idle time. */
    MHD_set_connection_option(connection, MHD_CONNECTION_OPTION_TIMEOUT, 0U);
    struct volumes_caller caller = {is_closed, &fd};
    volumes_set_caller(&caller);
    enum volume_code code = docker_plugin_call(plugin, &request, reply, &error);
    volumes_set_caller(NULL);
    MHD_set_connection_option(connection, MHD_CONNECTION_OPTION_TIMEOUT, (unsigned)IDLE_TIMEOUT_S);
    enum MHD_Result result =
        code == VOLUME_OK ? send_json(connection, MHD_HTTP_OK, reply)
                          : send_error(connection, MHD_HTTP_INTERNAL_SERVER_ERROR, error.message);
    json_object_put(reply);
    return result;
}

/* Called after the headers, for each part of the body, and at its end. libmicrohttpd cannot reply
 * in the middle of a body, so an oversized one without Content-Length closes the connection. */
static enum MHD_Result on_request(void *plugin, struct MHD_Connection *connection, const char *path,
                                  const char *method, const char *version, const char *part,
                                  size_t *part_size, void **state)
{
    (void)version;
    struct body *body = *state;
    if (!body) {
        if (strtoull(header_of(connection, "Content-Length"), NULL, 10) > DOCKER_BODY_MAX)
            return send_error(connection, STATUS_TOO_LARGE, "the request is too large");
        *state = calloc(1, sizeof *body);
        return *state ? MHD_YES : MHD_NO;
    }
    if (*part_size == 0)
        return serve(plugin, connection, method, path, body);
    if (*part_size > sizeof body->bytes - body->size)
        return MHD_NO;
    memcpy(body->bytes + body->size, part, *part_size);
    body->size += *part_size;
    *part_size = 0;
    return MHD_YES;
}

static void on_completed(void *context, struct MHD_Connection *connection, void **state,
                         enum MHD_RequestTerminationCode reason)
{
    (void)context, (void)connection, (void)reason;
    free(*state);
    *state = NULL;
}

struct MHD_Daemon *docker_server_start(struct docker_plugin *plugin, int listener)
{
    unsigned flags = MHD_USE_POLL_INTERNAL_THREAD | MHD_USE_THREAD_PER_CONNECTION | MHD_USE_ITC;
    return MHD_start_daemon(flags, 0, NULL, NULL, on_request, plugin, MHD_OPTION_LISTEN_SOCKET,
                            listener, MHD_OPTION_CONNECTION_LIMIT, (unsigned)CONNECTIONS_MAX,
                            MHD_OPTION_CONNECTION_TIMEOUT, (unsigned)IDLE_TIMEOUT_S,
                            MHD_OPTION_NOTIFY_COMPLETED, on_completed, NULL, MHD_OPTION_END);
}

void docker_server_stop(struct MHD_Daemon *server, uint32_t wait_ms)
{
    MHD_quiesce_daemon(server);
    for (uint32_t waited_ms = 0; waited_ms <= wait_ms; waited_ms += POLL_MS) {
        usleep(POLL_MS * 1000);
        if (MHD_get_daemon_info(server, MHD_DAEMON_INFO_CURRENT_CONNECTIONS)->num_connections == 0)
            break;
    }
    MHD_stop_daemon(server);
}
