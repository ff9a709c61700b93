#include "rpc/transport.h"

#include <errno.h>
#include <openssl/crypto.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/log.h"
#include "rpc/tcp/round_trip.h"
#include "rpc/transport_internal.h"
#include "rpc/urgent.h"

#define GREETING_NS (2 * NS_PER_S) /* to connect and say hello */
#define REFUSAL_NS  (1 * NS_PER_S) /* to read why, and hang up */
#define PROBE_NS    (6 * NS_PER_S) /* to complete a probe */
#define STALL_NS    (1 * NS_PER_S) /* a tick this late: the silence may have been our own */

enum {
    TICK_MS = 20,
    SCRATCH_SIZE = 256 * 1024,
};

const char transport_retired[] = "the node has been permanently removed from the cluster";
const char transport_copied[] = "the node runs on a copy of that host's state directory";
const char transport_outdated[] =
    "the paxfs version on the refused host is too old for this cluster: upgrade it there";

/* ---- who is connected ---- */

const char *transport_name_of(const struct transport *t, uint32_t index)
{
    return t->config.members[index].name;
}

/* One line per change of reason: a peer that is down for a night is not a line a second. */
void transport_set_error(struct transport *t, uint32_t index, const char *reason)
{
    struct peer *p = &t->peers[index];
    bool is_new = p->announced || strcmp(p->last_error, reason) != 0;
    p->announced = false;
    p->failure = PEER_FAILED_OTHERWISE;
    snprintf(p->last_error, sizeof p->last_error, "%s", reason);
    if (is_new)
        log_event(LOG_WARN, "event=peer_down peer=%s reason=\"%s\"", transport_name_of(t, index),
                  reason);
}

static void announce(struct transport *t, struct connection *c)
{
    struct peer *p = &t->peers[c->index];
    if (p->announced)
        return;
    p->announced = true;
    p->last_error[0] = '\0';
    p->failure = PEER_FAILED_OTHERWISE;
    log_event(LOG_INFO, "event=peer_connected peer=%s remote=%s dialled=%d",
              transport_name_of(t, c->index), c->remote, c->dialled);
}

static void list_remove(struct transport *t, struct connection *c)
{
    if (c->prev)
        c->prev->next = c->next;
    else
        t->connections = c->next;
    if (c->next)
        c->next->prev = c->prev;
}

/* Forget @c as stranger, dialled or live; true if it was live. */
static bool detach(struct transport *t, struct connection *c)
{
    if (!c->dialled && !c->established && c->state != CONNECTION_CLOSED)
        strangers_leave(t, c);
    if (c->index == NOBODY)
        return false;
    struct peer *p = &t->peers[c->index];
    if (p->dialing == c)
        p->dialing = NULL;
    if (p->live != c)
        return false;
    p->live = NULL;
    p->sent_frames += c->sent_frames;
    p->received_frames += c->received_frames;
    p->dropped_frames += c->queued_frames;
    p->last_received_ns = c->last_received_ns;
    p->alive.count = 0;
    submitted_clear(&p->submitted);
    return true;
}

/* Notes the end of @c, which was the member's live connection, or was being dialled. */
static void note_end(struct transport *t, struct connection *c, bool was_live, bool was_refused,
                     const char *reason)
{
    uint64_t now = clock_now_ns();
    struct peer *p = &t->peers[c->index];
    if (was_live && now - c->since_ns >= BACKOFF_NS_MAX) {
        p->backoff_ns = BACKOFF_NS_MIN;
        p->expected_until_ns = now + EXPECTED_NS;
    }
    if (!was_refused) /* else the reason is already told */
        transport_set_error(t, c->index, dial_back_on_end(t, c, reason));
    if (c->channel && channel_was_refused(c->channel)) {
        p->keys_refused++;
        p->failure = PEER_REJECTED_KEY;
    }
    dialling_put_off(t, p, now);
    if (was_live)
        t->config.callbacks.on_state(t->config.callbacks.context, c->index, false, reason);
}

void transport_end(struct transport *t, struct connection *c, const char *reason)
{
    if (c->state == CONNECTION_CLOSED)
        return;
    bool was_refused = c->state == CONNECTION_REFUSED;
    bool was_dialing = c->index != NOBODY && t->peers[c->index].dialing == c;
    joining_forget(t, c);
    bool was_live = detach(t, c);
    connection_close(c);
    if (was_live || was_dialing)
        note_end(t, c, was_live, was_refused, reason);
}

void transport_part(struct connection *c)
{
    /* Closing at once, with unread bytes, would reset the connection and lose what was said. */
    connection_shutdown(c);
    c->state = CONNECTION_REFUSED;
    c->since_ns = clock_now_ns();
}

/* ---- frames out ---- */

struct outgoing *transport_encode(const struct peer_message *m, uint32_t level)
{
    struct outgoing *o = outgoing_new();
    if (!o)
        return NULL;
    o->is_urgent = urgent_is(m);
    if (codec_encode(m, level, &o->buffer) == 0 && frame_end(&o->buffer) == 0)
        return o;
    log_event(LOG_ERROR, "event=frame_not_sent kind=%d size=%zu", (int)m->kind, o->buffer.size);
    outgoing_unref(o);
    return NULL;
}

void transport_send_on(struct connection *c, const struct peer_message *m, uint32_t level)
{
    struct outgoing *o = transport_encode(m, level);
    if (!o)
        return;
    connection_send(c, o);
    connection_flush(c);
    outgoing_unref(o);
}

/* ---- frames in ---- */

void transport_end_bad(struct transport *t, struct connection *c, const char *what)
{
    if (!c->dialled && !c->established)
        strangers_note(t, c, "", what);
    transport_end(t, c, what);
}

static void on_frame_greeting(struct transport *t, struct connection *c,
                              const struct peer_message *m)
{
    if (c->channel && channel_trust(c->channel) == CHANNEL_INVITED && m->kind != PEER_JOIN) {
        transport_end_bad(t, c,
                          "authenticated with an invitation, but sent a message other than join");
        return;
    }
    bool is_outsider =
        t->security && (!c->channel || channel_trust(c->channel) == CHANNEL_OUTSIDER);
    if (!c->dialled && (!t->security || (c->channel && channel_trust(c->channel) == CHANNEL_MEMBER)))
        dial_back_on_first_message(t, m);
    if (is_outsider)
        greeting_on_outsider(t, c, m);
    else if (m->kind == PEER_HELLO)
        greeting_on_hello(t, c, &m->hello);
    else if (m->kind == PEER_REFUSE)
        greeting_on_refuse(t, c, &m->refuse);
    else if (m->kind == PEER_PROBE)
        probing_on_message(t, c, m);
    else if (m->kind != PEER_JOIN)
        transport_end_bad(t, c, "did not send hello first");
    else if (c->dialled)
        transport_end_bad(t, c, "sent a join request on a connection that this host opened");
    else
        joining_on_join(t, c, &m->join);
}

static void on_frame_up(struct transport *t, struct connection *c, struct peer_message *m)
{
    struct peer *p = &t->peers[c->index];
    if (m->kind == PEER_PAXOS)
        submitted_add(&p->submitted, &m->paxos, p->node_id);
    switch (m->kind) {
    case PEER_HELLO:
        transport_end_bad(t, c, "sent hello twice");
        break;
    case PEER_REFUSE:
        greeting_on_refuse(t, c, &m->refuse);
        break;
    case PEER_PAXOS:
    case PEER_STATUS:
    case PEER_SNAPSHOT_GET:
    case PEER_STUBS_GET:
    case PEER_SNAPSHOT_DATA:
    case PEER_DIFF_GET:
    case PEER_KEYS:
    case PEER_HOST_KEYS:
    case PEER_FILES:
    case PEER_RECORD_GET:
    case PEER_RECORD:
    case PEER_CHUNK_GET:
    case PEER_CHUNK:
    case PEER_EXAMINE:
    case PEER_EXAMINED:
    case PEER_TRACE_GET:
    case PEER_TRACE:
    case PEER_REPORT_GET:
    case PEER_REPORT:
    case PEER_HOST:
    case PEER_HANDOVER:
    case PEER_LEVEL:
    case PEER_MEMBERS:
    case PEER_PROGRESS:
        announce(t, c);
        t->config.callbacks.on_message(t->config.callbacks.context, c->index, m);
        break;
    case PEER_ALIVE:
        announce(t, c);
        p->alive = m->alive;
        break;
    case PEER_PROOFS:
        p->proof.report = m->proofs;
        break;
    case PEER_PROBE:
        transport_end_bad(t, c, "sent a probe on its main connection");
        break;
    case PEER_RELAY:
        announce(t, c);
        relaying_on_relay(t, c, m);
        break;
    case PEER_JOIN:
    case PEER_JOINED:
        transport_end_bad(t, c, "sent a join message, but is already a member");
        break;
    }
}

static void on_frame(struct connection *c, struct frame *f)
{
    struct transport *t = c->owner->context;
    if (c->state != CONNECTION_GREETING && c->state != CONNECTION_UP &&
        c->state != CONNECTION_PROBING)
        return;
    if (c->state == CONNECTION_UP && f->size >= PROBE_PADDING_MAX)
        probing_on_large(&t->peers[c->index]);
    int rc = codec_decode(t->decoder, f, &t->received);
    if (rc == -ENOENT && c->state == CONNECTION_UP) /* see rpc/submitted.h */
        return;
    if (rc < 0)
        transport_end_bad(
            t, c, rc == -ENOMEM ? "out of memory for a message" : "sent a malformed message");
    else if (c->state == CONNECTION_UP)
        on_frame_up(t, c, &t->received);
    else if (c->state == CONNECTION_PROBING)
        probing_on_message(t, c, &t->received);
    else
        on_frame_greeting(t, c, &t->received);
    decoder_clear(t->decoder); /* or the frame would stay until the next one */
}

static void on_end(struct connection *c, const char *reason)
{
    struct transport *t = c->owner->context;
    if (c->index == NOBODY && c->state == CONNECTION_GREETING && c->channel &&
        channel_error(c->channel))
        strangers_note(t, c, "", reason);
    transport_end(t, c, reason);
}

/* ---- the end ---- */

static void release(struct transport *t)
{
    decoder_free(t->decoder);
    submitted_clear(&t->submitted);
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        submitted_clear(&t->peers[i].submitted);
    free(t->scratch);
    free(t->owner.opened);
    free(t->owner.unsealed);
    security_free(t->security);
    OPENSSL_cleanse(&t->config.keys, sizeof t->config.keys);
    OPENSSL_cleanse(&t->config.outsider_keys, sizeof t->config.outsider_keys);
    free(t);
}

void transport_let_go(struct transport *t)
{
    if (--t->handles > 0)
        return;
    void (*closed)(void *) = t->closed;
    void *context = t->closed_context;
    release(t);
    if (closed)
        closed(context);
}

static void on_connection_closed(struct connection *c)
{
    struct transport *t = c->owner->context;
    list_remove(t, c);
    free(c);
    transport_let_go(t);
}

/* ---- time ---- */

static void end_greeting(struct transport *t, struct connection *c)
{
    const char *reason =
        c->state == CONNECTION_DIALLING ? "connection timed out" : "did not send hello in time";
    if (!c->dialled)
        strangers_note(t, c, "", reason);
    transport_end(t, c, reason);
}

/* Only bulk data explains congestion, so that jitter alone does not delay a failover. */
#define LOADED_NS (5 * NS_PER_S)

static void check_connection(struct transport *t, struct connection *c, uint64_t now, bool stalled)
{
    switch (c->state) {
    case CONNECTION_DIALLING:
    case CONNECTION_GREETING:
        if (now - c->since_ns > GREETING_NS)
            end_greeting(t, c);
        break;
    case CONNECTION_UP:
        if (connection_is_loaded(c))
            t->loaded_until_ns = now + LOADED_NS;
        connection_listen(c, now < t->loaded_until_ns, now);
        if (now - c->last_received_ns > PEER_IDLE_NS && !stalled)
            transport_end(t, c, "timed out: no data received");
        else if (now - c->since_ns > BACKOFF_NS_MAX)
            announce(t, c);
        break;
    case CONNECTION_JOINING:
        if (now - c->since_ns > JOIN_NS)
            transport_end(t, c, "its join request timed out");
        break;
    case CONNECTION_PROBING:
        if (now - c->since_ns > PROBE_NS)
            transport_end(t, c, "the probe timed out");
        break;
    case CONNECTION_REFUSED:
        if (now - c->since_ns > REFUSAL_NS)
            transport_end(t, c, "refused");
        break;
    case CONNECTION_CLOSED:
        break;
    }
}

static void on_tick(uv_timer_t *timer)
{
    struct transport *t = timer->data;
    uint64_t now = clock_now_ns();
    uint64_t pause = t->ticked_ns ? now - t->ticked_ns : 0;
    bool stalled = pause > STALL_NS;
    t->ticked_ns = now;
    for (struct connection *c = t->connections; c && !t->closing; c = c->next)
        check_connection(t, c, now, stalled);
    submitted_sweep(&t->submitted);
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        submitted_sweep(&t->peers[i].submitted);
    dialling_tend(t, now);
    if (!t->closing && pause < ALIVE_NS) /* else what came in the pause is yet to be read */
        relaying_tend(t, now);
    if (!t->closing && !stalled && t->config.runs_proofs) {
        probing_tend(t, now, pause);
        port_test_tend(t, pause);
        sharing_tend(t, pause);
    }
}

/* Before the loop waits: what the turn queued leaves in as few system calls as it can. */
static void on_prepare(uv_prepare_t *prepare)
{
    struct transport *t = prepare->data;
    if (transport_flush(t))
        return;
    for (struct connection *c = t->connections; c && !t->closing; c = c->next) {
        if (c->state == CONNECTION_CLOSED)
            continue;
        if (c->error)
            transport_end(t, c, uv_strerror(c->error));
    }
    transport_flush(t); /* the callbacks may have queued messages */
}

/* ---- the public part ---- */

bool transport_flush(struct transport *t)
{
    bool is_sound = true;
    if (!t->closing)
        connection_flush_due(t->connections);
    for (struct connection *c = t->connections; c && !t->closing; c = c->next)
        is_sound &= !c->error || c->state == CONNECTION_CLOSED;
    return is_sound;
}

void transport_send(struct transport *t, uint32_t to, const struct peer_message *m)
{
    transport_send_some_later(t, to, 0, m, clock_now_ns());
}

void transport_send_delayed(struct transport *t)
{
    for (struct connection *c = t->connections; c; c = c->next)
        c->is_flush_due |= c->unflushed_bytes > 0;
}

enum { SUPPLY_SIZE_MIN = 32 * 1024 };

static bool has_new_commands(const struct peer_message *m)
{
    return m->kind == PEER_PAXOS &&
           (m->paxos.kind == MESSAGE_P2A || m->paxos.kind == MESSAGE_SUBMIT);
}

/* Encodes @m once, for all members in @to. */
static void send_to(struct transport *t, uint32_t to, uint32_t later, const struct peer_message *m,
                    uint64_t sent_ns)
{
    struct outgoing *o = NULL;
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        struct peer *p = &t->peers[i];
        bool is_relayed = p->relay >= 0 && peer_kind_is_relayed(m->kind);
        if (!(to & UINT32_C(1) << i) || (!p->live && !is_relayed))
            continue;
        if (!o)
            o = transport_encode(m, transport_level(t));
        if (!o)
            return;
        o->sent_ns = sent_ns;
        if (o->buffer.size >= SUPPLY_SIZE_MIN && !has_new_commands(m))
            t->supplied_ns = sent_ns;
        o->may_wait = later & UINT32_C(1) << i;
        if (p->live && !connection_send(p->live, o))
            p->dropped_frames++;
        if (is_relayed)
            relaying_send(t, i, o);
    }
    if (o)
        outgoing_unref(o);
}

/* True: member @index was sent a copy of @m that names its own commands. */
static bool send_abridged(struct transport *t, uint32_t index, uint32_t later,
                          const struct message *m, uint64_t sent_ns)
{
    struct abridged_p2a abridged;
    if (!submitted_abridge(&t->peers[index].submitted, m, &abridged))
        return false;
    const struct peer_message copy = {.kind = PEER_PAXOS, .paxos = abridged.message};
    send_to(t, UINT32_C(1) << index, later, &copy, sent_ns);
    return true;
}

void transport_send_some_later(struct transport *t, uint32_t to, uint32_t later,
                               const struct peer_message *m, uint64_t sent_ns)
{
    if (m->kind == PEER_PAXOS) {
        submitted_add(&t->submitted, &m->paxos, t->node_id);
        for (uint32_t i = 0; i < MEMBERS_MAX; i++)
            if ((to & UINT32_C(1) << i) && send_abridged(t, i, later, &m->paxos, sent_ns))
                to &= ~(UINT32_C(1) << i);
    }
    send_to(t, to, later, m, sent_ns);
}

void transport_set_level(struct transport *t, uint32_t level)
{
    t->cluster_level = level;
}

void transport_set_cluster(struct transport *t, uint64_t cluster_id)
{
    t->config.cluster_id = cluster_id;
}

bool transport_is_at(const struct transport *t, uint32_t index, const char *address)
{
    ASSERT(index < MEMBERS_MAX);
    const struct connection *c = t->peers[index].live;
    struct sockaddr_storage remote, wanted;
    int size = sizeof remote;
    return c && uv_tcp_getpeername(&c->tcp, (struct sockaddr *)&remote, &size) == 0 &&
           address_parse(address, &wanted) == 0 && address_is_same_ip(&remote, &wanted);
}

void transport_view(const struct transport *t, uint32_t index, struct transport_peer_view *view)
{
    ASSERT(index < MEMBERS_MAX);
    const struct peer *p = &t->peers[index];
    const struct connection *c = p->live;
    int fd;
    bool has_fd = c && uv_fileno((const uv_handle_t *)&c->tcp, &fd) == 0;
    *view = (struct transport_peer_view){
        .connected = c != NULL,
        .queued_bytes = c ? c->queued_bytes : 0,
        .sent_frames = p->sent_frames + (c ? c->sent_frames : 0),
        .received_frames = p->received_frames + (c ? c->received_frames : 0),
        .dropped_frames = p->dropped_frames,
        .round_trip_us = has_fd ? round_trip_us(fd) : 0,
        .last_received_ns = c ? c->last_received_ns : p->last_received_ns,
        .connected_ns = p->live ? p->live->since_ns : 0,
        .missed_ns = p->missed_ns,
        .relayed_by = p->relay >= 0 ? transport_name_of(t, (uint32_t)p->relay) : NULL,
    };
    if (!c)
        memcpy(view->last_error, p->last_error, sizeof view->last_error);
    view->failure = p->failure;
    memcpy(view->outdated_program, p->outdated_program, sizeof view->outdated_program);
}

static int allocate(struct transport *t)
{
    t->decoder = decoder_new();
    if (t->decoder)
        decoder_set_submitted(t->decoder, &t->submitted);
    t->scratch = malloc(SCRATCH_SIZE);
    if (credentials_are_encrypted(&t->config.keys)) {
        t->security =
            security_new(t->config.callbacks.find_invitation, t->config.callbacks.context);
        if (!t->security)
            return -ENOMEM;
        security_set_keys(t->security, &t->config.keys);
        security_set_outsider_keys(t->security, &t->config.outsider_keys);
    }
    t->owner = (struct connection_owner){
        .context = t,
        .scratch = t->scratch,
        .scratch_size = SCRATCH_SIZE,
        .opened = malloc(RECORD_SIZE),
        .unsealed = malloc(RECORD_SIZE),
        .on_frame = on_frame,
        .on_end = on_end,
        .on_closed = on_connection_closed,
    };
    return t->decoder && t->scratch && t->owner.opened && t->owner.unsealed ? 0 : -ENOMEM;
}

int transport_listen(struct transport *t, const char *address)
{
    ASSERT(!t->closing);
    return t->listener && strcmp(address, t->config.listen) == 0 ? 0 : dialling_listen(t, address);
}

static void start(struct transport *t)
{
    int rc = uv_timer_init(t->loop, &t->timer);
    ASSERT(rc == 0);
    rc = uv_prepare_init(t->loop, &t->prepare);
    ASSERT(rc == 0);
    t->timer.data = t->prepare.data = t;
    t->handles += 2;
    rc = uv_timer_start(&t->timer, on_tick, 0, TICK_MS);
    ASSERT(rc == 0);
    rc = uv_prepare_start(&t->prepare, on_prepare);
    ASSERT(rc == 0);
}

int transport_open(uv_loop_t *loop, const struct transport_config *config, struct transport **out)
{
    struct transport *t = calloc(1, sizeof *t);
    if (!t)
        return -ENOMEM;
    t->loop = loop;
    t->config = *config;
    t->opened_ns = clock_now_ns();
    t->prng.state = t->opened_ns ^ (uint64_t)config->self << 56;
    int rc = seats_init(t);
    if (rc == 0 && !t->config.listen[0])
        memcpy(t->config.listen, t->config.members[t->self].address, sizeof t->config.listen);
    if (rc == 0)
        rc = allocate(t);
    if (rc == 0 && !config->is_silent)
        rc = dialling_listen(t, t->config.listen);
    if (rc < 0) {
        release(t);
        return rc;
    }
    start(t);
    *out = t;
    return 0;
}

static void on_handle_closed(uv_handle_t *handle)
{
    struct transport *t = handle->data;
    transport_let_go(t);
}

void transport_close(struct transport *t, void (*closed)(void *context), void *context)
{
    ASSERT(!t->closing);
    t->closing = true;
    t->closed = closed;
    t->closed_context = context;
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        t->peers[i].live = t->peers[i].dialing = NULL;
    joining_deinit(t);
    for (struct connection *c = t->connections; c; c = c->next) {
        connection_flush(c);
        connection_close(c);
    }
    dialling_unlisten(t);
    uv_close((uv_handle_t *)&t->timer, on_handle_closed);
    uv_close((uv_handle_t *)&t->prepare, on_handle_closed);
}
