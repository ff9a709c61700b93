#include "node/report/http.h"

#include <arpa/inet.h>
#include <errno.h>
#include <microhttpd.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/escape.h"
#include "base/log.h"
#include "base/note.h"
#include "base/text/advice.h"
#include "node/host/roster.h"
#include "node/report/page.h"
#include "state/http_choice.h"
#include "rpc/address.h"

enum {
    BACKLOG = 16,
    PATIENCE_S = 30, /* a connection without an answer for so long ends, even if bytes trickle */
};

struct connection {
    struct http *http; /* NULL: free */
    int fd;
    uint64_t since_ns; /* when it was opened, or its last request answered */
};

struct http {
    const struct route *(*find)(const char *path);
    void *context;                 /* of the routes */
    char address[ADDRESS_MAX + 1]; /* "": off */
    bool is_loopback;
    int error;
    struct MHD_Daemon *daemon; /* NULL: it does not listen */
    uv_poll_t poll;
    uv_timer_t timer;
    uint32_t handles; /* how many of `poll` and `timer` are not yet closed */
    struct connection connections[HTTP_CONNECTIONS_MAX];
};

/* ---- the address ---- */

static uint16_t *port_of(struct sockaddr_storage *address)
{
    return address->ss_family == AF_INET6 ? &((struct sockaddr_in6 *)(void *)address)->sin6_port
                                          : &((struct sockaddr_in *)(void *)address)->sin_port;
}

static bool is_loopback(const struct sockaddr_storage *address)
{
    if (address->ss_family == AF_INET6)
        return IN6_IS_ADDR_LOOPBACK(
            &((const struct sockaddr_in6 *)(const void *)address)->sin6_addr);
    const struct sockaddr_in *in = (const struct sockaddr_in *)(const void *)address;
    return ntohl(in->sin_addr.s_addr) >> 24 == 127;
}

/* Finds the port after the member's. If several members have one IP, their HTTP ports follow all
 * the members' own, since some may not have started yet. 0 or -errno. */
static int find_default(const struct host *host, struct sockaddr_storage *out)
{
    struct sockaddr_storage other;
    int rc = address_parse(config_local(&host->config), out);
    if (rc < 0)
        return rc;
    uint32_t own = ntohs(*port_of(out)), last = own, before = 0;
    EACH_SEAT (host, i) {
        if (i == host->self || address_parse(host->membership.members[i].address, &other) < 0 ||
            !address_is_same_ip(&other, out))
            continue;
        uint32_t port = ntohs(*port_of(&other));
        before += port < own;
        last = port > last ? port : last;
    }
    if (!is_loopback(out))
        (void)address_parse("127.0.0.1:1", out);
    *port_of(out) = htons((uint16_t)(last + 1 + before));
    return last + 1 + before <= UINT16_MAX ? 0 : -EADDRNOTAVAIL;
}

/* 0; 1: it is off; -errno. */
static int find_address(const struct host *host, struct sockaddr_storage *out)
{
    char choice[256];
    int rc = note_read(host->state_dir, CHOICE_NOTE, choice, sizeof choice);
    if (rc == 0) {
        choice[strcspn(choice, "\n")] = '\0';
        if (strcmp(choice, "off") == 0)
            return 1;
        rc = address_parse(choice, out);
    }
    if (rc == 0)
        return 0;
    if (rc != -ENOENT)
        log_event(LOG_WARN,
                  "event=http_choice_unread file=%s/" CHOICE_NOTE
                  " error=\"%s\" what_to_do=\"set the address again with %s\"",
                  host->state_dir, strerror(-rc), ESCAPED_IN_QUOTES(COMMAND("config set http ADDR")));
    return find_default(host, out);
}

const char *http_address(const struct http *h)
{
    return h && h->address[0] ? h->address : NULL;
}

int http_error(const struct http *h)
{
    return h ? h->error : 0;
}

/* ---- one request ---- */

/* The value of a Host header is an address, or localhost. A name may be anybody's. */
static bool host_is_local(const char *host)
{
    char name[64];
    struct in6_addr ip;
    bool is_v6 = host[0] == '[';
    size_t size = strcspn(host + is_v6, is_v6 ? "]" : ":");
    if (size >= sizeof name)
        return false;
    memcpy(name, host + is_v6, size);
    name[size] = '\0';
    return strcasecmp(name, "localhost") == 0 ||
           inet_pton(is_v6 ? AF_INET6 : AF_INET, name, &ip) == 1;
}

static enum MHD_Result answer(struct MHD_Connection *c, unsigned status, const char *type,
                              char *text, size_t size, enum MHD_ResponseMemoryMode mode)
{
    struct MHD_Response *r = MHD_create_response_from_buffer(size, text, mode);
    if (!r)
        return MHD_NO;
    MHD_add_response_header(r, "Content-Type", type);
    MHD_add_response_header(r, "Cache-Control", "no-store");
    MHD_add_response_header(r, "X-Content-Type-Options", "nosniff");
    MHD_add_response_header(r, "Content-Security-Policy", page_policy());
    if (status == MHD_HTTP_METHOD_NOT_ALLOWED)
        MHD_add_response_header(r, "Allow", "GET, HEAD");
    enum MHD_Result result = MHD_queue_response(c, status, r);
    MHD_destroy_response(r);
    return result;
}

static enum MHD_Result refuse(struct MHD_Connection *c, unsigned status, const char *why)
{
    return answer(c, status, "text/plain; charset=utf-8", (char *)(uintptr_t)why, strlen(why),
                  MHD_RESPMEM_PERSISTENT);
}

static enum MHD_Result answer_route(struct http *h, struct MHD_Connection *c,
                                    const struct route *route)
{
    char *text = NULL;
    size_t size = 0;
    FILE *out = open_memstream(&text, &size);
    if (!out)
        return MHD_NO;
    unsigned status = route->answer(h->context, out);
    if (fclose(out) == 0)
        return answer(c, status, route->type, text, size, MHD_RESPMEM_MUST_FREE);
    free(text);
    return MHD_NO;
}

static enum MHD_Result on_request(void *context, struct MHD_Connection *c, const char *path,
                                  const char *method, const char *version, const char *body,
                                  size_t *body_size, void **seen)
{
    struct http *h = context;
    (void)version, (void)body;
    if (strcmp(method, "GET") != 0 && strcmp(method, "HEAD") != 0)
        return refuse(c, MHD_HTTP_METHOD_NOT_ALLOWED,
                      "only GET and HEAD are allowed; this server is read-only\n");
    if (*body_size)
        return MHD_NO;
    if (!*seen) { /* an answer in this first call would end the connection */
        *seen = h;
        return MHD_YES;
    }
    const char *host = MHD_lookup_connection_value(c, MHD_HEADER_KIND, "Host");
    if (h->is_loopback && host && !host_is_local(host))
        return refuse(c, MHD_HTTP_FORBIDDEN,
                      "use localhost or an IP address; other host names are refused to prevent DNS "
                      "rebinding\n");
    const struct route *route = h->find(path);
    return route ? answer_route(h, c, route)
                 : refuse(c, MHD_HTTP_NOT_FOUND, "no such page; see / for the list of pages\n");
}

/* ---- connections ---- */

static void on_connection(void *context, struct MHD_Connection *c, void **slot,
                          enum MHD_ConnectionNotificationCode what)
{
    struct http *h = context;
    struct connection *own = *slot;
    if (what == MHD_CONNECTION_NOTIFY_CLOSED) {
        if (own)
            own->http = NULL;
        return;
    }
    const union MHD_ConnectionInfo *info =
        MHD_get_connection_info(c, MHD_CONNECTION_INFO_CONNECTION_FD);
    for (uint32_t i = 0; info && !*slot && i < HTTP_CONNECTIONS_MAX; i++) {
        if (h->connections[i].http)
            continue;
        h->connections[i] =
            (struct connection){.http = h, .fd = info->connect_fd, .since_ns = clock_now_ns()};
        *slot = &h->connections[i];
    }
}

static void on_answered(void *context, struct MHD_Connection *c, void **seen,
                        enum MHD_RequestTerminationCode how)
{
    (void)context, (void)seen, (void)how;
    const union MHD_ConnectionInfo *info =
        MHD_get_connection_info(c, MHD_CONNECTION_INFO_SOCKET_CONTEXT);
    struct connection *own = info ? info->socket_context : NULL;
    if (own)
        own->since_ns = clock_now_ns();
}

/* Ends connections that send a byte now and then; the library ends only silent ones. */
static void end_slow(struct http *h)
{
    uint64_t now = clock_now_ns();
    for (uint32_t i = 0; i < HTTP_CONNECTIONS_MAX; i++) {
        const struct connection *c = &h->connections[i];
        if (c->http && now - c->since_ns > PATIENCE_S * NS_PER_S)
            shutdown(c->fd, SHUT_RDWR);
    }
}

/* ---- on the loop ---- */

static void on_timer(uv_timer_t *timer);

static unsigned connection_count(const struct http *h)
{
    return MHD_get_daemon_info(h->daemon, MHD_DAEMON_INFO_CURRENT_CONNECTIONS)->num_connections;
}

/* Lets the library work, when its epoll descriptor is ready or its time has come. */
static void run(struct http *h)
{
    MHD_UNSIGNED_LONG_LONG ms;
    unsigned before;
    end_slow(h);
    do { /* once full, it accepts again only in the run after one that made room */
        before = connection_count(h);
        MHD_run(h->daemon);
    } while (connection_count(h) < before);
    /* Not 0 ms: libuv would run such a timer before all else, as long as requests come. */
    if (MHD_get_timeout(h->daemon, &ms) == MHD_YES)
        uv_timer_start(&h->timer, on_timer, ms ? ms : 1, 0);
    else
        uv_timer_stop(&h->timer);
}

static void on_timer(uv_timer_t *timer)
{
    run(timer->data);
}

static void on_ready(uv_poll_t *poll, int status, int events)
{
    (void)status, (void)events;
    run(poll->data);
}

__attribute__((format(printf, 2, 0)))
static void on_message(void *context, const char *format, va_list arguments)
{
    char text[256];
    (void)context;
    vsnprintf(text, sizeof text, format, arguments);
    text[strcspn(text, "\n")] = '\0';
    log_event(LOG_DEBUG, "event=http text=\"%s\"", text);
}

/* Takes @fd, which listens. 0 or -errno. */
static int start(struct http *h, uv_loop_t *loop, int fd)
{
    h->daemon = MHD_start_daemon(
        MHD_USE_EPOLL | MHD_USE_ERROR_LOG, 0, NULL, NULL, on_request, h, MHD_OPTION_EXTERNAL_LOGGER,
        on_message, NULL, MHD_OPTION_LISTEN_SOCKET, fd, MHD_OPTION_CONNECTION_LIMIT,
        (unsigned)HTTP_CONNECTIONS_MAX, MHD_OPTION_CONNECTION_MEMORY_LIMIT, (size_t)HTTP_CONNECTION_BYTES,
        MHD_OPTION_CONNECTION_TIMEOUT, (unsigned)PATIENCE_S, MHD_OPTION_NOTIFY_CONNECTION,
        on_connection, h, MHD_OPTION_NOTIFY_COMPLETED, on_answered, h,
        MHD_OPTION_SIGPIPE_HANDLED_BY_APP, 1, MHD_OPTION_END);
    if (!h->daemon) {
        close(fd);
        return -ENOMEM;
    }
    int poll_fd = MHD_get_daemon_info(h->daemon, MHD_DAEMON_INFO_EPOLL_FD)->epoll_fd;
    int rc = uv_poll_init(loop, &h->poll, poll_fd);
    ASSERT(rc == 0); /* an epoll descriptor can be polled */
    uv_timer_init(loop, &h->timer);
    h->poll.data = h->timer.data = h;
    h->handles = 2;
    uv_poll_start(&h->poll, UV_READABLE, on_ready);
    return 0;
}

struct http *http_open(struct host *host, const struct route *(*find)(const char *path),
                       void *context)
{
    struct sockaddr_storage address;
    struct http *h = calloc(1, sizeof *h);
    ASSERT(h);
    h->find = find;
    h->context = context;
    int rc = find_address(host, &address);
    if (rc > 0)
        return h;
    if (rc == 0) {
        address_print(&address, h->address, sizeof h->address);
        h->is_loopback = is_loopback(&address);
        rc = address_listen(&address, BACKLOG);
    }
    if (rc >= 0)
        rc = start(h, &host->loop, rc);
    h->error = rc;
    if (rc < 0)
        log_event(LOG_WARN, "event=http_failed address=%s error=\"%s\"", h->address, strerror(-rc));
    else
        log_event(LOG_INFO, "event=http_open address=%s", h->address);
    return h;
}

static void on_closed(uv_handle_t *handle)
{
    struct http *h = handle->data;
    if (--h->handles == 0)
        free(h);
}

void http_close(struct http *h)
{
    if (!h->daemon) {
        free(h);
        return;
    }
    uv_close((uv_handle_t *)&h->poll, on_closed); /* before its descriptor goes */
    uv_close((uv_handle_t *)&h->timer, on_closed);
    MHD_stop_daemon(h->daemon);
}
