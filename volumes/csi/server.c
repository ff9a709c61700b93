#include "volumes/csi/server.h"

#include <errno.h>
#include <poll.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/escape.h"
#include "base/log.h"

enum { CLIENTS_MAX = 256, TICK_MS = 1000 };

/* The positions in the array for poll(). */
enum {
    SLOT_STOP,
    SLOT_FINISHED,
    SLOT_LISTENERS,
    SLOT_CLIENTS = SLOT_LISTENERS + CSI_LISTENERS_MAX,
    SLOT_COUNT = SLOT_CLIENTS + CLIENTS_MAX,
};

struct client {
    struct grpc *grpc; /* NULL: unused */
    struct csi_calls *calls;
    int fd;
    uint64_t active_ns; /* when it last sent data; 0 if it is unused */
    const uint8_t *unsent;
    ssize_t unsent_size;
};

struct server {
    struct csi_calls *calls;
    struct csi_listener *listeners;
    size_t listener_count;
    int listen_errors[CSI_LISTENERS_MAX]; /* the last of each listener, which is logged once */
    struct client clients[CLIENTS_MAX];
};

static void on_request(void *context, const struct grpc_request *request)
{
    struct client *client = context;
    csi_calls_start(client->calls, client->grpc, request);
}

static void disconnect(struct client *client)
{
    if (!client->grpc)
        return;
    csi_calls_disconnect(client->calls, client->grpc);
    grpc_close(client->grpc);
    close(client->fd);
    *client = (struct client){0};
}

/* If the table is full, the client that has been silent longest is disconnected. */
static void admit(struct server *server, const struct csi_listener *listener)
{
    int fd = csi_listener_accept(listener);
    if (fd < 0)
        return;
    struct client *client = server->clients;
    for (size_t i = 1; i < CLIENTS_MAX; i++) {
        if (server->clients[i].active_ns < client->active_ns)
            client = &server->clients[i];
    }
    disconnect(client);
    struct grpc *grpc = grpc_open(on_request, client);
    if (grpc)
        *client = (struct client){
            .grpc = grpc, .calls = server->calls, .fd = fd, .active_ns = clock_now_ns()};
    else
        close(fd);
}

/* Returns false if the connection has ended. */
static bool receive(struct client *client)
{
    uint8_t bytes[16384];
    ssize_t size = read(client->fd, bytes, sizeof(bytes));
    if (size < 0)
        return errno == EAGAIN;
    client->active_ns = clock_now_ns();
    return size > 0 && grpc_receive(client->grpc, bytes, (size_t)size);
}

/* Returns false if the connection has ended. */
static bool flush(struct client *client)
{
    for (;;) {
        if (client->unsent_size == 0)
            client->unsent_size = grpc_output(client->grpc, &client->unsent);
        if (client->unsent_size <= 0)
            return client->unsent_size == 0;
        ssize_t size = send(client->fd, client->unsent, (size_t)client->unsent_size, MSG_NOSIGNAL);
        if (size < 0)
            return errno == EAGAIN;
        client->unsent += size;
        client->unsent_size -= size;
    }
}

/* Two paths can lead to one socket, because some distributions link the kubelet's directory. */
static bool is_served(const struct server *server, const char *path)
{
    for (size_t i = 0; i < server->listener_count; i++) {
        if (csi_listener_is_at(&server->listeners[i], path))
            return true;
    }
    return false;
}

static void open_listeners(struct server *server)
{
    for (size_t i = 0; i < server->listener_count; i++) {
        const char *path = server->listeners[i].address.sun_path;
        if (is_served(server, path))
            continue;
        int rc = csi_listener_open(&server->listeners[i]);
        if (rc == 0)
            log_event(LOG_INFO, "event=csi_listening path=\"%s\"", ESCAPED_IN_QUOTES(path));
        else if (rc != -ENOENT && rc != server->listen_errors[i])
            log_event(LOG_ERROR, "event=csi_listen_failed path=\"%s\" error=\"%s\"",
                      ESCAPED_IN_QUOTES(path), strerror(-rc));
        server->listen_errors[i] = rc;
    }
}

static void await_events(const struct server *server, int stop_fd, struct pollfd *slots)
{
    for (size_t i = 0; i < SLOT_COUNT; i++)
        slots[i] = (struct pollfd){.fd = -1, .events = POLLIN};
    slots[SLOT_STOP].fd = stop_fd;
    slots[SLOT_FINISHED].fd = server->calls->finished_fd;
    for (size_t i = 0; i < server->listener_count; i++)
        slots[SLOT_LISTENERS + i].fd = server->listeners[i].fd;
    for (size_t i = 0; i < CLIENTS_MAX; i++) {
        if (server->clients[i].grpc)
            slots[SLOT_CLIENTS + i].fd = server->clients[i].fd;
        if (server->clients[i].unsent_size) /* a client must read before it can send more */
            slots[SLOT_CLIENTS + i].events = POLLOUT;
    }
    poll(slots, SLOT_COUNT, TICK_MS);
}

static void serve_clients(struct server *server, const struct pollfd *slots)
{
    for (size_t i = 0; i < CLIENTS_MAX; i++) {
        struct client *client = &server->clients[i];
        if (client->grpc && slots[i].revents & ~POLLOUT && !receive(client))
            disconnect(client);
    }
    csi_calls_collect(server->calls);
    for (size_t i = 0; i < CLIENTS_MAX; i++) {
        if (server->clients[i].grpc && !flush(&server->clients[i]))
            disconnect(&server->clients[i]);
    }
}

void csi_serve(struct csi_calls *calls, struct csi_listener *listeners, size_t count, int stop_fd)
{
    struct server server = {.calls = calls, .listeners = listeners, .listener_count = count};
    struct pollfd slots[SLOT_COUNT];
    do {
        open_listeners(&server);
        await_events(&server, stop_fd, slots);
        for (size_t i = 0; i < count; i++) {
            if (slots[SLOT_LISTENERS + i].revents)
                admit(&server, &listeners[i]);
        }
        serve_clients(&server, slots + SLOT_CLIENTS);
    } while (!slots[SLOT_STOP].revents);
    for (size_t i = 0; i < CLIENTS_MAX; i++)
        disconnect(&server.clients[i]);
    for (size_t i = 0; i < count; i++)
        csi_listener_close(&listeners[i]);
}
