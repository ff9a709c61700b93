/* rpc/probing.c: tests whether large messages arrive from each connected member.
 *
 * A probe has its own connection. On a path that drops large packets, it would otherwise block the
 * small messages behind it, with which the cluster still works. */
#include <netinet/in.h>
#include <netinet/tcp.h>

#include "base/level.h"
#include "rpc/transport_internal.h"

#define RENEW_NS (10 * NS_PER_S)
#define VALID_NS (25 * NS_PER_S)
#define RETRY_NS (3 * NS_PER_S)
/* One probe serves both ends, so the end that accepted the connection lets the other go first. */
#define YIELD_NS NS_PER_S

enum { STEP_REQUEST = 1, STEP_REPLY, STEP_LAST };
enum { PROBE_FIELDS_SIZE = 64 };

/* The padding fills one TCP segment, the largest packet that this connection would ever send. */
static uint32_t padding_size(const struct connection *c)
{
    int fd, segment;
    socklen_t size = sizeof segment;
    if (uv_fileno((const uv_handle_t *)&c->tcp, &fd) < 0 ||
        getsockopt(fd, IPPROTO_TCP, TCP_MAXSEG, &segment, &size) < 0 || segment > PROBE_PADDING_MAX)
        return PROBE_PADDING_MAX;
    return (uint32_t)segment;
}

static void send_step(const struct transport *t, struct connection *c, uint32_t step)
{
    static const uint8_t padding[PROBE_PADDING_MAX];
    struct peer_message m = {.kind = PEER_PROBE,
                             .probe = {.origin = t->node_id,
                                       .target = c->probed,
                                       .step = step,
                                       .size = step == STEP_REQUEST ? 0 : padding_size(c),
                                       .padding = padding}};
    c->state = CONNECTION_PROBING;
    c->reader.size_max = PROBE_PADDING_MAX + PROBE_FIELDS_SIZE;
    transport_send_on(c, &m, LEVEL_FLOOR);
}

void probing_begin(const struct transport *t, struct connection *c)
{
    send_step(t, c, STEP_REQUEST);
}

void probing_on_large(struct peer *p)
{
    p->proof.has_large = true;
    p->proof.age_ns = 0;
}

static bool is_expected(const struct connection *c, const struct peer_probe *probe)
{
    if (c->state == CONNECTION_GREETING)
        return !c->dialled && probe->step == STEP_REQUEST;
    return probe->origin == c->probed && probe->step == (c->dialled ? STEP_REPLY : STEP_LAST);
}

void probing_on_message(struct transport *t, struct connection *c, const struct peer_message *m)
{
    if (m->kind == PEER_REFUSE && c->dialled) {
        dial_back_on_refuse(t, c);
        return;
    }
    bool is_valid =
        m->kind == PEER_PROBE && m->probe.target == t->node_id && is_expected(c, &m->probe);
    if (is_valid && !trust_is_node(t, c, m->probe.origin)) {
        if (c->dialled)
            transport_end(t, c, "its key is no longer valid");
        else
            greeting_refuse_probe(t, c);
        return;
    }
    uint32_t member = is_valid ? seats_by_id(t, m->probe.origin) : NOBODY;
    if (member == NOBODY || !t->peers[member].live) {
        if (is_valid && m->probe.step == STEP_REQUEST)
            dial_back_on_request(t, c, &m->probe);
        else
            transport_end(t, c, "sent an unexpected probe");
        return;
    }
    c->probed = m->probe.origin;
    if (m->probe.step != STEP_REQUEST)
        probing_on_large(&t->peers[member]);
    if (m->probe.step == STEP_LAST)
        transport_end(t, c, "the probe is complete");
    else
        send_step(t, c, m->probe.step + 1);
}

void probing_tend(struct transport *t, uint64_t now, uint64_t elapsed_ns)
{
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        struct peer *p = &t->peers[i];
        struct link_proof *proof = &p->proof;
        if (!p->live)
            continue;
        /* A saturated link can starve a probe. The receiver of that data still reports a stall. */
        if (!proof->has_large || !p->live->is_writing)
            proof->age_ns += elapsed_ns;
        if (proof->age_ns > VALID_NS)
            proof->has_large = false;
        uint64_t due_ns = (proof->has_large ? RENEW_NS : 0) + (p->live->dialled ? 0 : YIELD_NS);
        bool is_due = proof->age_ns >= due_ns || proof->report.port != PORT_OPEN;
        if (is_due && now >= proof->retry_ns && p->has_address) {
            proof->retry_ns = now + RETRY_NS;
            dialling_probe(t, i);
        }
    }
}
