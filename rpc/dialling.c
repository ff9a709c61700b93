/* rpc/dialling.c: opens connections to other members, and accepts their connections. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/log.h"
#include "rpc/transport_internal.h"

struct listener {
    uv_tcp_t tcp;
    struct transport *transport;
};

enum {
    GREETING_SIZE_MAX = 4096, /* frame size limit until hello is accepted */
    BACKLOG = 128,
};

void dialling_put_off(struct transport *t, struct peer *p, uint64_t now)
{
    p->dial_at_ns = now + p->backoff_ns / 2 + prng_below(&t->prng, p->backoff_ns / 2);
    if (now >= p->expected_until_ns)
        p->backoff_ns *= 2;
    if (p->backoff_ns > BACKOFF_NS_MAX)
        p->backoff_ns = BACKOFF_NS_MAX;
}

static void list_add(struct transport *t, struct connection *c)
{
    c->next = t->connections;
    if (c->next)
        c->next->prev = c;
    t->connections = c;
    t->handles++;
}

/* Records the peer's address. False: the connection is already closed. */
static bool note_remote(struct connection *c, struct sockaddr_storage *a)
{
    int size = sizeof *a;
    if (uv_tcp_getpeername(&c->tcp, (struct sockaddr *)a, &size) < 0) {
        snprintf(c->remote, sizeof c->remote, "unknown");
        return false;
    }
    address_print(a, c->remote, sizeof c->remote);
    return true;
}

/* Dials with the newest shared key, then after each refusal with an older one, or the own key. */
static struct channel *dial_channel(const struct transport *t, uint32_t index)
{
    const struct keyring *r = &t->config.keys.shared;
    uint32_t back = t->peers[index].keys_refused % (r->count + (t->config.keys.own.number > 0));
    if (back == r->count)
        return channel_new_with_own_key(t->security);
    struct secret secret;
    secret_of_key(&r->keys[r->count - 1 - back], &secret);
    return channel_new(t->security, &secret);
}

/* Starts TLS, unless the cluster uses plain text, and starts reading. Returns 0 or -errno. */
static int start_connection(struct transport *t, struct connection *c)
{
    if (t->security) {
        uint32_t index = c->probed ? seats_by_id(t, c->probed) : c->index;
        if (c->dialled && index == NOBODY) /* the probed member has just left */
            return -ENOENT;
        c->channel = c->dialled ? dial_channel(t, index) : channel_new(t->security, NULL);
        if (!c->channel)
            return -ENOMEM;
        c->may_be_plain = !c->dialled && t->config.callbacks.on_outsider &&
                          !credentials_are_encrypted(&t->config.outsider_keys);
    }
    return connection_start(c);
}

static void on_connect(uv_connect_t *request, int status)
{
    struct connection *c = request->data;
    struct transport *t = c->owner->context;
    if (c->state == CONNECTION_CLOSED)
        return;
    struct sockaddr_storage remote;
    if (status == 0)
        status = start_connection(t, c);
    if (status < 0) {
        transport_end(t, c, uv_strerror(status));
        return;
    }
    note_remote(c, &remote);
    if (c->probed)
        probing_begin(t, c);
    else if (!dial_back_ask(t, c))
        greeting_send(t, c);
}

/* Binds to this node's listening IP, so that a packet filter between two addresses cuts exactly one
 * link. If the host no longer has that IP, any source address will do: peers do not check it. */
static int bind_own_ip(const struct transport *t, struct connection *c, uint32_t index)
{
    struct sockaddr_storage own = t->listen_address;
    if (own.ss_family != t->peers[index].address.ss_family)
        return 0;
    address_clear_port(&own);
    int rc = uv_tcp_bind(&c->tcp, (struct sockaddr *)&own, 0);
    return rc == UV_EADDRNOTAVAIL ? 0 : rc;
}

static void connect_to(struct transport *t, struct connection *c, uint32_t index)
{
    list_add(t, c);
    c->dialled = true;
    c->reader.size_max = GREETING_SIZE_MAX;
    c->connect.data = c;
    int rc = bind_own_ip(t, c, index);
    if (rc == 0)
        rc = uv_tcp_connect(&c->connect, &c->tcp, (const struct sockaddr *)&t->peers[index].address,
                            on_connect);
    if (rc < 0)
        transport_end(t, c, uv_strerror(rc));
}

static void dial(struct transport *t, uint32_t index)
{
    struct connection *c = connection_new(t->loop, &t->owner);
    if (!c) {
        transport_set_error(t, index, "out of memory for a connection");
        dialling_put_off(t, &t->peers[index], clock_now_ns());
        return;
    }
    c->index = c->lane = index;
    t->peers[index].dialing = c;
    connect_to(t, c, index);
}

void dialling_probe(struct transport *t, uint32_t index)
{
    struct connection *c = connection_new(t->loop, &t->owner);
    if (!c)
        return;
    c->index = NOBODY;
    c->probed = t->peers[index].node_id;
    connect_to(t, c, index);
}

void dialling_tend(struct transport *t, uint64_t now)
{
    for (uint32_t i = 0; i < MEMBERS_MAX && t->listener && !t->closing; i++) {
        struct peer *p = &t->peers[i];
        if (p->live || p->missed_ns == 0)
            p->missed_ns = now;
        p->wants_dial &= !p->live;
        uint64_t patience_ns = p->last_received_ns ? LONELY_NS : FIRST_LONELY_NS;
        bool is_missed = (p->wants_dial || now - p->missed_ns > patience_ns) && t->self != NOBODY;
        if (i == t->self || !p->has_address || !(seats_dials(t, i) || is_missed))
            continue;
        if (!p->live && !p->dialing && now >= p->dial_at_ns)
            dial(t, i);
    }
}

static void on_incoming(uv_stream_t *stream, int status)
{
    struct listener *listener = stream->data;
    struct transport *t = listener->transport;
    if (status < 0) {
        log_event(LOG_WARN, "event=accept_failed reason=\"%s\"", uv_strerror(status));
        return;
    }
    struct connection *c = connection_new(t->loop, &t->owner);
    if (!c)
        return;
    struct sockaddr_storage remote;
    list_add(t, c);
    c->state = CONNECTION_GREETING;
    c->index = NOBODY; /* unknown until its hello arrives */
    c->reader.size_max = GREETING_SIZE_MAX;
    int rc = uv_accept(stream, (uv_stream_t *)&c->tcp);
    bool is_known = note_remote(c, &remote);
    if (!strangers_admit(t, c, is_known ? &remote : NULL) && rc == 0)
        rc = -EMFILE;
    if (rc == 0)
        rc = start_connection(t, c);
    if (rc == -EMFILE)
        strangers_note(t, c, "", "too many connections have not completed the handshake");
    if (rc < 0)
        transport_end(t, c, uv_strerror(rc));
}

static void on_listener_closed(uv_handle_t *handle)
{
    struct listener *l = handle->data;
    struct transport *t = l->transport;
    free(l);
    transport_let_go(t);
}

void dialling_unlisten(struct transport *t)
{
    if (t->listener)
        uv_close((uv_handle_t *)&t->listener->tcp, on_listener_closed);
    t->listener = NULL;
}

/* This host has lost its listening address, so its connections are dead. It dials all members
 * immediately, including the members that normally dial it, because they cannot reach it. */
static void leave_address(struct transport *t)
{
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        if (t->peers[i].live)
            transport_end(t, t->peers[i].live, "this host's address has changed");
        t->peers[i].missed_ns = 1;
        t->peers[i].dial_at_ns = 0;
    }
}

/* On Linux, the libuv calls cannot fail once address_listen() has succeeded. */
int dialling_listen(struct transport *t, const char *text)
{
    struct sockaddr_storage address;
    int rc = address_parse(text, &address);
    if (rc < 0)
        return rc;
    struct listener *l = calloc(1, sizeof *l);
    if (!l)
        return -ENOMEM;
    int fd = address_listen(&address, BACKLOG);
    if (fd < 0) {
        free(l);
        return fd;
    }
    l->transport = t;
    rc = uv_tcp_init(t->loop, &l->tcp);
    ASSERT(rc == 0);
    l->tcp.data = l;
    rc = uv_tcp_open(&l->tcp, fd);
    ASSERT(rc == 0);
    rc = uv_listen((uv_stream_t *)&l->tcp, BACKLOG, on_incoming);
    ASSERT(rc == 0);
    t->handles++;
    bool has_moved = t->listener && !address_is_here(t->config.listen);
    dialling_unlisten(t);
    t->listener = l;
    t->listen_address = address;
    if (text != t->config.listen)
        snprintf(t->config.listen, sizeof t->config.listen, "%s", text);
    if (has_moved)
        leave_address(t);
    return 0;
}
