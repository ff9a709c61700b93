/* Snapshot transfers. The receiver gets the donor's state from the start of the transfer, however
 * long it takes. If the donor crashes or is cut off, a new transfer begins. The donor retains its
 * log from the snapshot's slot until the receiver has caught up; otherwise fast writers would leave
 * the receiver behind after every snapshot. */
#include <inttypes.h>
#include <string.h>

#include "tests/support/simulator/cluster_internal.h"

#define PROGRESS_NS    (500 * NS_PER_MS) /* interval of the members' progress reports */
#define SILENT_NS      (300 * NS_PER_S)  /* a receiver that is silent this long is dropped */
#define RETRY_DELAY_NS NS_PER_S          /* retry delay for a failed transfer or piece */

enum { CAUGHT_UP_LAG = 64 };

/* ---- the transfer ---- */

static bool is_usable(const struct sim_node *n, const struct machine *m)
{
    bool knows = membership_seat(&m->membership, n->id) < MEMBERS_MAX ||
                 membership_has_retired(&m->membership, n->id);
    return knows && m->applied > n->decided_seen;
}

static bool is_reachable(const struct cluster *c, const struct sim_node *a,
                         const struct sim_node *b)
{
    return a->up && b->up && !c->cut[a->index][b->index] && !c->cut[b->index][a->index];
}

/* A full member whose store @n can use: preferably @asked. A state from before @n became a member
 * is unusable. */
static struct sim_node *find_donor(struct cluster *c, const struct sim_node *n, uint32_t asked)
{
    for (uint32_t i = 0; i < c->count; i++) {
        struct sim_node *donor = &c->nodes[(asked + i) % c->count];
        if (donor != n && is_reachable(c, donor, n) && donor->paused_until_ns <= c->now_ns &&
            !donor->is_light && is_usable(n, &donor->machine))
            return donor;
    }
    return NULL;
}

/* Requests the next piece. If the link's queue is full, the request is repeated later. */
static void request_piece(struct cluster *c, struct sim_node *n)
{
    struct transfer *t = &n->transfer;
    uint64_t bytes = t->bytes_left < PIECE_BYTES ? t->bytes_left : PIECE_BYTES;
    uint64_t leaves_ns, latency_ns = link_delay_ns(c, n->index, t->donor) + /* for the request */
                                     link_delay_ns(c, t->donor, n->index);  /* for the piece */
    t->asked++;
    if (link_take(c, t->donor, n->index, bytes, CARGO_OLDER_DATA, &leaves_ns))
        t->bytes_left -= bytes;
    else
        leaves_ns += RETRY_DELAY_NS;
    cluster_schedule(c, leaves_ns - c->now_ns + latency_ns, SIM_PIECE, n);
}

static void request_whole(struct cluster *c, struct sim_node *n)
{
    uint64_t ns = c->options.snapshot_ns;
    n->transfer.bytes_left = 0;
    n->transfer.asked = 1;
    if (ns == 0)
        ns = cluster_between(c, NS_PER_MS, 800 * NS_PER_MS);
    cluster_schedule(c, ns, SIM_PIECE, n);
}

void snapshot_fetch(struct cluster *c, struct sim_node *n, uint32_t asked)
{
    struct transfer *t = &n->transfer;
    struct sim_node *donor = t->is_on ? NULL : find_donor(c, n, asked);
    if (!donor)
        return;
    t->is_on = true;
    t->is_whole = false;
    t->again_ns = 0;
    t->donor = donor->index;
    t->asked = 0;
    machine_save(&donor->machine, &t->image);
    t->bytes_left = t->image.size + c->options.snapshot_bytes + 1;
    uint64_t slot = t->image.state.applied;
    donor->receivers[n->index] =
        (struct receiver){.is_on = true, .after = slot, .heard_ns = c->now_ns};
    cluster_trace(c, "node %u gets a snapshot of node %u, slot %" PRIu64, n->index, donor->index,
                  slot);
    if (c->options.snapshot_ns || c->links[donor->index][n->index].bits_per_s == 0)
        request_whole(c, n);
    while (t->bytes_left && t->asked < PIECES_ASKED)
        request_piece(c, n);
}

void snapshot_on_piece(struct cluster *c, struct sim_node *n)
{
    struct transfer *t = &n->transfer;
    const struct sim_node *donor = &c->nodes[t->donor];
    if (donor->paused_until_ns > c->now_ns) {
        cluster_schedule(c, donor->paused_until_ns - c->now_ns, SIM_PIECE, n);
        return;
    }
    t->asked--;
    if (t->bytes_left)
        request_piece(c, n);
    t->is_whole = t->asked == 0;
    if (t->is_whole)
        cluster_schedule(c, n->slow_sync_ns, SIM_INSTALL, n);
}

static void end_transfer(struct cluster *c, struct sim_node *n)
{
    if (!n->transfer.is_on)
        return;
    n->transfer.is_on = false;
    machine_image_deinit(&n->transfer.image);
    cluster_cancel(c, SIM_PIECE, n);
    cluster_cancel(c, SIM_INSTALL, n);
}

void snapshot_on_installed(struct cluster *c, struct sim_node *n)
{
    struct transfer *t = &n->transfer;
    struct machine_image image = t->image;
    t->image = (struct machine_image){0};
    t->is_on = false;
    if (is_usable(n, &image.state))
        node_install(c, n, &image);
    machine_image_deinit(&image);
}

/* Aborts a transfer from @donor. It restarts after a delay, from any usable donor. */
static void lose_donor(struct cluster *c, struct sim_node *n, uint32_t donor)
{
    if (!n->transfer.is_on || n->transfer.is_whole || n->transfer.donor != donor)
        return;
    end_transfer(c, n);
    c->nodes[donor].receivers[n->index].is_on = false;
    n->transfer.again_ns = c->now_ns + RETRY_DELAY_NS;
}

static void try_again(struct cluster *c, struct sim_node *n)
{
    if (!cluster_view(c, n->index).needs_snapshot)
        n->transfer.again_ns = 0;
    else
        snapshot_fetch(c, n, n->transfer.donor);
}

void snapshot_on_cut(struct cluster *c, uint32_t from, uint32_t to)
{
    lose_donor(c, &c->nodes[from], to);
    lose_donor(c, &c->nodes[to], from);
}

void snapshot_on_crash(struct cluster *c, struct sim_node *n)
{
    end_transfer(c, n);
    n->transfer.again_ns = 0;
    memset(n->receivers, 0, sizeof n->receivers);
    for (uint32_t i = 0; i < c->count; i++)
        lose_donor(c, &c->nodes[i], n->index);
}

/* ---- the donor's log ---- */

/* Models node/transfer/snapshot_pins. */
static void update_receiver(struct cluster *c, struct sim_node *n, uint32_t index)
{
    struct receiver *r = &n->receivers[index];
    const struct sim_node *other = &c->nodes[index];
    uint64_t applied = other->machine.applied, checkpointed = other->checkpoint.state.applied;
    if (is_reachable(c, n, other)) {
        r->heard_ns = c->now_ns;
        if (checkpointed > r->after)
            r->after = checkpointed;
        if (applied >= r->after && applied + CAUGHT_UP_LAG >= n->machine.applied)
            r->is_on = false;
    }
    if (c->now_ns - r->heard_ns >= SILENT_NS)
        r->is_on = false;
}

void snapshot_on_tick(struct cluster *c, struct sim_node *n)
{
    if (n->transfer.again_ns && c->now_ns >= n->transfer.again_ns)
        try_again(c, n);
    if (c->now_ns < n->news_ns)
        return;
    n->news_ns = c->now_ns + PROGRESS_NS;
    for (uint32_t i = 0; i < c->count; i++) {
        if (n->receivers[i].is_on)
            update_receiver(c, n, i);
    }
}

uint64_t snapshot_needed_after(const struct cluster *c, const struct sim_node *n)
{
    uint64_t lowest = UINT64_MAX;
    for (uint32_t i = 0; !c->options.forgets_receivers && i < c->count; i++) {
        const struct receiver *r = &n->receivers[i];
        if (r->is_on && r->after < lowest)
            lowest = r->after;
    }
    return lowest;
}
