#include "node/writebehind/buffer_inquiry.h"

#include <sys/param.h>

#include "base/clock.h"
#include "fs/writebehind/recall.h"
#include "node/host/roster.h"
#include "node/writebehind/writebehind.h"
#include "rpc/msgpack_check.h"

/* A host counts as failed after any of these times, although its messages arrive. */
#define REPLY_NS (2 * NS_PER_S)   /* without a reply on a free link */
#define STALL_NS (30 * NS_PER_S)  /* without an applied slot, as with a frozen disk */
#define WAIT_NS  (300 * NS_PER_S) /* in total; a full send queue takes 200 s at 2 Mbit/s */

static bool is_delayed(const struct host *h, uint32_t seat, uint64_t now_ns)
{
    return transit_is_delayed(transport_direct_arrivals(h->transport, now_ns), seat);
}

static bool responds(const struct host *h, uint32_t seat, const struct transport_peer_view *peer,
                     uint64_t now_ns)
{
    if (!peer->connected || h->peers[seat].status.disk_short)
        return false;
    uint64_t silence_ns = RECALL_SILENCE_NS + transport_stall_ns(h->transport, seat);
    return now_ns < peer->last_received_ns + silence_ns || is_delayed(h, seat, now_ns) ||
           transport_is_heard_by_others(h->transport, seat, now_ns);
}

/* A full queue can drop all packets of one connection, which then shows no sign of congestion.
 * That excuses only one request, because a wrong MTU lets each report silence its connection. */
static bool link_explains_delay(const struct buffer_inquiry *q, uint32_t seat, uint64_t now_ns)
{
    const struct host *h = q->host;
    struct transport_peer_view peer;
    transport_view(h->transport, seat, &peer);
    bool is_silent = peer.connected && now_ns >= peer.last_received_ns + RECALL_SILENCE_NS;
    return (is_silent && !q->members[seat].is_repeated) || is_delayed(h, seat, now_ns) ||
           transport_stall_ns(h->transport, seat) > 0;
}

static bool is_stalled(struct inquired_member *m, uint64_t applied, uint64_t since_ns,
                       uint64_t now_ns)
{
    if (applied != m->applied) {
        m->applied = applied;
        m->applied_ns = now_ns;
    }
    return now_ns >= MAX(since_ns, m->applied_ns) + STALL_NS;
}

static void ask(struct buffer_inquiry *q, uint32_t seat, uint64_t now_ns)
{
    const struct peer_message get = {.kind = PEER_REPORT_GET, .report_get = {.number = now_ns}};
    struct inquired_member *m = &q->members[seat];
    m->is_repeated = m->asked_ns != 0 && now_ns < m->delayed_ns + REPLY_NS + PEER_IDLE_NS;
    m->asked_ns = m->delayed_ns = now_ns;
    transport_send(q->host->transport, UINT32_C(1) << seat, &get);
}

static bool has_own_buffers(const struct host *h, uint64_t since_ns)
{
    struct writebehind_view own;
    writebehind_view(h->writebehind, &own);
    return own.oldest_buffer_ns != 0 && own.oldest_buffer_ns < since_ns;
}

static bool has_applied(const struct host_term *t, struct barrier_position change)
{
    return t->number == change.generation && t->ahead >= change.number;
}

bool buffer_inquiry_must_wait(struct buffer_inquiry *q, const struct host_term *t,
                              uint64_t since_ns)
{
    const struct host *h = q->host;
    uint64_t node = t->node;
    uint32_t seat = roster_seat_of(h, node);
    uint64_t now_ns = clock_now_ns();
    if (seat == MEMBERS_MAX || now_ns >= since_ns + WAIT_NS)
        return false;
    if (node == h->config.node_id)
        return has_own_buffers(h, since_ns);

    struct inquired_member *m = &q->members[seat];
    struct transport_peer_view peer;
    transport_view(h->transport, seat, &peer);
    if (m->node != node)
        *m = (struct inquired_member){.node = node};
    if (has_applied(t, m->last_returned))
        m->confirmed_ns = MAX(m->confirmed_ns, m->reported_ns);
    if (m->confirmed_ns >= since_ns || !responds(h, seat, &peer, now_ns) ||
        is_stalled(m, h->peers[seat].status.applied, since_ns, now_ns))
        return false;

    bool is_asked = m->asked_ns > peer.connected_ns;
    bool is_unanswered = is_asked && now_ns >= m->delayed_ns + REPLY_NS;
    if (is_unanswered && m->asked_ns >= since_ns)
        return false;
    if (is_unanswered || (!is_asked && now_ns >= m->next_ns))
        ask(q, seat, now_ns);
    return true;
}

struct unconfirmed {
    uint64_t age_ms;
    struct barrier_position last;
};

static struct unconfirmed read_unconfirmed(const void *bytes, uint32_t size)
{
    struct unconfirmed u = {};
    msgpack_unpacked report;
    msgpack_unpacked_init(&report);
    if (msgpack_check(bytes, size, size) == 0 &&
        msgpack_unpack_next(&report, bytes, size, NULL) == MSGPACK_UNPACK_SUCCESS) {
        const msgpack_object *ahead = admin_get(admin_get(&report.data, "status"), "ahead");
        u.age_ms = admin_get_u64(ahead, "buffered_oldest_ms", 0);
        u.last.generation = admin_get_u64(ahead, "early_last_term", 0);
        u.last.number = admin_get_u64(ahead, "early_last_number", 0);
    }
    msgpack_unpacked_destroy(&report);
    return u;
}

void buffer_inquiry_on_report(void *inquiry, uint32_t seat, const struct peer_message *m)
{
    struct inquired_member *member = &((struct buffer_inquiry *)inquiry)->members[seat];
    uint64_t asked_ns = member->asked_ns, now_ns = clock_now_ns();
    if (asked_ns == 0 || m->report.number != asked_ns)
        return;
    const uint64_t longest_ms_ns = NS_PER_MS / 100 * (100 + CLOCK_RATE_ERROR_PERCENT);
    const struct unconfirmed u = read_unconfirmed(m->report.bytes, m->report.size);
    uint64_t age_ns = MIN(u.age_ms, asked_ns / longest_ms_ns) * longest_ms_ns;
    /* The report was made after the request, so the oldest buffer is no older than this. */
    member->confirmed_ns = MAX(member->confirmed_ns, asked_ns - age_ns);
    member->last_returned = u.last;
    member->reported_ns = asked_ns;
    /* The reports compete with the buffers for the link. */
    member->next_ns = now_ns + MIN(age_ns / 2, NS_PER_S);
    member->asked_ns = 0;
}

void buffer_inquiry_tick(void *inquiry)
{
    struct buffer_inquiry *q = inquiry;
    uint64_t now_ns = clock_now_ns();
    for (uint32_t seat = 0; seat < MEMBERS_MAX; seat++) {
        struct inquired_member *m = &q->members[seat];
        if (m->asked_ns != 0 && now_ns < m->delayed_ns + REPLY_NS &&
            link_explains_delay(q, seat, now_ns))
            m->delayed_ns = now_ns;
    }
}
