#include "consensus/delegation.h"

#include "base/debug_assert.h"
#include "base/limits.h"
#include "consensus/leader.h"

/* A recent author is likely to wait for the next slots too: for a lock that they release, or to
 * read a directory that they change. */
enum { RECENT_SLOTS = 4 };
/* With more data in flight, the saved hop hardly counts, and reads would wait for the data. */
enum { IN_FLIGHT_BYTES_MAX = 256 << 10 };

static uint64_t last_slot(const struct message *p2a)
{
    return p2a->p2a.pvalues[p2a->p2a.count - 1].slot;
}

/* ---- the leader ---- */

void delegator_on_proposal(struct delegator *d, uint32_t author, uint64_t slot)
{
    d->awaited = d->awaited_by[author] = slot;
}

/* Near a change of voters, leader_decision() has conditions that only the leader can check. A
 * change that is not applied yet begins above applied + WINDOW. */
static bool may_delegate(const struct leader *l, const struct leader_view *v, uint64_t slot)
{
    bool is_steady = v->decided >= v->configuration->from && slot < v->applied + WINDOW;
    return is_steady && v->now_ns >= l->holders.waited_out_ns;
}

static uint32_t recent_authors(const struct delegator *d, uint64_t first)
{
    uint32_t authors = 0;
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        authors |= (uint32_t)(d->awaited_by[i] && d->awaited_by[i] + RECENT_SLOTS > first) << i;
    return authors;
}

static void list_holders(const struct leader *l, const struct leader_view *v, struct message *p2a,
                         struct outbox *o)
{
    uint32_t left = read_holders_lacking(&l->holders, last_slot(p2a), v->now_ns);
    for (; left != 0; left &= left - 1) {
        uint32_t i = (uint32_t)__builtin_ctz(left);
        struct holder holder = {.node = v->configuration->members[i],
                                .life = l->holders.at[i].life};
        struct holder *added = outbox_add_holder(o, holder);
        if (p2a->p2a.holder_count++ == 0)
            p2a->p2a.holders = added;
    }
}

void delegator_fill(struct leader *l, const struct leader_view *v, struct message *p2a,
                    struct outbox *o)
{
    uint64_t first = p2a->p2a.pvalues[0].slot, last = last_slot(p2a);
    bool is_newest = first == l->slot_sent && last + 1 == l->slot_in;
    if (!is_newest || l->delegator.awaited < first || l->proposals->bytes > IN_FLIGHT_BYTES_MAX ||
        !may_delegate(l, v, last))
        return;
    p2a->p2a.deciders = recent_authors(&l->delegator, first) & o->others;
    if (p2a->p2a.deciders == 0)
        return;
    list_holders(l, v, p2a, o);
    ASSERT(last >= l->delegator.through); /* or a read could miss a decision of a decider */
    l->delegator.through = last;
    for (uint32_t left = p2a->p2a.deciders; left != 0; left &= left - 1)
        l->delegator.deciders[__builtin_ctz(left)].through = last;
}

void delegator_on_heartbeat_ack(struct delegator *d, uint32_t from, const struct message *m)
{
    if (m->heartbeat_ack.undecided == 0)
        return;
    d->deciders[from].sent_ns = m->heartbeat_ack.sent_ns;
    d->deciders[from].undecided = m->heartbeat_ack.undecided;
}

uint64_t delegator_cleared_ns(const struct delegator *d, uint64_t decided)
{
    uint64_t ns = d->unattributed > decided ? 0 : UINT64_MAX;
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        if (d->deciders[i].through > decided)
            ns = d->deciders[i].undecided > decided + 1 ? 0 : u64_min(ns, d->deciders[i].sent_ns);
    return ns;
}

/* ---- the other members ---- */

void delegation_on_p2a(struct delegation *d, const struct message *p2a, uint64_t life,
                       struct witness *w, const struct witness_view *v)
{
    uint32_t deciders = p2a->p2a.deciders & configuration_everyone(v->configuration);
    if (ballot_cmp(p2a->p2a.ballot, v->promised) != 0)
        return;
    d->deciders |= deciders;
    witness_advance(w, v);
    for (uint32_t left = deciders; left != 0; left &= left - 1)
        witness_on_sync_request(w, (uint32_t)__builtin_ctz(left), last_slot(p2a), v);
    if (!(deciders >> v->self & 1) || p2a->p2a.ballot.leader == v->configuration->members[v->self])
        return;
    d->ballot = p2a->p2a.ballot;
    d->through = last_slot(p2a);
    d->holder_count = 0;
    for (uint32_t i = 0; i < p2a->p2a.holder_count; i++) {
        struct holder holder = p2a->p2a.holders[i];
        if (holder.node != v->configuration->members[v->self] || holder.life != life)
            d->holders[d->holder_count++] = holder;
    }
}

void delegation_on_lease_ack(struct delegation *d, uint32_t from, uint64_t node,
                             const struct message *m)
{
    d->acks[from] = (struct delegation_ack){.node = node,
                                            .life = m->lease_ack.life,
                                            .through = m->lease_ack.through,
                                            .ballot = m->lease_ack.ballot};
}

uint64_t delegation_undecided(const struct delegation *d, uint64_t decided)
{
    return (decided > d->inherited ? decided : d->inherited) + 1;
}

static uint64_t acknowledged_by(const struct delegation *d, const struct holder *holder)
{
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        const struct delegation_ack *a = &d->acks[i];
        if (a->node == holder->node && a->life == holder->life &&
            ballot_cmp(a->ballot, d->ballot) == 0)
            return a->through;
    }
    return 0;
}

static uint64_t reported_by_leader(const struct delegation *d, const struct witness *w,
                                   const struct witness_view *v)
{
    uint32_t leader = configuration_seat(v->configuration, d->ballot.leader);
    if (leader == MEMBERS_MAX || ballot_cmp(w->reports[leader].ballot, d->ballot) != 0)
        return 0;
    return w->reports[leader].through;
}

static bool has_votes(const struct delegation *d, const struct witness_view *v, uint64_t through)
{
    for (uint64_t slot = v->decided + 1; slot <= through; slot++) {
        const struct pvalue *vote = pvalue_table_get(v->held, slot);
        if (!vote || ballot_cmp(vote->ballot, d->ballot) != 0)
            return false;
    }
    return true;
}

uint64_t delegation_decided(const struct delegation *d, const struct witness *w,
                            const struct witness_view *v)
{
    uint64_t through = u64_min(d->through, w->chosen);
    if (through <= v->decided || ballot_cmp(d->ballot, w->own.ballot) != 0)
        return 0;
    DEBUG_ASSERT(has_votes(d, v, through)); /* another ballot can have a different command */
    for (uint32_t i = 0; i < d->holder_count; i++)
        through = u64_min(through, acknowledged_by(d, &d->holders[i]));
    return u64_min(through, reported_by_leader(d, w, v));
}
