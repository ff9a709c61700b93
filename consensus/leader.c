#include "consensus/leader.h"

#include <stddef.h>
#include <string.h>

#include "base/assert.h"

#define ROUND_RETRY_NS (20 * NS_PER_MS)
#define BEHIND_NS      NS_PER_S
#define STRANDED_NS    (2 * NS_PER_S)

static_assert(LEASE_COUNTED(LEASE_SHORT_NS) > LEASE_GIVEN(READ_LEASE_NS),
              "a new leader's lease outlasts the read leases that it inherits");
static_assert(TRANSIT_BEAT_NS == HEARTBEAT_NS, "links are judged at each heartbeat");
static_assert(WINDOW <= SLOTS_HELD_MAX, "the proposals of a window fit the table");
static_assert(WINDOW + MEMBERS_MAX * ENTRIES_MAX <= EFFECTS_PVALUES_MAX,
              "a step sends each proposal once, or one message again to each member");

void leader_init(struct leader *l, struct pvalue_table *proposals)
{
    memset(l, 0, sizeof *l);
    l->proposals = proposals;
}

void leader_stop(struct leader *l)
{
    l->active = false;
    l->is_serving = false;
    l->lease_before_ns = l->lease_after_ns = 0;
    read_holders_clear(&l->holders);
    l->round.open = 0;
    l->delegator = (struct delegator){0};
    intake_clear(&l->intake);
}

/* ---- the arbiter, and distant members ---- */

/* The members that are sent no proposals and no decisions. */
static uint32_t on_standby(const struct leader *l, uint32_t arbiters)
{
    return l->standby.state.is_used ? 0 : arbiters;
}

/* A voter that works through a long queue is not late. */
static bool is_late(struct leader *l, uint32_t member, const struct leader_view *v)
{
    uint64_t slot = v->decided + 1 < l->slot_sent ? v->decided + 1 : v->decided;
    bool is_current =
        l->members_decided[member] >= slot || (commanders_votes(&l->commanders, slot) >> member & 1);
    uint64_t voting_ns = is_current ? v->now_ns : l->commanders.members[member].voted_ns;
    return standby_is_late(&l->standby, member, voting_ns, v->now_ns) ||
           (member != v->self && v->now_ns >= v->heard_ns[member] + STANDBY_LATE_NS);
}

/* Returns true if the use of the arbiter begins now. */
static bool update_use_of_arbiter(struct leader *l, const struct leader_view *v)
{
    const struct configuration *c = v->configuration;
    if (!(c->arbiters & (c->voters | c->voters_before)))
        return l->standby.state.is_used = false;
    uint32_t voting = 0;
    for (uint32_t data = c->voters & ~c->arbiters; data != 0; data &= data - 1) {
        uint32_t i = (uint32_t)__builtin_ctz(data);
        voting |= (uint32_t)!is_late(l, i, v) << i;
    }
    voting &= ~v->stopping;
    bool is_needed = v->decided < c->from || !configuration_is_majority(voting, c->voters);
    return standby_update_use(&l->standby, is_needed, v->now_ns);
}

static struct standby_state next_standby_state(struct leader *l, const struct leader_view *v)
{
    const struct configuration *c = v->configuration;
    if (!c->arbiters)
        return (struct standby_state){0};
    standby_update_base(&l->standby, c->voters & ~c->arbiters, v->self, v->now_ns);
    return l->standby.state;
}

static struct quorum_peers peers_of(const struct leader *l, const struct leader_view *v)
{
    const struct configuration *c = v->configuration;
    uint32_t mask = c->voters & ~on_standby(l, c->arbiters) & ~(UINT32_C(1) << v->self);
    return (struct quorum_peers){mask, configuration_count(c->voters) / 2};
}

bool leader_is_distant(const struct leader *l, uint32_t member, const struct leader_view *v)
{
    return leader_links_is_distant(&l->links, member, peers_of(l, v), v->now_ns);
}

static void note_standby(struct leader *l, uint32_t from, const struct message *m,
                         const struct leader_view *v)
{
    l->laggards.mask &= ~v->configuration->arbiters; /* they are needed, or get nothing anyway */
    if (v->configuration->arbiters >> from & 1)
        standby_on_arbiter(&l->standby, &m->heartbeat_ack.standby,
                           m->heartbeat_ack.decided_through);
    else
        standby_on_mark(&l->standby, from, m->heartbeat_ack.standby.mark, m->heartbeat_ack.sent_ns,
                        v->decided, v->now_ns);
}

static void set_lease_refusal(struct leader *l, uint32_t member, enum lease_refusal refusal)
{
    static_assert(2 * MEMBERS_MAX <= 32, "two bits for each member");
    l->lease_refusals &= ~(UINT32_C(3) << 2 * member);
    l->lease_refusals |= (uint32_t)refusal << 2 * member;
}

/* ---- heartbeats and decisions ---- */

static struct log_position position_of(const struct leader *l, uint64_t slot)
{
    bool is_in_window = slot < l->slot_in && slot + WINDOW >= l->slot_in;
    return (struct log_position){slot, is_in_window ? commanders_bytes(&l->commanders, slot) : 0};
}

static void send_heartbeat(struct leader *l, const struct leader_view *v, struct outbox *o)
{
    l->heartbeat_ns = v->now_ns + HEARTBEAT_NS;
    l->unanswered++;
    leader_links_note_load(&l->links, v->configuration->voters, o->transit, v->now_ns);
    bool asks_trips = leader_links_ask_trips(&l->links, peers_of(l, v), v->now_ns);
    l->beat_ns = v->now_ns > l->beat_ns ? v->now_ns : l->beat_ns + 1;
    laggards_on_heartbeat(&l->laggards, l->beat_ns, position_of(l, v->decided));
    uint32_t data = o->everyone & ~o->arbiters;
    struct message m = {.kind = MESSAGE_HEARTBEAT,
                        .heartbeat = {.ballot = l->ballot,
                                      .sent_ns = l->beat_ns,
                                      .decided_through = v->decided,
                                      .delay_ns = reply_delay_ns(&l->links.delay),
                                      .asks_trips = asks_trips,
                                      .lease_refusals = l->lease_refusals,
                                      .standby = next_standby_state(l, v),
                                      .collect_through = leader_collect_through(l, data)}};
    m.heartbeat.lease_ns = lease_length_choose(&l->lease_length, l->beat_ns);
    outbox_send(o, o->everyone, &m);
}

void leader_start(struct leader *l, struct ballot ballot, uint64_t collected, uint64_t time_ns,
                  const struct leader_view *v, struct outbox *o)
{
    l->active = true;
    l->is_serving = false;
    l->ballot = ballot;
    l->collected = collected;
    l->adopted = collected;
    if (l->proposals->last > l->adopted)
        l->adopted = l->proposals->last;
    if (v->decided > l->adopted)
        l->adopted = v->decided;
    l->slot_in = l->slot_sent = v->decided + 1;
    l->announced = l->checked = l->stranded_at = v->decided;
    l->started_ns = l->stranded_ns = v->now_ns;
    l->time_ns = time_ns;
    l->clock_from = v->configuration->clock_from;
    l->unanswered = l->voting = 0;
    commanders_reset(&l->commanders);
    l->lease_before_ns = l->lease_after_ns = 0;
    lease_reset(&l->lease);
    read_holders_clear(&l->holders);
    wall_init(&l->wall);
    l->laggards = (struct laggards){0};
    leader_links_reset(&l->links);
    l->lease_refusals = 0;
    memset(l->members_decided, 0, sizeof l->members_decided);
    memset(l->members_checkpointed, 0, sizeof l->members_checkpointed);
    intake_clear(&l->intake);
    l->standby = (struct standby){.assumed_mark = v->lowest_mark};
    standby_forget(&l->standby, o->everyone, v->now_ns);
    (void)update_use_of_arbiter(l, v);
    send_heartbeat(l, v, o); /* the leases and the clocks */
}

static void raise(uint64_t *value, uint64_t to)
{
    if (to > *value)
        *value = to;
}

void leader_on_report(struct leader *l, uint64_t collected, uint64_t reported)
{
    raise(&l->collected, collected);
    raise(&l->adopted, collected);
    raise(&l->adopted, reported);
}

static void count_leases(struct leader *l, const struct configuration *c)
{
    l->lease_before_ns = lease_majority_until_ns(&l->lease, c->voters_before);
    l->lease_after_ns = lease_majority_until_ns(&l->lease, c->voters);
}

void leader_configure(struct leader *l, uint32_t changed, const struct leader_view *v)
{
    for (uint32_t seats = changed; seats != 0; seats &= seats - 1) {
        uint32_t i = (uint32_t)__builtin_ctz(seats);
        l->members_decided[i] = l->members_checkpointed[i] = 0;
        lease_forget(&l->lease, i);
        wall_forget(&l->wall, i);
        set_lease_refusal(l, i, LEASE_NOT_REFUSED);
        intake_forget(&l->intake, i);
        read_holders_forget(&l->holders, i);
        raise(&l->delegator.unattributed, l->delegator.deciders[i].through);
    }
    commanders_forget(&l->commanders, changed);
    l->laggards.mask &= ~changed;
    leader_links_forget(&l->links, changed);
    standby_forget(&l->standby, changed, v->now_ns);
    if (v->configuration->clock_from > l->clock_from) {
        l->clock_from = v->configuration->clock_from;
        l->time_ns = v->configuration->clock_ns;
    }
    count_leases(l, v->configuration);
}

void leader_on_p2b(struct leader *l, uint32_t from, const struct message *m, uint64_t now_ns)
{
    uint64_t first = UINT64_MAX, last = 0;
    for (uint32_t i = 0; i < m->p2b.count; i++) {
        uint64_t slot = m->p2b.slots[i];
        if (slot < l->slot_in && slot + WINDOW >= l->slot_in && slot > l->proposals->base)
            commanders_on_vote(&l->commanders, slot, from, now_ns);
        first = slot < first ? slot : first;
        last = slot > last ? slot : last;
    }
    if (m->p2b.count > 0)
        commanders_on_p2b(&l->commanders, from, first, last, now_ns);
    l->voting |= UINT32_C(1) << from;
}

/* Once @slot is decided, the voters of the next one could elect another leader, which decides that
 * one although a read lease is out: unless they are bound to this leader for as long. Where the
 * voters stay the same they are: by the leases that a read lease ends within, and a new leader is
 * told of those that it inherits. */
static bool is_next_bound(const struct leader *l, uint64_t slot, const struct leader_view *v)
{
    const struct configuration *c = v->configuration;
    bool is_known = slot < v->applied + WINDOW; /* who governs the next */
    if (is_known && slot + 1 != c->from)
        return true;
    uint64_t last_ns = read_holders_last_ns(&l->holders, v->now_ns);
    if (last_ns == 0)
        return true;
    return is_known && configuration_is_majority(v->promised, c->voters) &&
           l->lease_after_ns >= last_ns;
}

/* Who leaves stops once @slot, the first under the new voters, is applied; and until someone of
 * them knows of every decision before, only the old ones can tell. So most of the new ones are to
 * know first, and will after a restart: or the loss of one, with the rest lagging, would leave
 * nobody who can be asked. Their answers to a heartbeat tell, the leader's own too. */
static bool are_heirs_told(const struct leader *l, uint64_t slot, const struct leader_view *v)
{
    const struct configuration *c = v->configuration;
    if (slot != c->from)
        return true;
    uint32_t told = 0;
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        told |= (uint32_t)(l->members_decided[i] + 1 >= slot) << i;
    return configuration_is_majority(told, c->voters);
}

const struct pvalue *leader_decision(struct leader *l, uint64_t slot, const struct leader_view *v,
                                     struct outbox *o)
{
    if (slot >= l->slot_in || slot <= l->proposals->base)
        return NULL;
    uint32_t votes = commanders_votes(&l->commanders, slot);
    if (!configuration_is_majority(votes, configuration_voters(v->configuration, slot)))
        return NULL;
    if (!are_heirs_told(l, slot, v))
        return NULL;
    if (!read_holders_permit(&l->holders, slot, v->now_ns, o) || !is_next_bound(l, slot, v))
        return NULL;
    return pvalue_table_get(l->proposals, slot);
}

bool leader_is_contradicted(const struct leader *l, const struct pvalue *decided)
{
    const struct pvalue *p = pvalue_table_get(l->proposals, decided->slot);
    if (!p || ballot_cmp(p->ballot, l->ballot) != 0)
        return false; /* only adopted so far: nobody holds it at this ballot */
    return p->time_ns != decided->time_ns || !command_is_same(p->command, decided->command);
}

/* The short lease cuts read leases short, so a slow holder would lose its own more often. Measured
 * at its reply to the heartbeat of @sent_ns, so that a crashed holder does not count. */
static void note_holder_delay(struct leader *l, uint32_t member, uint64_t sent_ns,
                              const struct leader_view *v)
{
    const struct read_holder *holder = &l->holders.at[member];
    if (v->now_ns >= holder->until_ns)
        return;
    lease_length_on_wait(&l->lease_length, sent_ns, v->now_ns);
    uint64_t slot = v->decided + 1;
    if (slot < l->slot_sent && holder->acked < slot)
        lease_length_on_wait(&l->lease_length, l->commanders.at[slot % WINDOW].first.at_ns,
                             v->now_ns);
}

void leader_on_heartbeat_ack(struct leader *l, uint32_t from, const struct message *m,
                             const struct leader_view *v)
{
    raise(&l->members_decided[from], m->heartbeat_ack.decided_through);
    raise(&l->members_checkpointed[from], m->heartbeat_ack.checkpointed);
    laggards_on_ack(&l->laggards, from, m->heartbeat_ack.sent_ns,
                    position_of(l, m->heartbeat_ack.decided_through), position_of(l, v->decided));
    if (v->configuration->arbiters)
        note_standby(l, from, m, v);
    if (l->measures_distance)
        leader_links_on_trip(&l->links, from, m->heartbeat_ack.sent_ns, m->heartbeat_ack.trip_ns,
                             peers_of(l, v), v->now_ns);
    delegator_on_heartbeat_ack(&l->delegator, from, m);
    wall_heard(&l->wall, from, m->heartbeat_ack.wall_ns, v->now_ns);
    leader_links_on_comparison(&l->links, from, m->heartbeat_ack.has_faster_links);
    if (!m->heartbeat_ack.granted)
        return;
    uint64_t sent_ns = m->heartbeat_ack.sent_ns, before_ns = leader_confirmed_ns(l, v);
    lease_granted(&l->lease, from, sent_ns, lease_length_asked(&l->lease_length, sent_ns));
    count_leases(l, v->configuration);
    if (leader_confirmed_ns(l, v) > before_ns)
        l->unanswered = 0;
    note_holder_delay(l, from, sent_ns, v);
}

/* Of a time for the voters before the change and one for those after it, the earliest in play. */
static uint64_t earliest_in_play(const struct leader *l, uint64_t before_ns, uint64_t after_ns,
                                 const struct leader_view *v)
{
    uint64_t from = v->configuration->from;
    if (v->decided + 1 >= from)
        return after_ns;
    bool is_across = l->slot_in >= from && after_ns < before_ns;
    return is_across ? after_ns : before_ns;
}

uint64_t leader_lease_until_ns(const struct leader *l, const struct leader_view *v)
{
    return earliest_in_play(l, l->lease_before_ns, l->lease_after_ns, v);
}

uint64_t leader_confirmed_ns(const struct leader *l, const struct leader_view *v)
{
    const struct configuration *c = v->configuration;
    return earliest_in_play(l, lease_majority_sent_ns(&l->lease, c->voters_before),
                            lease_majority_sent_ns(&l->lease, c->voters), v);
}

void leader_ask_round(struct leader *l, const struct leader_view *v, struct outbox *o)
{
    bool is_answered = leader_confirmed_ns(l, v) >= l->beat_ns;
    if (is_answered || v->now_ns >= l->beat_ns + ROUND_RETRY_NS)
        send_heartbeat(l, v, o);
}

uint64_t leader_wall_ns(const struct leader *l, const struct leader_view *v)
{
    uint32_t voters = configuration_voters(v->configuration, l->slot_in);
    return wall_median_ns(&l->wall, voters, v->now_ns, l->time_ns);
}

uint64_t leader_lag_ns(const struct leader *l, const struct leader_view *v)
{
    uint32_t voters = configuration_voters(v->configuration, l->slot_in);
    return wall_lag_ns(&l->wall, voters, v->now_ns, l->time_ns);
}

bool leader_is_ready(const struct leader *l, const struct leader_view *v)
{
    /* The voters of the first undecided slot are known, and a majority of them promised: no leader
     * before this one can still decide it, and what one did decide was reported. */
    uint64_t next = v->decided + 1;
    return v->decided >= l->adopted && next <= v->applied + WINDOW &&
           configuration_is_majority(v->promised, configuration_voters(v->configuration, next));
}

bool leader_may_serve(const struct leader *l, const struct leader_view *v)
{
    return l->active && leader_is_ready(l, v) && v->now_ns < leader_lease_until_ns(l, v);
}

static bool has_vote_at_last(const struct leader_view *v)
{
    return v->configuration->voters & UINT32_C(1) << v->self;
}

bool leader_is_done(const struct leader_view *v)
{
    return !has_vote_at_last(v) && v->decided + 1 >= v->configuration->from;
}

bool leader_is_behind(const struct leader *l, const struct leader_view *v)
{
    return v->decided < l->collected && v->now_ns >= l->started_ns + BEHIND_NS;
}

bool leader_is_stranded(const struct leader *l, const struct leader_view *v)
{
    return v->decided < l->collected && v->decided == l->stranded_at &&
           v->now_ns >= l->stranded_ns + STRANDED_NS;
}

bool leader_is_outpaced(const struct leader *l, const struct leader_view *v)
{
    const struct commanders *c = &l->commanders;
    uint64_t first = v->applied + 1, end = l->slot_sent;
    uint64_t own_ns = commanders_latency_ns(c, v->self, first, end, v->now_ns);
    if (own_ns < STUCK_NS)
        return false;
    uint32_t faster = 0;
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        uint64_t ns = commanders_latency_ns(c, i, first, end, v->now_ns);
        faster |= (uint32_t)(i != v->self && ns != 0 && ns <= own_ns / 2) << i;
    }
    return configuration_is_majority(faster, v->configuration->voters);
}

bool leader_has_slow_links(const struct leader *l, const struct leader_view *v)
{
    return configuration_is_majority(leader_links_faster(&l->links), v->configuration->voters);
}

/* When the first heartbeat that no majority has granted was due. */
static uint64_t unconfirmed_since_ns(const struct leader *l, const struct leader_view *v)
{
    uint64_t since_ns = l->started_ns;
    raise(&since_ns, leader_confirmed_ns(l, v) + HEARTBEAT_NS);
    return since_ns;
}

/* The age of the oldest heartbeat or proposal that no majority has acknowledged. The leader's own
 * vote is not awaited, because it depends on no link. */
static uint64_t waited_ns(const struct leader *l, const struct leader_view *v)
{
    uint64_t since_ns = unconfirmed_since_ns(l, v);
    for (uint64_t slot = v->decided + 1; slot < l->slot_sent; slot++) {
        uint32_t votes = commanders_votes(&l->commanders, slot) | UINT32_C(1) << v->self;
        if (configuration_is_majority(votes, configuration_voters(v->configuration, slot)))
            continue;
        uint64_t sent_ns = l->commanders.at[slot % WINDOW].first.at_ns;
        since_ns = sent_ns < since_ns ? sent_ns : since_ns;
        break;
    }
    return v->now_ns > since_ns ? v->now_ns - since_ns : 0;
}

uint64_t leader_collect_through(const struct leader *l, uint32_t everyone)
{
    uint64_t lowest = UINT64_MAX;
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        if ((everyone & UINT32_C(1) << i) && l->members_checkpointed[i] < lowest)
            lowest = l->members_checkpointed[i];
    }
    return lowest;
}

/* ---- read leases ---- */

/* It would make every decision wait until it has what it lacks: many slots, or few whose bytes the
 * link needs long for. */
static bool is_far_behind(const struct leader *l, uint32_t member, uint64_t life,
                          const struct leader_view *v)
{
    const struct read_holder *r = &l->holders.at[member];
    uint64_t has = l->members_decided[member];
    if (r->life == life && r->acked > has)
        has = r->acked;
    if (has < v->decided && v->decided - has > ENTRIES_MAX)
        return true;
    return has + 1 < l->slot_sent && has + WINDOW >= l->slot_in &&
           commanders_is_long_ago(&l->commanders, has + 1, v->now_ns);
}

static enum lease_refusal find_refusal(const struct leader *l, uint32_t from, uint64_t life,
                                       uint32_t demand, const struct leader_view *v)
{
    if (leader_is_distant(l, from, v) && !lease_costs_allow(&l->lease_costs, from, demand))
        return LEASE_DISTANT;
    if (is_far_behind(l, from, life, v))
        return LEASE_BEHIND;
    return read_holders_may_have(&l->holders, from, v->now_ns) ? LEASE_NOT_REFUSED : LEASE_SLOW;
}

void leader_on_lease_ask(struct leader *l, uint32_t from, const struct message *m,
                         const struct leader_view *v, struct outbox *o)
{
    if (from == v->self || !leader_may_serve(l, v))
        return;
    uint64_t life = m->lease_ask.life;
    if (configuration_is_leaving(v->configuration, from))
        return; /* it stops soon, and every decision would wait until its lease has ended */
    if (l->measures_distance && l->links.distances.at[from].count < DISTANCE_SAMPLES &&
        !(v->configuration->voters >> from & 1))
        return; /* a learner may be at another site */
    uint64_t trip_ns = distance_trip_ns(&l->links.distances.at[from], DISTANCE_BEST, v->now_ns);
    lease_costs_update(&l->lease_costs, from, trip_ns, v->now_ns);
    enum lease_refusal refusal = find_refusal(l, from, life, m->lease_ask.demand, v);
    l->holders.at[from].is_withdrawn = refusal == LEASE_DISTANT;
    set_lease_refusal(l, from, refusal);
    if (refusal != LEASE_NOT_REFUSED)
        return;
    uint64_t left_ns =
        read_holders_grant(&l->holders, from, life, leader_lease_until_ns(l, v), v->now_ns);
    if (left_ns == 0)
        return;
    uint64_t bound = l->adopted; /* decided, as it is ready */
    if (l->slot_in - 1 > bound)
        bound = l->slot_in - 1;
    if (v->decided > bound)
        bound = v->decided;
    struct message answer = {.kind = MESSAGE_LEASE_GRANT,
                             .lease_grant = {.ballot = l->ballot,
                                             .life = life,
                                             .sent_ns = m->lease_ask.sent_ns,
                                             .left_ns = left_ns,
                                             .bound = bound}};
    outbox_send(o, UINT32_C(1) << from, &answer);
}

/* ---- commanders ---- */

static bool may_join(const struct leader *l, const struct message *m, uint64_t bytes, uint64_t slot)
{
    if (m->p2a.count == ENTRIES_MAX)
        return false;
    const struct pvalue *p = pvalue_table_get(l->proposals, slot);
    return m->p2a.count == 0 || bytes + p->command->size <= MESSAGE_BYTES;
}

/* One p2a with slots from @first on, below @end, to @to. Returns the first slot it does not carry.
 */
static uint64_t send_p2a(struct leader *l, uint64_t first, uint64_t end, uint32_t to,
                         const struct leader_view *v, struct outbox *o)
{
    struct message m = {.kind = MESSAGE_P2A,
                        .p2a = {.ballot = l->ballot, .decided_through = v->decided}};
    uint64_t bytes = 0, slot = first;
    for (; slot < end && may_join(l, &m, bytes, slot); slot++) {
        const struct pvalue *p = pvalue_table_get(l->proposals, slot);
        struct pvalue *added = outbox_add_pvalue(o, p);
        if (m.p2a.count++ == 0)
            m.p2a.pvalues = added;
        bytes += p->command->size;
    }
    if (leader_may_serve(l, v))
        delegator_fill(l, v, &m, o);
    commanders_sent(&l->commanders, first, slot, to, v->now_ns);
    outbox_send(o, to, &m);
    return slot;
}

/* Everyone who can use new proposals, or whose acknowledgement is waited for; all, where without
 * some of them there is no majority. */
static uint32_t receivers(const struct leader *l, const struct leader_view *v, uint32_t everyone)
{
    everyone &= ~on_standby(l, v->configuration->arbiters);
    if (l->laggards.mask == 0)
        return everyone;
    uint32_t near = everyone & (~l->laggards.mask | l->holders.out | UINT32_C(1) << v->self);
    uint32_t answering = near & lease_running(&l->lease, v->now_ns);
    const struct configuration *c = v->configuration;
    bool are_enough = configuration_is_majority(answering, c->voters) &&
                      configuration_is_majority(answering, c->voters_before);
    return are_enough ? near : everyone;
}

static uint32_t lacking(const struct leader *l, uint64_t slot, uint64_t now_ns)
{
    return ~commanders_votes(&l->commanders, slot) |
           read_holders_lacking(&l->holders, slot, now_ns);
}

/* One message to each member, from the first slot on that it has not answered for: it may refuse
 * what does not follow its votes. Who answers gets the next at once. */
static void send_overdue(struct leader *l, const struct leader_view *v, struct outbox *o)
{
    uint32_t members = receivers(l, v, o->everyone);
    for (uint64_t slot = v->decided + 1; slot < l->slot_sent && members != 0; slot++) {
        uint32_t first = members & lacking(l, slot, v->now_ns);
        members &= ~first;
        commanders_on_transit(&l->commanders, slot, first, o->transit, v->now_ns);
        uint32_t to = commanders_overdue(&l->commanders, slot, first, v->now_ns);
        uint64_t end = slot + 1;
        while (to != 0 && end < l->slot_sent && (to & lacking(l, end, v->now_ns)))
            end++;
        if (to != 0)
            send_p2a(l, slot, end, to, v, o);
    }
}

static bool are_voting(const struct leader *l, const struct leader_view *v)
{
    uint32_t voters = configuration_voters(v->configuration, v->decided + 1);
    return configuration_is_majority(l->voting | UINT32_C(1) << v->self, voters) &&
           (l->voting & ~(UINT32_C(1) << v->self)) != 0;
}

bool leader_on_tick(struct leader *l, const struct leader_view *v, struct outbox *o)
{
    if (v->decided > l->stranded_at) {
        l->stranded_at = v->decided;
        l->stranded_ns = v->now_ns;
    }
    if (update_use_of_arbiter(l, v))
        l->heartbeat_ns = v->now_ns;
    if (leader_links_is_sample_due(&l->links, v->now_ns))
        leader_links_sample(&l->links, waited_ns(l, v), l->commanders.bytes, o->transit, v->now_ns);
    lease_length_on_wait(&l->lease_length, unconfirmed_since_ns(l, v), v->now_ns);
    if (v->now_ns >= l->heartbeat_ns) {
        l->voting |= transit_backed_up(o->transit, v->now_ns);
        if (are_voting(l, v))
            l->unanswered = l->voting = 0; /* the answers only queue behind what is voted for */
        if (l->unanswered >= LEADER_UNANSWERED_MAX)
            return false;
        send_heartbeat(l, v, o);
    }
    send_overdue(l, v, o);
    return true;
}

/* ---- proposing ---- */

static void propose(struct leader *l, struct command *command, uint64_t time_ns)
{
    struct pvalue p = {
        .ballot = l->ballot, .slot = l->slot_in, .time_ns = time_ns, .command = command};
    pvalue_table_put(l->proposals, &p);
    commanders_begin(&l->commanders, l->slot_in, command->size);
    l->slot_in++;
    if (p.slot >= l->clock_from)
        raise(&l->time_ns, time_ns);
}

/* Propose again what may have been chosen at a lower ballot; a no-op where nothing was. */
static void propose_adopted(struct leader *l)
{
    const struct pvalue *p = pvalue_table_get(l->proposals, l->slot_in);
    if (p)
        propose(l, p->command, p->time_ns);
    else
        propose(l, command_noop(), l->time_ns);
}

static bool has_room(const struct leader *l, const struct command *c)
{
    return pvalue_table_has_room(l->proposals, c->size);
}

/* Own and forwarded commands take turns. False when nothing waits, or it does not fit. */
static bool propose_new(struct leader *l, const struct leader_view *v, struct requests *own)
{
    uint32_t voters = configuration_voters(v->configuration, l->slot_in);
    struct command *mine = requests_peek(own), *theirs = intake_peek(&l->intake);
    bool is_forwarded = theirs && (l->takes_forwarded || !mine);
    struct command *c = is_forwarded ? theirs : mine;
    if (!c || !wall_is_known(&l->wall, voters) || !has_room(l, c))
        return false;
    l->takes_forwarded = !is_forwarded;

    propose(l, c, wall_give(&l->wall, voters, v->wall_ns, v->now_ns, l->time_ns));
    uint32_t origin = configuration_seat(v->configuration, c->node);
    bool is_write_behind = l->is_reported && l->is_reported(l->context, c);
    lease_costs_on_proposal(&l->lease_costs, origin, c->size, !is_write_behind);
    if (origin < MEMBERS_MAX && l->is_delegated && l->is_delegated(l->context, c))
        delegator_on_proposal(&l->delegator, origin, l->slot_in - 1);
    if (is_forwarded && origin < MEMBERS_MAX)
        intake_note(&l->intake, origin, c, l->slot_in - 1);
    if (is_forwarded)
        intake_drop(&l->intake);
    else
        requests_sent(own, v->now_ns);
    return true;
}

/* R5; a majority of those who govern slot_in promised the ballot and reported; and who has no vote
 * from the change on leaves the slots after it to another. */
static bool may_propose(const struct leader *l, const struct leader_view *v)
{
    const struct configuration *c = v->configuration;
    if (l->slot_in > v->applied + WINDOW)
        return false;
    if (!configuration_is_majority(v->promised, configuration_voters(c, l->slot_in)))
        return false;
    return l->slot_in < c->from || has_vote_at_last(v);
}

static void fill_window(struct leader *l, const struct leader_view *v, struct requests *own)
{
    if (v->decided < l->collected)
        return; /* catching up: what was collected is decided, though not known here */
    if (l->slot_in <= v->decided)
        l->slot_in = v->decided + 1; /* fetched past it */
    while (may_propose(l, v)) {
        if (l->slot_in <= l->adopted)
            propose_adopted(l);
        else if (propose_new(l, v, own))
            continue;
        else if (l->slot_in <= v->configuration->from || l->slot_in <= l->clock_from)
            propose(l, command_noop(), l->time_ns); /* so that the change governs soon */
        else
            break;
    }
}

void leader_announce(struct leader *l, uint64_t decided, struct outbox *o)
{
    if (l->announced == decided)
        return;
    l->announced = decided;
    struct message m = {.kind = MESSAGE_DECIDED,
                        .decided = {.ballot = l->ballot, .through = decided}};
    outbox_send(o, o->others & ~on_standby(l, o->arbiters), &m);
}

void leader_flush(struct leader *l, const struct leader_view *v, struct requests *own,
                  struct outbox *o)
{
    fill_window(l, v, own);
    if (l->slot_sent <= v->decided)
        l->slot_sent = v->decided + 1;
    while (l->slot_sent < l->slot_in) {
        l->slot_sent = send_p2a(l, l->slot_sent, l->slot_in, receivers(l, v, o->everyone), v, o);
        l->announced = v->decided;
    }
    if (l->announced != v->decided && v->decided + 1 == v->configuration->from) {
        send_heartbeat(l, v, o); /* the answers are awaited: see are_heirs_told() */
        l->announced = v->decided;
    }
    leader_announce(l, v->decided, o);
}
