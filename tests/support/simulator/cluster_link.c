/* Links with limited bandwidth. Each direction between two nodes is one connection with two lanes,
 * as in rpc/transport. Light messages, which carry no commands, overtake queued heavy messages,
 * except for the bytes that are already in the kernel's socket buffer. */
#include <string.h>

#include "tests/support/simulator/cluster_internal.h"

#define HEADER_BYTES    100            /* of a message, besides its commands */
#define SILENCE_NS      (2 * ALIVE_NS) /* after which nothing is in transit ... */
#define STALL_NS        (2 * NS_PER_S) /* ... and in addition on a congested link */
#define IN_KERNEL_BYTES (64 * KIB)     /* heavy bytes that cannot be overtaken */
#define SUPPLY_BYTES    (32 * KIB)     /* of a message that counts for `is_supplying` */

static uint64_t ns_of(const struct link *l, uint64_t bytes)
{
    return bytes * 8 * NS_PER_S / l->bits_per_s;
}

static uint64_t left_of(uint64_t until_ns, uint64_t now_ns)
{
    return until_ns > now_ns ? until_ns - now_ns : 0;
}

uint64_t link_waiting_bytes(const struct cluster *c, uint32_t from, uint32_t to)
{
    const struct link *l = &c->links[from][to];
    /* Computed in microseconds, so that 48 MiB at 1 bit per second do not overflow. */
    return l->bits_per_s ? left_of(l->idle_ns, c->now_ns) / 1000 * l->bits_per_s / 8000000 : 0;
}

static void carry(struct cluster *c, uint32_t from, struct link *l, uint64_t bytes)
{
    uint64_t last_ns = l->idle_ns + l->delay_ns;
    vector_push(&l->carried, ((struct carried){node_clock_ns(c, &c->nodes[from]),
                                               last_ns - ns_of(l, bytes), last_ns}));
    l->bytes += bytes;
    l->lap_bytes += bytes;
}

/* The oldest message with commands that has not arrived; NULL: none. */
static const struct carried *oldest_carried(const struct cluster *c, struct link *l)
{
    size_t arrived = 0;
    while (arrived < l->carried.count && l->carried.at[arrived].last_ns <= c->now_ns)
        arrived++;
    l->carried.count -= arrived;
    if (arrived)
        memmove(l->carried.at, l->carried.at + arrived, l->carried.count * sizeof *l->carried.at);
    return l->carried.count ? l->carried.at : NULL;
}

/* A light message waits for over 60 ms. */
static bool is_congested(const struct cluster *c, const struct link *l)
{
    const uint64_t limit_ns = 60 * NS_PER_MS;
    return l->bits_per_s && ns_of(l, IN_KERNEL_BYTES) > limit_ns &&
           left_of(l->idle_ns, c->now_ns) > limit_ns;
}

/* Updates the view of the receiver of @in, whose sender is working. @out is the other direction. */
static void listen_to(struct cluster *c, struct link *in, const struct link *out)
{
    /* Messages without commands have delayed its start here, but not on a real link. */
    const struct carried *oldest = oldest_carried(c, in);
    in->lap_idle_ns += in->is_arriving ? 0 : c->now_ns - in->ticked_ns;
    in->ticked_ns = c->now_ns;
    in->is_arriving = oldest && oldest->first_ns <= c->now_ns + ns_of(in, IN_KERNEL_BYTES);
    in->is_congested = is_congested(c, in) || is_congested(c, out);
    in->heard_until_ns = c->now_ns + SILENCE_NS + (in->is_congested ? STALL_NS : 0);
    /* The bytes are counted at the sender, a queue ahead. */
    if (in->lap_bytes > 2 * LINK_QUEUE_BYTES_MAX || in->lap_idle_ns >= NS_PER_S) {
        in->lap_bytes = in->lap_idle_ns = 0;
        in->previous_lap_ns = in->lap_ns;
        in->lap_ns = c->now_ns;
    }
}

/* A crash closes the connection. A pause or a cut is noticed only by the silence. */
const struct transit *link_transit(struct cluster *c, const struct sim_node *n)
{
    if (!c->has_slow_link)
        return NULL;
    c->transit = (struct transit){0};
    uint64_t clock_ns = node_clock_ns(c, n);
    for (uint32_t i = 0; i < c->count; i++) {
        const struct sim_node *other = &c->nodes[i];
        struct link *in = &c->links[i][n->index], *out = &c->links[n->index][i];
        uint32_t seat = configuration_seat(&n->seats, other->id);
        if (seat == MEMBERS_MAX || !other->up)
            continue;
        if (other->paused_until_ns <= c->now_ns && !c->cut[i][n->index])
            listen_to(c, in, out);
        if (c->now_ns > in->heard_until_ns)
            continue;
        const struct carried *sent = oldest_carried(c, out);
        uint64_t age_ns = c->now_ns - in->previous_lap_ns;
        if (sent)
            c->transit.sending_ns[seat] = sent->sent_ns;
        if (in->is_arriving)
            c->transit.arriving_ns[seat] = clock_ns > age_ns ? clock_ns - age_ns : 1;
        c->transit.congested |= (uint32_t)in->is_congested << seat;
        c->transit.is_supplying |= c->now_ns < out->supplied_ns;
    }
    return &c->transit;
}

bool link_take(struct cluster *c, uint32_t from, uint32_t to, uint64_t bytes, enum cargo cargo,
               uint64_t *leaves_ns)
{
    struct link *l = &c->links[from][to];
    *leaves_ns = c->now_ns;
    if (l->bits_per_s == 0)
        return true;
    if (link_waiting_bytes(c, from, to) + bytes > LINK_QUEUE_BYTES_MAX)
        return false;
    uint64_t ns = ns_of(l, bytes), waits_ns = left_of(l->idle_ns, c->now_ns);
    l->idle_ns = c->now_ns + waits_ns + ns;
    *leaves_ns = l->idle_ns;
    if (cargo == CARGO_OLDER_DATA && bytes >= SUPPLY_BYTES)
        l->supplied_ns = l->idle_ns + l->delay_ns;
    if (cargo != CARGO_LIGHT) {
        carry(c, from, l, bytes);
        return true;
    }
    uint64_t in_kernel_ns = ns_of(l, IN_KERNEL_BYTES);
    uint64_t first_ns = c->now_ns + (waits_ns < in_kernel_ns ? waits_ns : in_kernel_ns);
    l->light_idle_ns = (l->light_idle_ns > first_ns ? l->light_idle_ns : first_ns) + ns;
    *leaves_ns = l->light_idle_ns;
    return true;
}

bool link_take_packet(struct cluster *c, uint32_t from, uint32_t to, const struct packet *p,
                      uint64_t *leaves_ns)
{
    bool is_new = p->message.kind == MESSAGE_P2A || p->message.kind == MESSAGE_SUBMIT;
    enum cargo heavy = is_new ? CARGO_NEW_COMMANDS : CARGO_OLDER_DATA;
    return link_take(c, from, to, HEADER_BYTES + p->command_bytes,
                     p->has_commands ? heavy : CARGO_LIGHT, leaves_ns);
}

uint64_t link_delay_ns(const struct cluster *c, uint32_t from, uint32_t to)
{
    return c->links[from][to].delay_ns;
}

void link_break(struct cluster *c, uint32_t from, uint32_t to)
{
    struct link *l = &c->links[from][to];
    if (l->bits_per_s == 0)
        return;
    l->idle_ns = l->light_idle_ns = l->lap_ns = l->previous_lap_ns = c->now_ns;
    l->carried.count = l->supplied_ns = 0;
    for (size_t i = 0; i < c->heap.count; i++) {
        struct sim_event *e = &c->heap.at[i];
        if (e->kind == SIM_DELIVER && e->from == from && e->node == to && e->leaves_ns > c->now_ns)
            e->is_void = true;
    }
}

void link_break_all(struct cluster *c, uint32_t node)
{
    for (uint32_t i = 0; i < c->count; i++) {
        link_break(c, node, i);
        link_break(c, i, node);
    }
}

void cluster_set_link(struct cluster *c, uint32_t from, uint32_t to, uint64_t bits_per_s,
                      uint64_t delay_ns)
{
    struct link *l = &c->links[from][to];
    l->bits_per_s = from == to ? 0 : bits_per_s;
    l->delay_ns = from == to ? 0 : delay_ns;
    l->carried.count = l->bits_per_s ? l->carried.count : 0;
    c->has_slow_link |= l->bits_per_s != 0;
}

void cluster_set_links(struct cluster *c, uint64_t bits_per_s, uint64_t round_trip_ns)
{
    for (uint32_t from = 0; from < MEMBERS_MAX; from++) {
        for (uint32_t to = 0; to < MEMBERS_MAX; to++)
            cluster_set_link(c, from, to, bits_per_s, round_trip_ns / 2);
    }
    cluster_trace(c, "links of %u Mbit/s, round trip %u ms", (unsigned)(bits_per_s / 1000000),
                  (unsigned)(round_trip_ns / NS_PER_MS));
}
