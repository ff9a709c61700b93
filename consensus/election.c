/* consensus/election.c: who leads: the detector, the scout and the lease together (PMMC §3). */
#include "base/assert.h"
#include "consensus/paxos_node.h"

/* Slots that a candidate may lack. A leader proposes nothing before it has fetched them: with more,
 * all would wait for it, while whoever has them could lead at once. */
enum { LACKING_MAX = WINDOW };

#define SYNC_NS_MAX (3 * NS_PER_S) /* nobody waits for longer on account of slow disks */
#define DONOR_SILENT_NS (3 * NS_PER_S)

void paxos_saw_round(struct paxos *p, struct ballot ballot)
{
    if (ballot.round > p->round_max)
        p->round_max = ballot.round;
}

struct leader_view paxos_leader_view(const struct paxos *p)
{
    return (struct leader_view){.decided = p->replica.decided,
                                .applied = p->replica.applied,
                                .now_ns = p->now_ns,
                                .wall_ns = p->wall_ns,
                                .configuration = &p->configuration,
                                .promised = p->scout.done,
                                .heard_ns = p->heard_ns,
                                .lowest_mark = p->base.heard.lowest_mark,
                                .stopping = p->departures.stopping,
                                .self = p->self};
}

/* What this node could propose in: who governs the slots after these it does not know yet. */
struct in_play paxos_in_play(const struct paxos *p)
{
    uint64_t first = p->replica.decided + 1, last = p->replica.applied + WINDOW;
    return (struct in_play){&p->configuration, first, last > first ? last : first};
}

static uint32_t other_data_voters(const struct paxos *p)
{
    return p->configuration.voters & ~p->configuration.arbiters & p->box.others;
}

/* Beside an arbiter, the only donor can be lost. No other node could then lead, and phase 1 may
 * still find the votes for the missing slots. */
static bool must_await_snapshot(const struct paxos *p)
{
    const struct replica *r = &p->replica;
    if (!replica_needs_snapshot(r))
        return false;
    for (uint32_t donors = other_data_voters(p); donors != 0; donors &= donors - 1)
        if (p->now_ns < p->heard_ns[__builtin_ctz(donors)] + DONOR_SILENT_NS)
            return true;
    return r->is_blank || !p->configuration.arbiters;
}

/* A voter that can do the work. */
static bool may_run(const struct paxos *p)
{
    if (p->config.is_arbiter)
        return false;
    const struct configuration *c = &p->configuration;
    uint32_t voters = configuration_voters(c, p->replica.decided + 1) | c->voters;
    return (voters & UINT32_C(1) << p->self) && !must_await_snapshot(p) &&
           !replica_is_stuck(&p->replica);
}

/* ---- one election at a time, however slow the disks are ---- */

/* A candidate that may still win: it got this node's promise, or a leader's hand-over. Until then
 * this node neither runs nor says that it would promise to another. Else candidates would take each
 * other's promises away for as long as the disks are slow. */
static bool waits_for_candidate(const struct paxos *p)
{
    return p->now_ns < p->candidate_until_ns && ballot_cmp(p->candidate, p->following) > 0;
}

/* The others' disks may be as slow as the own one: a promise there, and a vote. */
static void wait_for_candidate(struct paxos *p, struct ballot candidate)
{
    uint64_t sync_ns = sync_pace_ns(&p->syncs);
    if (sync_ns > SYNC_NS_MAX)
        sync_ns = SYNC_NS_MAX;
    detector_wait(&p->detector, p->now_ns + 2 * sync_ns);
    if (ballot_cmp(candidate, p->candidate) != 0)
        p->candidate_since_ns = p->now_ns;
    p->candidate = candidate;
    p->candidate_until_ns = p->detector.deadline_ns;
}

/* The promise counts once it is on disk, and its candidate hears of it only then. */
static void check_promise_on_disk(struct paxos *p)
{
    bool is_pending = p->acceptor.promise_persist > p->durable;
    if (is_pending && ballot_cmp(p->acceptor.promised, p->following) > 0)
        wait_for_candidate(p, p->acceptor.promised);
}

/* On a slow link, phase 1 waits behind the data of the former leader's last commands. */
static void check_link_to_candidate(struct paxos *p)
{
    if (!waits_for_candidate(p))
        return;
    uint32_t seat = configuration_seat(&p->configuration, p->candidate.leader);
    if (voter_links_excuse_candidate(p->box.transit, seat, p->candidate_since_ns, p->now_ns))
        wait_for_candidate(p, p->candidate);
}

/* Neither leads nor wants to. */
static void stand_back(struct paxos *p)
{
    if (paxos_leads(p)) {
        leader_stop(&p->leader);
        p->leader_index = MEMBERS_MAX;
        requests_resend_all(&p->replica.requests);
        reader_restart(&p->reader);
    }
    scout_stop(&p->scout);
    pvalue_table_clear(&p->proposals);
    p->role = ROLE_FOLLOWER;
}

/* Lead no longer, then let the acceptors promise @successor although the leases still run. Whoever
 * is elected early must know the read leases that are out. */
static void release(struct paxos *p, struct ballot successor)
{
    struct message m = {.kind = MESSAGE_RELEASE,
                        .release = {.ballot = p->leader.ballot, .successor = successor}};
    read_holders_tell(&p->leader.holders, &p->configuration, p->self, p->now_ns, &m, &p->box);
    stand_back(p);
    lease_release(&p->acceptor.lease, &m, p->now_ns);
    outbox_send(&p->box, p->box.others, &m);
}

/* PMMC: a preempted leader does not run again at once; it waits for the detector. What leases it
 * got would keep the winner waiting: of two candidates at the same moment one leads, until it finds
 * that the other has promised itself more. */
static void lose(struct paxos *p, struct ballot to)
{
    outbox_note(&p->box, NOTE_PREEMPTED, to, 0);
    if (paxos_leads(p))
        release(p, to);
    else
        stand_back(p);
    detector_lost(&p->detector, p->now_ns);
}

static bool lacks_much(uint64_t decided, uint64_t decided_elsewhere)
{
    return decided_elsewhere > decided && decided_elsewhere - decided > LACKING_MAX;
}

static struct ballot next_ballot(const struct paxos *p, uint32_t member)
{
    uint64_t round = p->round_max;
    if (p->acceptor.promised.round > round)
        round = p->acceptor.promised.round;
    ASSERT(round <
           2 * ROUND_MAX); /* messages bring at most ROUND_MAX, and each election one more */
    return (struct ballot){round + 1, p->configuration.members[member]};
}

/* The number of voters with a lower member index that could succeed @leader. */
static uint32_t rank_among_successors(const struct paxos *p, uint64_t leader)
{
    const struct configuration *c = &p->configuration;
    uint32_t rank = 0;
    for (uint32_t i = 0; i < p->self; i++)
        rank += ((c->voters & ~c->arbiters) >> i & 1) && c->members[i] != leader;
    return rank;
}

static void ask_for_votes(struct paxos *p)
{
    if (p->role == ROLE_FOLLOWER) {
        outbox_note(&p->box, NOTE_SUSPECT, p->following, 0);
        p->role = ROLE_CANDIDATE;
        p->leader_index = MEMBERS_MAX;
    }
    scout_prevote(&p->scout, next_ballot(p, p->self), p->replica.decided, &p->box);
    const struct lease_given *lease = &p->acceptor.lease;
    if (lease_permits(lease, p->scout.ballot, p->now_ns))
        detector_wait_briefly(&p->detector, p->now_ns);
    else
        detector_wait_for_lease(&p->detector, lease->until_ns,
                                rank_among_successors(p, lease->ballot.leader));
}

/* Who may not run asks the same question: the answers tell what was decided, and from whom it can
 * be fetched, also where the leader is a node that this one has not heard of yet. */
static void ask_what_was_decided(struct paxos *p)
{
    if (p->leader_index < MEMBERS_MAX)
        outbox_note(&p->box, NOTE_SUSPECT, p->following, 0);
    p->leader_index = MEMBERS_MAX;
    struct message m = {
        .kind = MESSAGE_PREVOTE,
        .prevote = {.ballot = next_ballot(p, p->self), .decided = p->replica.decided}};
    outbox_send(&p->box, p->box.others & p->box.sources, &m);
    detector_wait(&p->detector, p->now_ns);
}

/* Take @ballot, which no life of this node has used: it is above every promise, and it is promised,
 * durably, before the first p1a leaves. */
static void run_for(struct paxos *p, struct ballot ballot)
{
    ASSERT(ballot.leader == p->configuration.members[p->self]);
    if (!acceptor_promise(&p->acceptor, ballot, p->now_ns, &p->box))
        return;
    p->role = ROLE_CANDIDATE;
    paxos_saw_round(p, ballot);
    outbox_note(&p->box, NOTE_CANDIDATE, ballot, 0);
    scout_begin(&p->scout, ballot, p->replica.decided, p->now_ns, &p->box);
    wait_for_candidate(p, ballot);
}

/* The read leases that acceptors told of: this leader must respect them. */
static void inherit(struct paxos *p)
{
    const struct scout *s = &p->scout;
    struct read_holders *h = &p->leader.holders;
    for (uint32_t i = 0; i < s->reader_count; i++) {
        const struct lease_reader *r = &s->readers[i];
        if (r->node == p->config.node && r->life == p->config.life)
            continue; /* its own, dropped */
        if (departures_include(&p->departures, r->node, r->life))
            continue;
        bool is_own = r->node == p->config.node;
        uint32_t seat = is_own ? MEMBERS_MAX : configuration_seat(&p->configuration, r->node);
        if (r->until_ns > p->now_ns)
            read_holders_inherit(h, seat, r->life, r->until_ns);
    }
    if (s->readers_until_ns > p->now_ns)
        read_holders_inherit(h, MEMBERS_MAX, 0, s->readers_until_ns);
}

/* Clients' hosts send a new leader all that they wait for. What it adopted is to be proposed once:
 * above what was collected, since below it another value may have been decided. */
static void note_adopted(struct paxos *p)
{
    const struct pvalue_table *adopted = p->leader.proposals;
    uint64_t decided = p->replica.decided;
    if (p->leader.collected > decided)
        decided = p->leader.collected;
    for (uint64_t slot = decided + 1; slot <= adopted->last; slot++) {
        const struct pvalue *v = pvalue_table_get(adopted, slot);
        if (!v || command_is_noop(v->command))
            continue;
        uint32_t origin = configuration_seat(&p->configuration, v->command->node);
        if (origin == p->self)
            requests_note(&p->replica.requests, v->command, p->now_ns);
        else if (origin < MEMBERS_MAX)
            intake_note(&p->leader.intake, origin, v->command, slot);
    }
}

/* Its scout was adopted. */
static void become_leader(struct paxos *p)
{
    struct scout *s = &p->scout;
    replica_on_others_decided(&p->replica, s->collected_by, s->collected);
    if (s->collected <= p->replica.decided && replica_needs_snapshot(&p->replica))
        fetcher_reset(&p->replica.fetcher); /* the adopted votes cover every decided slot */
    if (lacks_much(p->replica.decided, s->collected) || /* its prevotes came from others */
        replica_needs_snapshot(&p->replica)) {
        stand_back(p);
        detector_lost(&p->detector, p->now_ns);
        return;
    }
    scout_go_on(s);
    p->role = ROLE_LEADER;
    p->following = s->ballot;
    p->leader_index = p->self;
    requests_resend_all(&p->replica.requests);
    reader_restart(&p->reader);
    read_lease_drop(&p->lease, &p->box); /* it serves as the leader */
    struct leader_view v = paxos_leader_view(p);
    leader_start(&p->leader, s->ballot, s->collected, p->replica.time_ns, &v, &p->box);
    note_adopted(p);
    inherit(p);
    outbox_note(&p->box, NOTE_LEADER, s->ballot, p->leader.adopted);
}

void election_follow(struct paxos *p, uint32_t from, struct ballot ballot)
{
    int order = ballot_cmp(ballot, p->following);
    bool is_over = order < 0 || ballot_cmp(ballot, p->released) <= 0;
    if (is_over || from == p->self || p->configuration.members[from] != ballot.leader)
        return;
    if (paxos_leads(p)) /* it was adopted, so this one no longer is */
        lose(p, ballot);
    if (p->scout.phase == SCOUT_PHASE1 && ballot_cmp(ballot, p->scout.ballot) > 0)
        lose(p, ballot);
    if (p->scout.phase == SCOUT_PREVOTE)
        stand_back(p);
    detector_heard(&p->detector, p->now_ns);
    p->followed_ns = p->now_ns;
    if (order == 0 && p->leader_index == from)
        return;
    p->following = ballot;
    p->leader_index = from;
    if (order != 0 || !replica_is_submit_in_transit(&p->replica, from, &p->box))
        requests_resend_all(&p->replica.requests);
    reader_restart(&p->reader);
    p->lease.ask_ns = p->now_ns;
    if (order != 0)
        comparison_reset(&p->links.comparison);
    outbox_note(&p->box, NOTE_FOLLOWING, ballot, 0);
}

/* ---- hand-over ---- */

static void hand_over_to(struct paxos *p, uint32_t successor)
{
    struct ballot next = next_ballot(p, successor);
    outbox_note(&p->box, NOTE_HANDOVER, next, 0);
    release(p, next);
    detector_wait(&p->detector, p->now_ns);
    paxos_saw_round(p, next);
    if (successor == p->self)
        run_for(p, next);
}

void election_on_preemption(struct paxos *p, struct ballot ballot)
{
    paxos_saw_round(p, ballot);
    if (ballot_cmp(ballot, p->leader.ballot) <= 0)
        return;
    /* Under a majority's leases no higher ballot can have been adopted: an acceptor came back with
     * a promise that led nowhere. It cannot vote until the ballot is higher than that. */
    struct leader_view v = paxos_leader_view(p);
    if (p->now_ns < leader_lease_until_ns(&p->leader, &v) && may_run(p))
        hand_over_to(p, p->self);
    else
        lose(p, ballot);
}

void election_check_decided(struct paxos *p)
{
    struct leader *l = &p->leader;
    while (l->checked < p->replica.decided) {
        const struct pvalue *decided = pvalue_table_get(&p->held, ++l->checked);
        if (!decided || !leader_is_contradicted(l, decided))
            continue;
        lose(p, next_ballot(p, p->self));
        return;
    }
}

void election_check_promise(struct paxos *p)
{
    bool is_running = paxos_leads(p) || p->scout.phase == SCOUT_PHASE1;
    if (is_running && ballot_cmp(p->acceptor.promised, p->scout.ballot) > 0)
        lose(p, p->acceptor.promised);
}

static bool is_connected(const struct paxos *p, uint32_t member)
{
    return p->heard_ns[member] != 0 && p->now_ns - p->heard_ns[member] <= 3 * HEARTBEAT_NS;
}

/* Who is new to the voters may not have applied the change: then it would not take over, while the
 * others wait for it. See decided_to_tell() in paxos.c. */
static bool knows_its_vote(const struct paxos *p, uint32_t member)
{
    const struct configuration *c = &p->configuration;
    return (c->voters_before >> member & 1) || p->leader.members_decided[member] + 1 >= c->from;
}

/* The best other voter of the newest configuration in the mask @fit; MEMBERS_MAX: none can take
 * over. */
static uint32_t choose_among(const struct paxos *p, uint32_t fit)
{
    const uint64_t *decided = p->leader.members_decided;
    fit &= ~p->configuration.arbiters;
    uint32_t best = MEMBERS_MAX;
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        bool is_voter = p->configuration.voters & fit & UINT32_C(1) << i;
        if (!is_voter || i == p->self || !is_connected(p, i) || !knows_its_vote(p, i) ||
            lacks_much(decided[i], p->replica.decided))
            continue;
        if (best == MEMBERS_MAX || decided[i] > decided[best])
            best = i;
    }
    return best;
}

static uint32_t choose_successor(const struct paxos *p)
{
    struct leader_view v = paxos_leader_view(p);
    uint32_t fit = leader_has_slow_links(&p->leader, &v) ? p->leader.links.faster : UINT32_MAX;
    uint32_t near = 0;
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        near |= (uint32_t)!leader_is_distant(&p->leader, i, &v) << i;
    fit &= ~p->departures.stopping;
    uint32_t best = choose_among(p, fit & near & ~p->departures.recent);
    if (best == MEMBERS_MAX)
        best = choose_among(p, fit & near);
    return best < MEMBERS_MAX ? best : choose_among(p, fit);
}

/* Who could take over has what this leader lacks, and for which all wait. */
static bool has_successor_with_all(const struct paxos *p)
{
    uint32_t best = choose_successor(p);
    return best < MEMBERS_MAX && p->leader.members_decided[best] >= p->leader.collected;
}

void election_hand_over(struct paxos *p)
{
    uint32_t best = paxos_leads(p) ? choose_successor(p) : MEMBERS_MAX;
    if (best < MEMBERS_MAX)
        hand_over_to(p, best);
}

void election_resign(struct paxos *p)
{
    election_hand_over(p);
    stand_back(p);
}

void election_on_configuration(struct paxos *p)
{
    if (p->scout.phase != SCOUT_PHASE1 && p->scout.phase != SCOUT_LEADING)
        return;
    struct in_play play = paxos_in_play(p);
    p->scout.retry_ns = p->now_ns;
    scout_on_tick(&p->scout, &play, p->now_ns, &p->box);
}

static void on_release(struct paxos *p, uint32_t from, const struct message *m)
{
    struct ballot successor = m->release.successor;
    if (p->configuration.members[from] != m->release.ballot.leader)
        return;
    lease_release(&p->acceptor.lease, m, p->now_ns);
    paxos_saw_round(p, successor);
    if (ballot_cmp(m->release.ballot, p->released) > 0)
        p->released = m->release.ballot;
    if (p->leader_index == from && ballot_cmp(p->following, m->release.ballot) == 0)
        p->leader_index = MEMBERS_MAX;
    wait_for_candidate(p, successor);
    bool is_mine = successor.leader == p->configuration.members[p->self];
    if (is_mine && !paxos_leads(p) && p->scout.phase != SCOUT_PHASE1 && may_run(p))
        run_for(p, successor);
}

/* ---- the messages for links/voter_links.h, and the handovers for links/leader_links.h ---- */

enum { ENTRY_BYTES = 64 }; /* approximate size of a pvalue in a message, besides its command */

static uint64_t bytes_of(const struct pvalue *pvalues, uint32_t count)
{
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < count; i++)
        bytes += ENTRY_BYTES + pvalues[i].command->size;
    return bytes;
}

/* A prevote serves as the ping: it changes no state, and its reply names the decided slot. */
static void ping(struct paxos *p, uint32_t to)
{
    if (to == 0)
        return;
    struct message m = {
        .kind = MESSAGE_PREVOTE,
        .prevote = {.ballot = next_ballot(p, p->self), .decided = p->replica.decided}};
    outbox_send(&p->box, to, &m);
}

uint64_t election_trip_ns(const struct paxos *p)
{
    struct quorum_peers peers = {other_data_voters(p),
                                 configuration_count(p->configuration.voters) / 2};
    return voter_links_trip_ns(&p->links, peers, p->now_ns);
}

/* A voter whose store lags may itself be the cause of the delay, so it does not compare. */
static void compare_on_heartbeat(struct paxos *p, const struct message *m)
{
    uint32_t voters = p->configuration.voters;
    uint32_t others = voters & ~(UINT32_C(1) << p->leader_index);
    bool may_replace = (voters >> p->self & 1) && configuration_is_majority(others, voters) &&
                       may_run(p) && !lacks_much(p->replica.applied, p->replica.decided);
    struct comparison_view v = {.delay_ns = may_replace ? m->heartbeat.delay_ns : 0,
                                .sync_ns = sync_pace_ns(&p->syncs),
                                .peers = may_replace ? others & p->box.others : 0,
                                .receivers = configuration_count(p->box.others & p->box.sources),
                                .leader = p->leader_index,
                                .transit = p->box.transit,
                                .now_ns = p->now_ns};
    uint32_t measured = may_replace && m->heartbeat.asks_trips ? other_data_voters(p) : 0;
    ping(p, voter_links_on_heartbeat(&p->links, &v, measured) & p->box.others);
}

static void compare_with_leader(struct paxos *p, const struct message *m)
{
    struct comparison *c = &p->links.comparison;
    if (m->kind == MESSAGE_HEARTBEAT)
        compare_on_heartbeat(p, m);
    else if (m->kind == MESSAGE_P2A)
        comparison_on_leader_bytes(c, bytes_of(m->p2a.pvalues, m->p2a.count));
    else if (m->kind == MESSAGE_DECISIONS)
        comparison_on_leader_bytes(c, bytes_of(m->decisions.pvalues, m->decisions.count));
}

static void compare_with_peer(struct paxos *p, uint32_t peer, const struct message *m)
{
    struct comparison *c = &p->links.comparison;
    if (m->kind == MESSAGE_PREVOTE_ACK) {
        uint64_t own = p->replica.decided, theirs = m->prevote_ack.decided;
        comparison_on_pong(c, peer, theirs < own ? theirs : own, p->now_ns);
    } else if (m->kind == MESSAGE_DECISIONS) {
        comparison_on_page(c, peer, bytes_of(m->decisions.pvalues, m->decisions.count),
                           m->decisions.slot_first, p->now_ns);
    }
    struct message fetch = {.kind = MESSAGE_FETCH};
    if (comparison_next_fetch(c, peer, p->now_ns, &fetch.fetch.first, &fetch.fetch.last))
        outbox_send(&p->box, UINT32_C(1) << peer, &fetch);
}

void election_compare_links(struct paxos *p, uint32_t from, const struct message *m)
{
    if (p->links.comparison.end_ns == 0 && m->kind != MESSAGE_HEARTBEAT)
        return;
    if (from == p->leader_index)
        compare_with_leader(p, m);
    else if (p->role == ROLE_FOLLOWER)
        compare_with_peer(p, from, m);
}

bool election_has_faster_links(const struct paxos *p)
{
    uint32_t faster = p->links.comparison.faster;
    return faster != 0 && !paxos_leads(p) &&
           configuration_is_majority(faster | UINT32_C(1) << p->self, p->configuration.voters);
}

static void hand_over_if_slow(struct paxos *p)
{
    struct leader_view v = paxos_leader_view(p);
    if (!paxos_leads(p) || !leader_has_slow_links(&p->leader, &v) ||
        choose_successor(p) == MEMBERS_MAX)
        return;
    outbox_note(&p->box, NOTE_SLOW_LINKS, p->leader.ballot, 0);
    election_hand_over(p);
}

static void hand_over_if_distant(struct paxos *p)
{
    uint32_t fit = p->leader.links.nearer & ~p->departures.recent;
    uint32_t nearer = paxos_leads(p) ? choose_among(p, fit) : MEMBERS_MAX;
    if (nearer == MEMBERS_MAX)
        return;
    outbox_note(&p->box, NOTE_SLOW_LINKS, p->leader.ballot, 0);
    hand_over_to(p, nearer);
}

/* ---- messages and time ---- */

static bool is_leader_delayed(const struct paxos *p)
{
    uint32_t seat = configuration_seat(&p->configuration, p->following.leader);
    return ballot_cmp(p->following, p->released) > 0 &&
           ballot_cmp(p->following, p->acceptor.promised) >= 0 &&
           voter_links_excuse_leader(p->box.transit, seat, p->followed_ns, p->now_ns);
}

static void on_prevote(struct paxos *p, uint32_t from, const struct message *m)
{
    struct ballot ballot = m->prevote.ballot;
    uint64_t decided = p->replica.decided;
    bool is_rival = waits_for_candidate(p) && p->candidate.leader != ballot.leader;
    is_rival |= ballot.leader != p->following.leader && is_leader_delayed(p);
    bool would_promise = acceptor_would_promise(&p->acceptor, ballot, p->now_ns) && !is_rival &&
                         !lacks_much(m->prevote.decided, decided);
    struct message answer = {.kind = MESSAGE_PREVOTE_ACK,
                             .prevote_ack = {.ballot = ballot,
                                             .promised = p->acceptor.promised,
                                             .decided = decided,
                                             .would_promise = would_promise}};
    outbox_send(&p->box, UINT32_C(1) << from, &answer);
}

static void on_prevote_ack(struct paxos *p, uint32_t from, const struct message *m)
{
    distance_on_pong(&p->links.distances.at[from], p->now_ns);
    paxos_saw_round(p, m->prevote_ack.promised);
    if (p->role == ROLE_FOLLOWER && p->leader_index != MEMBERS_MAX)
        return; /* the reply to a ping: what this node lacks is on its way from the leader */
    replica_on_others_decided(&p->replica, from, m->prevote_ack.decided);
    if (replica_needs_snapshot(&p->replica) && m->prevote_ack.decided > p->replica.decided)
        return; /* phase 1 would not report those slots */
    struct in_play play = paxos_in_play(p);
    if (scout_on_prevote_ack(&p->scout, from, m, &play) == SCOUT_WON)
        run_for(p, p->scout.ballot);
}

static void on_p1a(struct paxos *p, uint32_t from, const struct message *m)
{
    struct ballot before = p->acceptor.promised;
    paxos_saw_round(p, m->p1a.ballot);
    acceptor_on_p1a(&p->acceptor, from, m, p->replica.decided, p->now_ns, &p->box);
    bool is_promised = ballot_cmp(before, p->acceptor.promised) != 0;
    if (is_promised)
        wait_for_candidate(p, p->acceptor.promised);
}

/* A voter that is to come reports while this node leads. */
static void on_late_p1b(struct paxos *p, uint32_t from, const struct message *m)
{
    struct scout *s = &p->scout;
    struct in_play play = paxos_in_play(p);
    s->proposed = p->leader.slot_in - 1;
    s->reported = 0;
    if (scout_on_p1b(s, from, m, &play, p->now_ns, &p->box) == SCOUT_LOST) {
        election_on_preemption(p, m->p1b.promised);
        return;
    }
    /* What was noted as adopted may have lost to what comes late. */
    if (s->reported != 0 || s->collected > p->leader.collected) {
        requests_resend_all(&p->replica.requests);
        intake_forget_all(&p->leader.intake);
    }
    leader_on_report(&p->leader, s->collected, s->reported);
    replica_on_others_decided(&p->replica, s->collected_by, s->collected);
    inherit(p);
}

static void on_p1b(struct paxos *p, uint32_t from, const struct message *m)
{
    paxos_saw_round(p, m->p1b.promised);
    if (paxos_leads(p)) {
        on_late_p1b(p, from, m);
        return;
    }
    struct in_play play = paxos_in_play(p);
    enum scout_verdict verdict = scout_on_p1b(&p->scout, from, m, &play, p->now_ns, &p->box);
    if (verdict == SCOUT_WON)
        become_leader(p);
    else if (verdict == SCOUT_LOST)
        lose(p, m->p1b.promised);
    else if (p->scout.phase == SCOUT_PHASE1) /* pages that do not fit fit once this is caught up */
        replica_on_others_decided(&p->replica, p->scout.collected_by, p->scout.collected);
}

void election_on_message(struct paxos *p, uint32_t from, const struct message *m)
{
    if (m->kind == MESSAGE_PREVOTE)
        on_prevote(p, from, m);
    else if (m->kind == MESSAGE_PREVOTE_ACK)
        on_prevote_ack(p, from, m);
    else if (m->kind == MESSAGE_P1A)
        on_p1a(p, from, m);
    else if (m->kind == MESSAGE_P1B)
        on_p1b(p, from, m);
    else if (m->kind == MESSAGE_RELEASE)
        on_release(p, from, m);
}

static void lead_on(struct paxos *p)
{
    struct leader_view v = paxos_leader_view(p);
    if (replica_is_stuck(&p->replica) || leader_is_outpaced(&p->leader, &v) || leader_is_done(&v))
        election_hand_over(p);
    if (leader_is_behind(&p->leader, &v) && has_successor_with_all(p))
        election_hand_over(p);
    if (p->departures.is_stopping && p->leader.is_serving)
        election_hand_over(p);
    hand_over_if_slow(p);
    hand_over_if_distant(p);
    if (replica_needs_snapshot(&p->replica))
        election_resign(p);
    else if (paxos_leads(p) && leader_is_stranded(&p->leader, &v) &&
             !transit_is_arriving(p->box.transit, p->replica.fetcher.from, p->leader.stranded_ns))
        hand_over_to(p, p->self);
    if (!paxos_leads(p))
        return;
    if (leader_on_tick(&p->leader, &v, &p->box)) {
        struct in_play play = paxos_in_play(p);
        scout_on_tick(&p->scout, &play, p->now_ns, &p->box);
        return;
    }
    outbox_note(&p->box, NOTE_LEASE_LOST, p->leader.ballot, 0);
    stand_back(p); /* whoever hears it still would wait for it for ever */
    detector_lost(&p->detector, p->now_ns);
}

/* A stopping node leaves elections to the voters that stay. It still accepts a handover and passes
 * it on, because the others wait for the named successor. Followers do not know which voters are
 * alive, so it waits only for as long as an election takes. */
static bool leaves_election_to_others(const struct paxos *p)
{
    const struct departures *d = &p->departures;
    return d->is_stopping && p->now_ns < d->since_ns + LEASE_NS + HEARTBEAT_NS &&
           (other_data_voters(p) & ~d->recent) != 0;
}

void election_on_tick(struct paxos *p)
{
    check_promise_on_disk(p);
    check_link_to_candidate(p);
    if (paxos_leads(p)) {
        lead_on(p);
        return;
    }
    bool is_suspicious = detector_suspects(&p->detector, p->now_ns) && !is_leader_delayed(p);
    if (!may_run(p)) {
        stand_back(p);
        if (is_suspicious && !replica_is_stuck(&p->replica))
            ask_what_was_decided(p);
        return;
    }
    /* A leader that was heard since leads on, and takes a ballot above the one promised here. */
    if (p->scout.phase == SCOUT_PHASE1 && p->leader_index < MEMBERS_MAX)
        stand_back(p);
    if (p->scout.phase == SCOUT_PHASE1) { /* as long as it takes: nobody waits for it for long */
        struct in_play play = paxos_in_play(p);
        /* Fewer may be needed by now than when the last one answered. */
        if (scout_is_adopted(&p->scout, &play, &p->box))
            become_leader(p);
        else
            scout_on_tick(&p->scout, &play, p->now_ns, &p->box);
    } else if (is_suspicious && !leaves_election_to_others(p)) {
        ask_for_votes(p);
    }
}
