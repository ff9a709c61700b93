#include "consensus/paxos.h"

#include <stddef.h>

#include "base/assert.h"
#include "base/debug_assert.h"
#include "consensus/paxos_node.h"

static_assert(SLOTS_HELD_MAX / ENTRIES_MAX + 2 * (1 + WINDOW) + SUBMITS_MAX + 64 <
                  EFFECTS_PER_STEP_MAX,
              "a flush fits: p2bs, p2as, forwarded commands and the rest");
static_assert(MEMBERS_MAX <= 32, "a member mask is a uint32_t");

uint64_t paxos_size(void)
{
    return sizeof(struct paxos);
}

static void recover_pvalues(struct paxos *p, const struct paxos_recovered *recovered)
{
    for (uint32_t i = 0; i < recovered->count; i++) {
        const struct pvalue *v = &recovered->accepted[i];
        if (v->slot <= recovered->applied)
            continue;
        pvalue_table_put(&p->held, v); /* it fits: see replica_hint_for() */
        if (ballot_cmp(v->ballot, p->acceptor.promised) > 0)
            p->acceptor.promised = v->ballot;
        /* A fetched value (no ballot): it and all below it are decided as they are held. */
        if (ballot_is_bottom(v->ballot) && v->slot > p->recovered)
            p->recovered = v->slot;
    }
}

struct paxos *paxos_init(void *memory, const struct paxos_config *config,
                         const struct paxos_recovered *recovered, bool fresh, uint64_t now_ns)
{
    struct paxos *p = memory;
    p->config = *config;
    p->configuration = config->configuration;
    p->self = configuration_seat(&p->configuration, config->node);
    p->now_ns = now_ns;
    p->leader_index = MEMBERS_MAX;
    p->box.everyone = configuration_everyone(&p->configuration);
    p->box.others = p->box.everyone & ~(UINT32_C(1) << p->self);
    p->box.arbiters = p->configuration.arbiters;
    p->box.sources = p->box.everyone & ~p->configuration.light;
    base_recover(&p->base, recovered->collected, &recovered->standby);
    p->base.next_mark = recovered->applied;
    p->held.base = p->proposals.base = recovered->applied;
    p->held.bytes_max = config->held_max ? config->held_max : HELD_BYTES_MAX;
    p->proposals.bytes_max =
        p->held.bytes_max / 2 < WINDOW_BYTES ? p->held.bytes_max / 2 : WINDOW_BYTES;

    /* Also who is alone: a learner that it removed may hold a read lease of its former life's. */
    acceptor_init(&p->acceptor, &p->held, recovered->promised, fresh ? 0 : now_ns + LEASE_GIVEN_NS);
    p->acceptor.ahead_max = config->ahead_max ? config->ahead_max : SLOTS_HELD_MAX;
    scout_init(&p->scout, &p->proposals, &p->held);
    leader_init(&p->leader, &p->proposals);
    p->leader.measures_distance = config->measures_distance;
    p->leader.is_delegated = config->is_delegated;
    p->leader.is_reported = config->is_reported;
    p->leader.context = config->context;
    replica_init(&p->replica, &p->held, p->self);
    if (p->held.bytes_max / 4 < FETCHED_BYTES_MAX)
        p->replica.fetcher.early.bytes_max = p->held.bytes_max / 4;
    p->replica.is_blank = config->is_blank;
    read_lease_init(&p->lease, config->life);
    p->replica.decided = p->replica.applied = p->replica.hinted = recovered->applied;
    p->replica.checkpointed = recovered->checkpointed;
    p->replica.time_ns = recovered->time_ns;
    replica_follow_clocks(&p->replica, &p->configuration);
    recover_pvalues(p, recovered);
    p->delegation.inherited = p->held.last;
    p->round_max = p->acceptor.promised.round;
    if (config->may_have_reported &&
        witness_must_recover(&p->configuration, p->acceptor.promised, recovered->applied))
        p->acceptor.recovering_until_ns = now_ns + WITNESS_RECOVERY_NS;

    struct prng prng = {config->seed ^ now_ns};
    reader_init(&p->reader, prng_next(&prng));
    detector_init(&p->detector, prng_next(&prng), p->self, now_ns);
    return p;
}

void paxos_deinit(struct paxos *p)
{
    leader_stop(&p->leader);
    pvalue_table_clear(&p->held);
    pvalue_table_clear(&p->proposals);
    fetcher_deinit(&p->replica.fetcher);
    requests_deinit(&p->replica.requests);
}

/* ---- votes that are reported before their sync ---- */

/* A node reports a vote only if, after a crash, it would know that it has to recover. So its disk
 * must hold a promise, and show that all slots before the last change of voters are decided. The
 * voters of a slot are known up to WINDOW slots above the applied one. */
static uint64_t reportable_through(const struct paxos *p)
{
    if (p->config.is_arbiter) /* it has no session with which to recover */
        return 0;
    if (p->acceptor.first_persist > p->durable)
        return 0;
    if (p->replica.remembered + 1 < p->configuration.from || p->told_persist > p->durable)
        return 0;
    return p->replica.applied + WINDOW;
}

static struct witness_view witness_view_of(const struct paxos *p)
{
    return (struct witness_view){.configuration = &p->configuration,
                                 .held = &p->held,
                                 .promised = p->acceptor.promised,
                                 .decided = p->replica.decided,
                                 .limit = reportable_through(p),
                                 .self = p->self};
}

static void note_author(struct paxos *p, uint32_t author, const struct pvalue *vote,
                        const struct witness_view *v)
{
    witness_on_vote(&p->witness, author, vote->slot, v);
    if (p->config.asks_sync && p->config.asks_sync(vote->command))
        witness_on_sync_request(&p->witness, author, vote->slot, v);
}

static void note_authors(struct paxos *p, const struct message *m)
{
    if (!p->config.is_reported || ballot_cmp(m->p2a.ballot, p->acceptor.promised) != 0)
        return;
    struct witness_view v = witness_view_of(p);
    for (uint32_t i = 0; i < m->p2a.count; i++) {
        const struct pvalue *offered = &m->p2a.pvalues[i];
        if (command_is_noop(offered->command))
            continue;
        uint32_t author = configuration_seat(&p->configuration, offered->command->node);
        if (author < MEMBERS_MAX && p->config.is_reported(p->config.context, offered->command))
            note_author(p, author, offered, &v);
    }
}

const struct command *paxos_command(const struct paxos *p, uint64_t slot)
{
    const struct pvalue *v = slot <= p->witness.passed ? pvalue_table_get(&p->held, slot) : NULL;
    return v ? v->command : NULL;
}

/* ---- messages ---- */

static void collect(struct paxos *p, uint64_t through)
{
    if (through > p->replica.checkpointed)
        through = p->replica.checkpointed;
    if (through <= p->collect_through)
        return;
    p->collect_through = through;
    outbox_collect(&p->box, through);
}

static void on_p2a(struct paxos *p, uint32_t from, const struct message *m)
{
    fetcher_on_proposal(&p->replica.fetcher, from, m, p->now_ns);
    paxos_saw_round(p, m->p2a.ballot);
    election_follow(p, from, m->p2a.ballot);
    for (uint32_t i = 0; i < m->p2a.count; i++)
        replica_hint_for(&p->replica, m->p2a.pvalues[i].slot, &p->box);
    if (m->p2a.count > 0)
        replica_on_proposal(&p->replica, m->p2a.pvalues[m->p2a.count - 1].slot, p->now_ns);
    acceptor_on_p2a(&p->acceptor, from, m, p->replica.decided, &p->box);
    if (p->configuration.members[from] == m->p2a.ballot.leader)
        read_lease_on_p2a(&p->lease, m);
    replica_on_decided(&p->replica, from, m->p2a.ballot, m->p2a.decided_through, &p->box);
    note_authors(p, m);
    if (m->p2a.deciders != 0) {
        struct witness_view v = witness_view_of(p);
        delegation_on_p2a(&p->delegation, m, p->config.life, &p->witness, &v);
    }
}

static void on_p2b(struct paxos *p, uint32_t from, const struct message *m)
{
    paxos_saw_round(p, m->p2b.promised);
    if (!paxos_leads(p) || ballot_cmp(m->p2b.asked, p->leader.ballot) != 0)
        return;
    if (ballot_cmp(m->p2b.promised, m->p2b.asked) == 0)
        leader_on_p2b(&p->leader, from, m, p->now_ns);
    else
        election_on_preemption(p, m->p2b.promised);
}

/* What the leader is told is decided here: no slot that could be the last before a change which is
 * not yet known here. So whoever says that it knows of all before a change knows of the change. */
static uint64_t decided_to_tell(const struct paxos *p)
{
    uint64_t last = p->replica.applied + WINDOW - 1;
    return p->replica.decided < last ? p->replica.decided : last;
}

/* Who leaves with a change of voters may stop once the leader has heard that most of the new ones
 * know of all decisions before. Nobody else may be left who can tell: they must not forget it. So
 * they say it only once it is on disk, which may take long: the lease is not to wait for that, and
 * is answered at once. */
static void answer_heartbeat(struct paxos *p, uint32_t from, struct message *answer)
{
    uint64_t change = p->configuration.from;
    bool is_told = change > 1 && replica_remember(&p->replica, change - 1, &p->box);
    if (is_told)
        p->told_persist = p->box.persists;
    uint64_t lived = p->acceptor.first_persist; /* a node that gave a lease has lived: see there */
    if (is_told)
        outbox_send_after(&p->box, UINT32_C(1) << from, p->told_persist, answer);
    bool is_durable = p->told_persist <= p->durable;
    if (!is_durable && answer->heartbeat_ack.decided_through + 1 >= change)
        answer->heartbeat_ack.decided_through = change - 2;
    outbox_send_after(&p->box, UINT32_C(1) << from, lived, answer);
}

/* A replaced leader must not move the base past a voter that has been elected since. */
static bool is_from_leader(const struct paxos *p, uint32_t from)
{
    return from == p->leader_index && ballot_cmp(p->following, p->acceptor.promised) >= 0;
}

static struct standby_report follow_standby(struct paxos *p, uint32_t from, const struct message *m)
{
    if (is_from_leader(p, from) && ballot_cmp(m->heartbeat.ballot, p->following) == 0) {
        p->lease_refusals = m->heartbeat.lease_refusals;
        base_on_heartbeat(&p->base, &m->heartbeat.standby);
        if (p->config.is_arbiter)
            base_raise(&p->base, &p->replica, m->heartbeat.standby.base, &p->box);
    }
    return p->config.is_arbiter ? base_report_of_arbiter(&p->base)
                                : base_report_mark(&p->base, &p->replica, p->durable, &p->box);
}

static void on_heartbeat(struct paxos *p, uint32_t from, const struct message *m)
{
    struct ballot ballot = m->heartbeat.ballot;
    paxos_saw_round(p, ballot);
    election_follow(p, from, ballot);
    replica_on_decided(&p->replica, from, ballot, m->heartbeat.decided_through, &p->box);
    if (!p->config.is_arbiter)
        collect(p, m->heartbeat.collect_through);
    struct standby_report standby = follow_standby(p, from, m);
    bool is_granted =
        acceptor_on_heartbeat(&p->acceptor, ballot, m->heartbeat.lease_ns, p->now_ns, &p->box);
    struct message answer = {.kind = MESSAGE_HEARTBEAT_ACK,
                             .heartbeat_ack = {.ballot = ballot,
                                               .promised = p->acceptor.promised,
                                               .sent_ns = m->heartbeat.sent_ns,
                                               .granted = is_granted,
                                               .has_faster_links = election_has_faster_links(p),
                                               .decided_through = decided_to_tell(p),
                                               .checkpointed = p->replica.checkpointed,
                                               .trip_ns = election_trip_ns(p),
                                               .standby = standby,
                                               .wall_ns = p->wall_ns}};
    if (!p->replica.is_blank)
        answer.heartbeat_ack.undecided = delegation_undecided(&p->delegation, p->replica.decided);
    answer_heartbeat(p, from, &answer);
}

static void on_heartbeat_ack(struct paxos *p, uint32_t from, const struct message *m)
{
    paxos_saw_round(p, m->heartbeat_ack.promised);
    if (!paxos_leads(p) || ballot_cmp(m->heartbeat_ack.ballot, p->leader.ballot) != 0)
        return;
    struct leader_view v = paxos_leader_view(p);
    /* A decider is often slightly ahead. Fetch from it only what it has reported before. */
    uint64_t decided = m->heartbeat_ack.decided_through;
    if (decided <= p->leader.delegator.through && decided > p->leader.members_decided[from])
        decided = p->leader.members_decided[from];
    leader_on_heartbeat_ack(&p->leader, from, m, &v);
    if (p->box.sources >> from & 1)
        replica_on_others_decided(&p->replica, from, decided);
    election_on_preemption(p, m->heartbeat_ack.promised);
}

static void on_submit(struct paxos *p, uint32_t from, const struct message *m)
{
    if (!paxos_leads(p))
        return; /* the origin hears of the leader and sends it there */
    for (uint32_t i = 0; i < m->submit.count; i++) {
        if (m->submit.commands[i]->node == p->configuration.members[from])
            intake_put(&p->leader.intake, from, m->submit.commands[i],
                       p->leader.members_decided[from]);
    }
}

static void answer_read(struct paxos *p, uint32_t to, uint64_t id, bool ok)
{
    struct message answer = {.kind = MESSAGE_READ_ACK,
                             .read_ack = {.id = id, .slot = p->replica.decided, .ok = ok}};
    outbox_send(&p->box, UINT32_C(1) << to, &answer);
}

/* The leader's decided slot is not a valid read index yet. */
static bool must_reads_wait(const struct paxos *p)
{
    return p->config.asks_majority || p->leader.delegator.through > p->replica.decided;
}

static void queue_read(struct paxos *p, uint32_t member, uint64_t id)
{
    read_round_ask(&p->leader.round, member, id, p->leader.beat_ns, p->leader.delegator.through);
}

static void on_read(struct paxos *p, uint32_t from, const struct message *m)
{
    struct leader_view v = paxos_leader_view(p);
    bool may_serve = leader_may_serve(&p->leader, &v);
    if (may_serve && must_reads_wait(p))
        queue_read(p, from, m->read.id);
    else
        answer_read(p, from, m->read.id, may_serve);
}

static void on_lease_ask(struct paxos *p, uint32_t from, const struct message *m)
{
    if (p->config.asks_majority) /* it may have no clock to hold a lease by */
        return;
    if (!paxos_leads(p) || ballot_cmp(m->lease_ask.ballot, p->leader.ballot) != 0)
        return;
    struct leader_view v = paxos_leader_view(p);
    leader_on_lease_ask(&p->leader, from, m, &v, &p->box);
}

static void on_lease_grant(struct paxos *p, uint32_t from, const struct message *m)
{
    election_follow(p, from, m->lease_grant.ballot);
    bool is_followed = p->leader_index == from && from != p->self &&
                       ballot_cmp(p->following, m->lease_grant.ballot) == 0;
    if (is_followed)
        read_lease_on_grant(&p->lease, m, p->now_ns, &p->box);
}

static void on_lease_ack(struct paxos *p, uint32_t from, const struct message *m)
{
    if (m->lease_ack.ballot.leader != p->config.node)
        delegation_on_lease_ack(&p->delegation, from, p->configuration.members[from], m);
    if (!paxos_leads(p) || ballot_cmp(m->lease_ack.ballot, p->leader.ballot) != 0)
        return;
    read_holders_on_ack(&p->leader.holders, from, m->lease_ack.life, m->lease_ack.through,
                        p->now_ns);
}

static void on_departure(struct paxos *p, uint32_t from, uint64_t life)
{
    departures_on_notice(&p->departures, from,
                         (struct departure){p->configuration.members[from], life, p->now_ns});
    if (paxos_leads(p))
        read_holders_on_ack(&p->leader.holders, from, life, READ_ACKED_ALL, p->now_ns);
}

/* The replica would take these slots for a useless fetch of its own, and delay the next one. */
static bool is_for_comparison(const struct paxos *p, uint32_t from, const struct message *m)
{
    uint32_t count = m->decisions.count;
    return comparison_is_fetching(&p->links.comparison, from) && count > 0 &&
           m->decisions.pvalues[count - 1].slot <= p->replica.decided;
}

/* An arbiter cannot install a snapshot. It skips the slots that have left the leader's log, which
 * the leader's checkpoint covers. Its base on disk can be months old. */
static void on_decisions(struct paxos *p, uint32_t from, const struct message *m)
{
    if (!p->config.is_arbiter || m->decisions.slot_first <= p->replica.decided + 1) {
        replica_on_decisions(&p->replica, from, m, &p->box);
    } else if (is_from_leader(p, from)) {
        base_raise(&p->base, &p->replica, m->decisions.slot_first - 1, &p->box);
        fetcher_reset(&p->replica.fetcher);
    }
}

/* A light member takes no part in elections and supplies no slots, because its log need not contain
 * file data. It ignores such requests, and the others would ignore its replies. */
static bool uses_light_member(const struct paxos *p, uint32_t from, enum message_kind kind)
{
    if (kind == MESSAGE_PREVOTE || kind == MESSAGE_P1A || kind == MESSAGE_FETCH)
        return p->configuration.light >> p->self & 1;
    if (kind == MESSAGE_PREVOTE_ACK || kind == MESSAGE_P1B || kind == MESSAGE_DECISIONS)
        return p->configuration.light >> from & 1;
    return false;
}

static void on_message(struct paxos *p, uint32_t from, const struct message *m)
{
    if (from >= MEMBERS_MAX ||
        p->configuration.members[from] == 0) /* the sender has no seat here */
        return;
    p->heard_ns[from] = p->now_ns;
    if (uses_light_member(p, from, m->kind))
        return;
    switch (m->kind) {
    case MESSAGE_PREVOTE:
    case MESSAGE_PREVOTE_ACK:
    case MESSAGE_P1A:
    case MESSAGE_P1B:
    case MESSAGE_RELEASE:
        election_on_message(p, from, m);
        break;
    case MESSAGE_P2A:
        if (!base_is_full(&p->base, &p->replica))
            on_p2a(p, from, m);
        break;
    case MESSAGE_P2B:
        on_p2b(p, from, m);
        break;
    case MESSAGE_DECIDED:
        election_follow(p, from, m->decided.ballot);
        replica_on_decided(&p->replica, from, m->decided.ballot, m->decided.through, &p->box);
        break;
    case MESSAGE_HEARTBEAT:
        on_heartbeat(p, from, m);
        break;
    case MESSAGE_HEARTBEAT_ACK:
        on_heartbeat_ack(p, from, m);
        break;
    case MESSAGE_SUBMIT:
        on_submit(p, from, m);
        break;
    case MESSAGE_READ:
        on_read(p, from, m);
        break;
    case MESSAGE_READ_ACK:
        reader_on_ack(&p->reader, m, p->now_ns, &p->box);
        break;
    case MESSAGE_FETCH:
        replica_on_fetch(&p->replica, from, m, &p->box);
        break;
    case MESSAGE_DECISIONS:
        if (!is_for_comparison(p, from, m))
            on_decisions(p, from, m);
        break;
    case MESSAGE_LEASE_ASK:
        on_lease_ask(p, from, m);
        break;
    case MESSAGE_LEASE_GRANT:
        on_lease_grant(p, from, m);
        break;
    case MESSAGE_LEASE_ACK:
        on_lease_ack(p, from, m);
        if (m->lease_ack.through == READ_ACKED_ALL)
            on_departure(p, from, m->lease_ack.life);
        break;
    case MESSAGE_HELD:
        witness_on_report(&p->witness, from, m);
        break;
    case MESSAGE_KIND_COUNT:
        break;
    }
    if (from != p->self)
        election_compare_links(p, from, m);
}

/* ---- the other events ---- */

static void on_applied(struct paxos *p, uint64_t applied, uint64_t checkpointed)
{
    replica_on_applied(&p->replica, applied, checkpointed);
    pvalue_table_advance(&p->held, p->replica.applied);
    pvalue_table_advance(&p->proposals, p->replica.applied);
}

static void on_tick(struct paxos *p, bool is_store_idle)
{
    departures_on_tick(&p->departures, p->now_ns);
    replica_on_tick(&p->replica, p->durable, is_store_idle, p->now_ns);
    election_on_tick(p);
    if (!paxos_leads(p))
        replica_resend_lost(&p->replica, p->leader_index, p->following, p->now_ns, &p->box);
    replica_hint(&p->replica, p->now_ns, &p->box);
    read_lease_on_tick(&p->lease, p->now_ns, &p->box);
}

static void on_installed(struct paxos *p, const struct event *event)
{
    uint64_t slot = event->installed.slot;
    if (p->role != ROLE_FOLLOWER)
        election_resign(p);
    replica_on_installed(&p->replica, slot, event->installed.time_ns, &p->box);
    pvalue_table_advance(&p->held, slot);
    pvalue_table_advance(&p->proposals, slot);
    collect(p, slot);
    read_lease_drop(&p->lease, &p->box);
    requests_resend_all(&p->replica.requests); /* which of them were decided nobody will tell */
    paxos_configure(p, event->installed.configuration);
}

static void note_serving(struct paxos *p, bool is_serving)
{
    if (is_serving == p->leader.is_serving)
        return;
    p->leader.is_serving = is_serving;
    outbox_note(&p->box, is_serving ? NOTE_SERVING : NOTE_LEASE_LOST, p->leader.ballot,
                p->replica.decided);
}

/* The reads, own ones included, that a majority has vouched for since they came. */
static void serve_round(struct paxos *p, const struct leader_view *v)
{
    struct read_round *round = &p->leader.round;
    if (p->reader.wanted > p->reader.ready)
        queue_read(p, p->self, p->reader.wanted);
    uint64_t confirmed_ns =
        p->config.asks_majority ? leader_confirmed_ns(&p->leader, v) : UINT64_MAX;
    uint64_t cleared_ns = round->open ? delegator_cleared_ns(&p->leader.delegator, v->decided) : 0;
    uint32_t seat;
    while ((seat = read_round_take(round, confirmed_ns, v->decided, cleared_ns)) < MEMBERS_MAX) {
        uint64_t id = round->asked[seat].id;
        if (seat == p->self)
            reader_serve(&p->reader, id, p->replica.decided, &p->box);
        else
            answer_read(p, seat, id, true);
    }
    if (!p->config.asks_majority && p->reader.wanted > p->reader.ready)
        queue_read(p, p->self, p->reader.wanted); /* those that came during the wait */
    if (read_round_is_unconfirmed(round, confirmed_ns))
        leader_ask_round(&p->leader, v, &p->box);
}

static void flush_leader(struct paxos *p)
{
    struct leader_view v = paxos_leader_view(p);
    leader_flush(&p->leader, &v, &p->replica.requests, &p->box);
    bool is_serving = leader_may_serve(&p->leader, &v);
    note_serving(p, is_serving);
    if (is_serving && !must_reads_wait(p))
        reader_serve(&p->reader, p->reader.wanted, p->replica.decided, &p->box);
    if (is_serving)
        serve_round(p, &v);
}

/* At once: what is held is pending already, though not yet on disk. */
static void acknowledge(struct paxos *p)
{
    uint32_t leader = configuration_seat(&p->configuration, p->lease.ack_ballot.leader);
    uint32_t to = UINT32_C(1) << leader | (p->delegation.deciders & p->box.others);
    p->delegation.deciders = 0;
    if (leader < MEMBERS_MAX && leader != p->self)
        read_lease_acknowledge(&p->lease, &p->held, p->replica.decided, to, &p->box);
}

static void announce_departure(struct paxos *p)
{
    if (!p->box.others || p->following.round == 0 ||
        !departures_take_notice(&p->departures, p->now_ns))
        return;
    struct message m = {
        .kind = MESSAGE_LEASE_ACK,
        .lease_ack = {.ballot = p->following, .life = p->config.life, .through = READ_ACKED_ALL}};
    outbox_send(&p->box, p->box.others, &m);
}

static void on_flush(struct paxos *p)
{
    announce_departure(p);
    if (paxos_leads(p)) {
        flush_leader(p);
    } else if (p->config.is_arbiter) {
        if (!p->base.heard.is_used || base_is_full(&p->base, &p->replica))
            p->replica.known = p->replica.decided; /* fetch nothing */
    } else if (p->leader_index < MEMBERS_MAX) {
        replica_forward(&p->replica, p->leader_index, p->now_ns, &p->box);
        reader_flush(&p->reader, p->leader_index, p->now_ns, &p->box);
        if (!replica_needs_snapshot(&p->replica) && !p->config.asks_majority)
            read_lease_ask(&p->lease, p->leader_index, p->following, p->now_ns, &p->box);
    }
    struct witness_view v = witness_view_of(p);
    witness_flush(&p->witness, &v, &p->box);
    acknowledge(p);
    uint32_t asker = configuration_seat(&p->configuration, p->acceptor.answer_ballot.leader);
    if (asker < MEMBERS_MAX)
        acceptor_flush(&p->acceptor, asker, &p->box);
    replica_fetch(&p->replica, p->leader_index, p->now_ns, &p->box);
}

/* The next decision this node may conclude as the leader; NULL: none. */
static const struct pvalue *next_decision(struct paxos *p)
{
    if (!paxos_leads(p) || p->leader.slot_in <= p->replica.decided + 1)
        return NULL;
    struct leader_view v = paxos_leader_view(p);
    return leader_decision(&p->leader, p->replica.decided + 1, &v, &p->box);
}

/* What several events can make true. */
static void conclude(struct paxos *p)
{
    if (replica_knows_more(&p->replica))
        replica_advance(&p->replica, &p->box);
    if (paxos_leads(p))
        election_check_decided(p);
    const struct pvalue *chosen;
    while ((chosen = next_decision(p)) != NULL) {
        struct pvalue decided = *chosen;
        replica_decide(&p->replica, &decided, &p->box);
    }
    /* Who loses its seat by this slot is told before the store applies it: later nobody would. */
    if (paxos_leads(p) && p->replica.decided == p->configuration.from)
        leader_announce(&p->leader, p->replica.decided, &p->box);
    if (p->role != ROLE_FOLLOWER)
        election_check_promise(p);
    struct witness_view v = witness_view_of(p);
    witness_advance(&p->witness, &v);
    uint64_t delegated = delegation_decided(&p->delegation, &p->witness, &v);
    if (delegated > v.decided && !p->replica.is_blank)
        replica_on_decided(&p->replica, p->self, p->delegation.ballot, delegated, &p->box);
}

/* An arbiter has no files to serve, and could not recover a vote that it reported before the sync.
 * Its log must keep every vote that it does not know to be decided. */
static void assert_arbiter_invariants(const struct paxos *p)
{
    ASSERT(p->role == ROLE_FOLLOWER);
    ASSERT(p->base.slot <= p->replica.decided);
    DEBUG_ASSERT(!read_lease_is_valid(&p->lease, p->now_ns));
    DEBUG_ASSERT(p->witness.own.through <= p->replica.decided);
}

/* Without a seat a node only hears what its own store did. */
static bool is_for_members(enum event_kind kind)
{
    return kind == EVENT_TICK || kind == EVENT_MESSAGE || kind == EVENT_FLUSH ||
           kind == EVENT_HANDOVER;
}

void paxos_step(struct paxos *p, const struct event *event, struct effects *out)
{
    if (event->now_ns > p->now_ns)
        p->now_ns = event->now_ns;
    p->wall_ns = event->wall_ns;
    p->durable = event->durable;
    p->box.out = out;
    p->box.transit = event->transit;
    if (p->replica.decided < p->recovered)
        replica_recall(&p->replica, p->recovered, &p->box);
    if (!paxos_has_seat(p) && is_for_members(event->kind))
        return;
    switch (event->kind) {
    case EVENT_TICK:
        p->base.log_percent = p->config.is_arbiter ? event->log_percent : 0;
        lease_length_on_tick(&p->leader.lease_length, p->now_ns);
        on_tick(p, event->is_store_idle);
        read_lease_on_reads(&p->lease, event->user_reads, event->distant_reads, p->now_ns);
        break;
    case EVENT_MESSAGE:
        on_message(p, event->message.from, event->message.message);
        break;
    case EVENT_SUBMIT:
        requests_submit(&p->replica.requests, event->submit);
        break;
    case EVENT_READ:
        reader_on_read(&p->reader, event->read);
        break;
    case EVENT_APPLIED:
        on_applied(p, event->applied.applied, event->applied.checkpointed);
        break;
    case EVENT_FLUSH:
        on_flush(p);
        break;
    case EVENT_HANDOVER:
        election_hand_over(p);
        break;
    case EVENT_STOP:
        p->departures.since_ns = p->now_ns;
        p->departures.is_stopping = true;
        read_lease_end(&p->lease, &p->box);
        break;
    case EVENT_CONFIGURE:
        paxos_configure(p, event->configure);
        break;
    case EVENT_INSTALLED:
        on_installed(p, event);
        break;
    case EVENT_RECOVERED:
        p->acceptor.recovering_until_ns = 0;
        break;
    }
    if (paxos_has_seat(p))
        conclude(p);
    if (p->config.is_arbiter)
        assert_arbiter_invariants(p);
    sync_pace_note(&p->syncs, p->box.persists, p->durable, p->now_ns);
}

void paxos_view(const struct paxos *p, struct paxos_view *view)
{
    struct leader_view v = paxos_leader_view(p);
    bool has_leader = p->leader_index < MEMBERS_MAX;
    bool is_serving = leader_may_serve(&p->leader, &v);
    *view = (struct paxos_view){
        .role = p->role,
        .ballot = p->following,
        .leader = has_leader ? p->configuration.members[p->leader_index] : 0,
        .promised = p->acceptor.promised,
        .decided = p->replica.decided,
        .applied = p->replica.applied,
        .passed = p->witness.passed,
        .chosen = p->witness.chosen,
        .slot_in = paxos_leads(p) ? p->leader.slot_in : 0,
        .is_serving = is_serving,
        .serving_until_ns =
            is_serving && !p->config.asks_majority ? leader_lease_until_ns(&p->leader, &v) : 0,
        .delegated = p->leader.delegator.through,
        .collect_through = p->config.is_arbiter ? p->base.slot : p->collect_through,
        .submits = p->replica.requests.count,
        .slots_held = p->held.count,
        .bytes_held = p->held.bytes,
        .configuration = p->configuration,
        .needs_snapshot = replica_needs_snapshot(&p->replica),
        .standby = p->base.heard,
        .lease_refusals = p->lease_refusals,
        .departed = p->departures.recent,
        .is_stopping = p->departures.is_stopping,
    };
    if (read_lease_is_valid(&p->lease, p->now_ns)) {
        view->lease.until_ns = p->lease.until_ns;
        view->lease.bound = p->lease.bound;
    }
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        view->members[i].decided = p->leader.members_decided[i];
        view->members[i].checkpointed = p->leader.members_checkpointed[i];
        view->members[i].heard_ns = p->heard_ns[i];
        view->members[i].lease_until_ns = p->leader.holders.at[i].until_ns;
    }
}

uint64_t paxos_wall_ns(const struct paxos *p)
{
    struct leader_view v = paxos_leader_view(p);
    return paxos_leads(p) ? leader_wall_ns(&p->leader, &v) : 0;
}

uint64_t paxos_lag_ns(const struct paxos *p)
{
    struct leader_view v = paxos_leader_view(p);
    return paxos_leads(p) ? leader_lag_ns(&p->leader, &v) : 0;
}
