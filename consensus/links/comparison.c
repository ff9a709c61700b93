#include "consensus/links/comparison.h"

#include <stddef.h>

#define PAUSE_NS_MIN  (2 * NS_PER_S)
#define PAUSE_NS_MAX  (32 * NS_PER_S)
#define PAUSE_NS_SLOW (128 * NS_PER_S) /* after all peers have proved slow */
#define RESULT_NS     (5 * NS_PER_S)   /* how long a result outlasts the delays */
#define BYTES_MIN     (512 * KIB) /* exceeds the burst that a rate limiter admits on an idle link */

enum { FACTOR = 4 }; /* a peer must be this many times faster than the leader */

void comparison_reset(struct comparison *c)
{
    *c = (struct comparison){0};
}

static bool is_compared(const struct comparison *c, uint32_t peer)
{
    return c->end_ns != 0 && (c->peers >> peer & 1);
}

/* The receivers share the leader's network interface, and would share a successor's as well. A
 * large command can outlast the comparison, so one is counted before it has arrived. */
static uint64_t bytes_needed(const struct comparison *c, uint64_t leader_bytes)
{
    uint64_t bytes = leader_bytes + (c->has_large_command ? MIB : 0);
    bytes *= c->receivers > 2 ? FACTOR * c->receivers / 2 : FACTOR;
    return bytes > BYTES_MIN ? bytes : BYTES_MIN;
}

/* The bytes that the peer would supply in a whole comparison. Its total is not a fair measure: the
 * fetches pause while it is ahead, and a burst from the leader can arrive at the very end. */
static uint64_t bytes_at_its_rate(const struct compared_peer *p, uint64_t now_ns)
{
    uint64_t fetches_ns = p->fetches_ns + (p->is_fetching ? now_ns - p->fetched_ns : 0);
    return p->bytes * (COMPARISON_NS / NS_PER_MS) / (fetches_ns / NS_PER_MS + 1);
}

static bool is_faster(const struct comparison *c, const struct compared_peer *p, uint64_t now_ns)
{
    if (p->trips == 0 || p->bytes < BYTES_MIN ||
        bytes_at_its_rate(p, now_ns) < bytes_needed(c, c->leader_bytes))
        return false;
    uint64_t trip_ns = (p->trips_ns + (p->pinged_ns ? now_ns - p->pinged_ns : 0)) / p->trips;
    return FACTOR * (trip_ns + c->syncs_ns / c->heartbeats) <= c->delays_ns / c->heartbeats;
}

static void start(struct comparison *c, const struct comparison_view *v)
{
    *c = (struct comparison){.end_ns = v->now_ns + COMPARISON_NS,
                             .pause_ns = c->pause_ns,
                             .delayed_ns = c->delayed_ns,
                             .faster = c->faster,
                             .peers = v->peers,
                             .receivers = v->receivers};
}

static void finish(struct comparison *c, const struct transit *transit, uint64_t now_ns)
{
    c->faster = 0;
    bool are_slow = true;
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        const struct compared_peer *p = &c->at[i];
        c->faster |= (uint32_t)(is_compared(c, i) && is_faster(c, p, now_ns)) << i;
        are_slow &= !is_compared(c, i) || (p->is_fetching && now_ns > p->fetched_ns + NS_PER_S &&
                                           transit_is_arriving(transit, i, p->fetched_ns));
    }
    if (c->pause_ns < PAUSE_NS_MAX)
        c->pause_ns = c->pause_ns ? 2 * c->pause_ns : PAUSE_NS_MIN;
    c->resume_ns = now_ns + (are_slow ? PAUSE_NS_SLOW : c->pause_ns);
    c->end_ns = 0;
}

static uint32_t ping(struct comparison *c, uint64_t now_ns)
{
    uint32_t to = 0;
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        if (!is_compared(c, i) || c->at[i].pinged_ns != 0)
            continue;
        c->at[i].pinged_ns = now_ns;
        to |= UINT32_C(1) << i;
    }
    return to;
}

uint32_t comparison_on_heartbeat(struct comparison *c, const struct comparison_view *v)
{
    /* A link that drops packets causes intermittent delays. If each pause in them erased the
     * result, a majority would rarely have results at the same time. */
    if (v->delay_ns != 0)
        c->delayed_ns = v->now_ns;
    if (v->peers == 0 || v->now_ns >= c->delayed_ns + RESULT_NS)
        c->faster = 0;
    /* A comparison outlasts a pause in the delays. Otherwise it would begin again after each. */
    if (v->delay_ns == 0 && (c->end_ns == 0 || v->peers == 0)) {
        c->end_ns = 0;
        if (v->now_ns >= c->resume_ns + PAUSE_NS_MAX)
            c->pause_ns = 0;
        return 0;
    }
    if (c->end_ns == 0 && v->now_ns < c->resume_ns)
        return 0;
    if (c->end_ns == 0)
        start(c, v);
    c->has_large_command |= transit_is_arriving(v->transit, v->leader, v->now_ns);
    c->heartbeats++;
    c->delays_ns += v->delay_ns;
    c->syncs_ns += v->sync_ns;
    if (v->now_ns >= c->end_ns)
        finish(c, v->transit, v->now_ns);
    return ping(c, v->now_ns);
}

void comparison_on_pong(struct comparison *c, uint32_t peer, uint64_t decided, uint64_t now_ns)
{
    struct compared_peer *p = &c->at[peer];
    if (!is_compared(c, peer) || p->pinged_ns == 0)
        return;
    p->trips++;
    p->trips_ns += now_ns - p->pinged_ns;
    p->pinged_ns = 0;
    p->last = decided;
}

/* After a third of the time, the rates so far show that the peer will not supply enough. */
static bool is_no_faster(const struct comparison *c, const struct compared_peer *p, uint64_t now_ns)
{
    const uint64_t whole_ms = COMPARISON_NS / NS_PER_MS;
    uint64_t elapsed_ms = (now_ns - (c->end_ns - COMPARISON_NS)) / NS_PER_MS;
    if (p->bytes < BYTES_MIN || elapsed_ms < whole_ms / 3)
        return false;
    return bytes_at_its_rate(p, now_ns) < bytes_needed(c, c->leader_bytes * whole_ms / elapsed_ms);
}

void comparison_on_page(struct comparison *c, uint32_t peer, uint64_t bytes, uint64_t slot_first,
                        uint64_t now_ns)
{
    struct compared_peer *p = &c->at[peer];
    if (!is_compared(c, peer))
        return;
    if (p->is_fetching) { /* other pages have no time, and would inflate the rate */
        p->fetches_ns += now_ns - p->fetched_ns;
        p->bytes += bytes;
    }
    p->is_fetching = false;
    if (is_no_faster(c, p, now_ns)) /* further fetches would only load a slow link */
        c->peers &= ~(UINT32_C(1) << peer);
    if (c->peers == 0)
        finish(c, NULL, now_ns);
    if (slot_first > p->first)
        p->first = slot_first;
    if (bytes == 0)
        p->last = 0; /* the next ping finds out whether the peer has new slots */
}

/* Pages start small, in case the link is slow. The peer stays half as much again ahead of the
 * required bytes, because the leader's bytes arrive in bursts. */
bool comparison_next_fetch(struct comparison *c, uint32_t peer, uint64_t now_ns, uint64_t *first,
                           uint64_t *last)
{
    struct compared_peer *p = &c->at[peer];
    uint64_t lowest = p->first ? p->first : 1;
    if (!is_compared(c, peer) || now_ns >= c->end_ns || p->is_fetching || p->last < lowest ||
        p->bytes >= bytes_needed(c, c->leader_bytes) / 2 * 3)
        return false;
    p->is_fetching = true;
    p->fetched_ns = now_ns;
    p->page = p->page == 0 ? 1 : 2 * p->page;
    if (p->page > ENTRIES_MAX)
        p->page = ENTRIES_MAX;
    *last = p->last;
    *first = p->last - lowest >= p->page ? p->last - p->page + 1 : lowest;
    return true;
}
