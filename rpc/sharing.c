/* rpc/sharing.c: sends this host's test results to the members whenever they change, and
 * combines the results of all members. */
#include "rpc/transport_internal.h"

/* Two members that are both up need at most this long to connect and to complete a probe. */
#define OVERDUE_NS (6 * NS_PER_S)

static bool is_near(const struct transport *t, uint32_t member)
{
    return member == t->self || t->peers[member].live;
}

/* Returns this host's first-hand knowledge of itself or of a connected member. */
static struct member_proof describe(const struct transport *t, uint32_t member)
{
    const struct peer *p = &t->peers[member];
    struct member_proof entry = {.disk = DISK_UNKNOWN};
    if (member == t->self)
        entry = t->own_proof;
    for (uint32_t i = 0; i < p->proof.report.count; i++)
        if (p->proof.report.members[i].node == p->node_id)
            entry = p->proof.report.members[i];
    entry.node = p->node_id;
    entry.has_large = p->proof.has_large;
    return entry;
}

static struct peer_proofs own_report(const struct transport *t)
{
    struct peer_proofs report = {.port = port_test_result(t)};
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        if (is_near(t, i))
            report.members[report.count++] = describe(t, i);
    return report;
}

/* ---- combining the reports ---- */

/* One member's view of its links. */
struct link_view {
    uint32_t connected, large;
};

/* Also adds the disks that @reporter knows best to @all. */
static struct link_view read_report(const struct transport *t, uint32_t reporter,
                                    struct proofs *all)
{
    const struct link_proof *proof = &t->peers[reporter].proof;
    bool is_own = reporter == t->self;
    const struct peer_proofs report = is_own ? own_report(t) : proof->report;
    struct link_view view = {0};
    all->with_closed_port |= (uint32_t)(report.port == PORT_CLOSED) << reporter;
    for (uint32_t k = 0; k < report.count; k++) {
        const struct member_proof *entry = &report.members[k];
        uint32_t i = seats_by_id(t, entry->node);
        if (i == NOBODY)
            continue;
        view.connected |= UINT32_C(1) << i;
        view.large |= (uint32_t)entry->has_large << i;
        if (is_near(t, i) ? is_own : t->peers[i].relay == (int)reporter) {
            all->disks[i] = (enum disk_proof)entry->disk;
            all->with_store |= (uint32_t)entry->has_store << i;
        }
    }
    return view;
}

static void add_link(uint32_t links[MEMBERS_MAX], uint32_t a, uint32_t b)
{
    links[a] |= UINT32_C(1) << b;
    links[b] |= UINT32_C(1) << a;
}

/* A link counts if each end from which this host receives reports confirms it. */
static void combine(const struct transport *t, const struct link_view views[MEMBERS_MAX],
                    uint32_t a, uint32_t b, struct proofs *all)
{
    bool is_far = !is_near(t, b);
    if (views[a].connected >> b & 1 && (is_far || a == t->self || views[b].connected >> a & 1))
        add_link(all->connected, a, b);
    if (views[a].large >> b & 1 && (is_far || views[b].large >> a & 1))
        add_link(all->proved, a, b);
    else if (!is_far && t->peers[a].unproved_ns[b] > OVERDUE_NS &&
             t->peers[b].unproved_ns[a] > OVERDUE_NS)
        add_link(all->failing, a, b);
}

void transport_proofs(const struct transport *t, struct proofs *all)
{
    struct link_view views[MEMBERS_MAX] = {0};
    *all = (struct proofs){0};
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        if (is_near(t, i))
            views[i] = read_report(t, i, all);
    for (uint32_t a = 0; a < MEMBERS_MAX; a++)
        for (uint32_t b = 0; b < MEMBERS_MAX && is_near(t, a); b++)
            if (a != b)
                combine(t, views, a, b, all);
}

void transport_set_proof(struct transport *t, enum disk_proof disk, bool has_store)
{
    t->own_proof = (struct member_proof){.disk = disk, .has_store = has_store};
}

/* ---- the tick ---- */

static bool is_same_report(const struct peer_proofs *a, const struct peer_proofs *b)
{
    for (uint32_t i = 0; i < a->count; i++) {
        const struct member_proof *x = &a->members[i], *y = &b->members[i];
        if (x->node != y->node || x->disk != y->disk || x->has_store != y->has_store ||
            x->has_large != y->has_large)
            return false;
    }
    return a->count == b->count && a->port == b->port;
}

static void send_changes(struct transport *t)
{
    const struct peer_proofs report = own_report(t);
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        struct peer *p = &t->peers[i];
        if (!p->live || is_same_report(&report, &p->proof.sent))
            continue;
        uint64_t dropped = p->dropped_frames;
        transport_send(t, UINT32_C(1) << i,
                       &(struct peer_message){.kind = PEER_PROOFS, .proofs = report});
        if (p->dropped_frames == dropped)
            p->proof.sent = report;
    }
}

/* Only a proof resets the time, because a link that drops large packets reconnects repeatedly. */
static void count_unproved(struct transport *t, uint64_t elapsed_ns)
{
    struct proofs all;
    transport_proofs(t, &all);
    for (uint32_t a = 0; a < MEMBERS_MAX; a++) {
        for (uint32_t b = 0; b < MEMBERS_MAX && is_near(t, a); b++) {
            uint64_t *ns = &t->peers[a].unproved_ns[b];
            if (is_near(t, b))
                *ns = all.proved[a] >> b & 1 ? 0 : *ns + elapsed_ns;
        }
    }
}

void sharing_tend(struct transport *t, uint64_t elapsed_ns)
{
    send_changes(t);
    count_unproved(t, elapsed_ns);
}
