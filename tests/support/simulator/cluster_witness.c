/* tests/support/simulator/cluster_witness.c: checks of the early reply (consensus/witness.h).
 *
 * The invariant: a slot that has passed on any node is decided with the command that this node
 * held. A slot is exempt only in the residual case, which is one of:
 *   - Three or more voters govern it, and a node that lost its reported vote for the slot sent a
 *     p1b without that vote, after WITNESS_RECOVERY_NS and without having recovered.
 *   - One or two voters govern it, and each of them has lost its reported vote for the slot.
 * A vote counts as reported once a `held` message has covered it, or its slot has passed on the
 * voter itself. The other checks here detect a broken rule before it causes a loss.
 *
 * A slot that a node has found chosen is decided with that command, without any exemption. */
#include <inttypes.h>

#include "consensus/witness.h"
#include "tests/support/simulator/cluster_internal.h"

static uint32_t bit(uint32_t node)
{
    return UINT32_C(1) << node;
}

static bool is_decided(const struct cluster *c, uint64_t slot)
{
    return slot <= c->decided_max;
}

static bool needs_recovery(const struct cluster *c, uint64_t slot)
{
    return configuration_count(check_governing(c, slot)) >= 3;
}

/* ---- votes and reports ---- */

static struct ballot vote_of(const struct sim_node *n, uint64_t slot)
{
    const struct sim_witness *w = &n->witness;
    return slot < w->votes.count ? w->votes.at[slot] : (struct ballot){0};
}

void witnessed_vote(struct sim_node *n, const struct pvalue *vote)
{
    while (n->witness.votes.count <= vote->slot)
        vector_push(&n->witness.votes, (struct ballot){0});
    n->witness.votes.at[vote->slot] = vote->ballot;
}

static struct vote_mark *find_report(const struct sim_node *n, struct ballot ballot)
{
    for (size_t i = n->witness.reports.count; i > 0; i--) {
        if (ballot_cmp(n->witness.reports.at[i - 1].ballot, ballot) == 0)
            return &n->witness.reports.at[i - 1];
    }
    return NULL;
}

static bool has_reported(const struct sim_node *n, struct ballot ballot, uint64_t slot)
{
    const struct vote_mark *report = find_report(n, ballot);
    return report && report->slot >= slot;
}

static bool is_reported_vote(const struct sim_node *n, const struct persist *record)
{
    return record->kind == PERSIST_ACCEPT &&
           has_reported(n, record->pvalue.ballot, record->pvalue.slot);
}

/* The first slot of the configuration that governs @slot. */
static uint64_t governed_from(const struct cluster *c, uint64_t slot)
{
    size_t i = c->governing.count - 1;
    while (c->governing.at[i].from > slot)
        i--;
    return c->governing.at[i].from;
}

void witnessed_sync(struct sim_node *n, const struct persist *record)
{
    if (record->kind == PERSIST_PROMISE || record->kind == PERSIST_ACCEPT)
        n->witness.has_synced_promise = true;
    if (record->kind == PERSIST_DECIDED && record->slot > n->witness.synced_decided)
        n->witness.synced_decided = record->slot;
}

/* After a crash, the disk must show that the node has to recover, and for which voters. */
static void check_reportable(struct cluster *c, const struct sim_node *n, uint64_t through)
{
    uint64_t replayed = n->witness.synced_decided;
    if (n->checkpoint.state.applied > replayed)
        replayed = n->checkpoint.state.applied;
    const char *problem = NULL;
    if (through > n->told + WINDOW)
        problem = "whose voters it cannot know yet";
    else if (!n->witness.has_synced_promise)
        problem = "before its first promise is on disk";
    else if (replayed + 1 < governed_from(c, through))
        problem = "before the change to its voters is on disk";
    if (problem)
        cluster_fail(c, "held: node %u reports slot %" PRIu64 " %s", n->index, through, problem);
}

/* @n states that each slot up to @through is decided or has its vote at @ballot. */
static void check_report(struct cluster *c, struct sim_node *n, struct ballot ballot,
                         uint64_t through)
{
    if (ballot_cmp(ballot, cluster_view(c, n->index).promised) != 0)
        cluster_fail(c, "held: node %u reports at a ballot other than its promise", n->index);
    for (uint64_t slot = n->decided_seen + 1; slot <= through && !cluster_failure(c); slot++) {
        if (ballot_cmp(vote_of(n, slot), ballot) != 0)
            cluster_fail(c, "held: node %u reports slot %" PRIu64 " without a vote at that ballot",
                         n->index, slot);
    }
    check_reportable(c, n, through);
    struct vote_mark *report = find_report(n, ballot);
    if (!report)
        vector_push(&n->witness.reports, ((struct vote_mark){ballot, through}));
    else if (through > report->slot)
        report->slot = through;
}

/* ---- crashes and recovery ---- */

bool cluster_is_exposed(const struct cluster *c, uint32_t node)
{
    const struct sim_node *n = &c->nodes[node];
    for (size_t i = n->durable; n->up && i < n->log.count; i++) {
        const struct persist *record = &n->log.at[i];
        uint64_t slot = record->pvalue.slot;
        if (is_reported_vote(n, record) && !is_decided(c, slot) && slot <= c->passed_max)
            return true;
    }
    return false;
}

bool cluster_has_recovered(const struct cluster *c, uint32_t node)
{
    return c->nodes[node].up && c->nodes[node].witness.has_recovered;
}

void witnessed_crash(struct cluster *c, struct sim_node *n)
{
    for (size_t i = n->durable; c->options.reports_votes && i < n->log.count; i++) {
        const struct pvalue *vote = &n->log.at[i].pvalue;
        if (!is_reported_vote(n, &n->log.at[i]) || is_decided(c, vote->slot))
            continue;
        cluster_trace(c, "node %u loses its reported vote for slot %" PRIu64, n->index, vote->slot);
        c->counts.votes_dropped++;
        vector_push(&n->witness.dropped, ((struct vote_mark){vote->ballot, vote->slot}));
        struct slot_record *r = check_record(c, vote->slot);
        r->dropped_by |= bit(n->index);
        if (!needs_recovery(c, vote->slot) &&
            (check_governing(c, vote->slot) & ~r->dropped_by) == 0)
            r->is_residual = true;
    }
}

void witnessed_boot(struct cluster *c, struct sim_node *n, const struct paxos_recovered *r)
{
    n->witness.votes.count = 0;
    for (uint32_t i = 0; i < r->count; i++)
        witnessed_vote(n, &r->accepted[i]);
    n->witness.booted_ns = node_clock_ns(c, n);
    n->witness.has_recovered = false;
    n->witness.checked = (struct vote_mark){.slot = 0};
}

/* @n takes part in phase 1. The report lacks each vote that it has lost and not cast again. */
static void check_p1b(struct cluster *c, struct sim_node *n)
{
    struct sim_witness *w = &n->witness;
    if (w->has_recovered)
        return; /* no exemption: the invariant tests whether recovery was sufficient */
    for (size_t i = 0; i < w->dropped.count; i++) {
        struct vote_mark lost = w->dropped.at[i];
        if (is_decided(c, lost.slot) || !needs_recovery(c, lost.slot) ||
            ballot_cmp(vote_of(n, lost.slot), lost.ballot) >= 0)
            continue;
        if (node_clock_ns(c, n) - w->booted_ns < WITNESS_RECOVERY_NS)
            cluster_fail(
                c, "recovery: node %u sends a p1b without its reported vote for slot %" PRIu64,
                n->index, lost.slot);
        check_record(c, lost.slot)->is_residual = true;
    }
}

void witnessed_send(struct cluster *c, struct sim_node *n, const struct message *m)
{
    if (m->kind == MESSAGE_HELD)
        check_report(c, n, m->held.ballot, m->held.through);
    else if (m->kind == MESSAGE_P1B && ballot_cmp(m->p1b.asked, m->p1b.promised) == 0)
        check_p1b(c, n);
}

/* ---- passed slots ---- */

static void lose_passed(struct cluster *c, uint64_t slot, const char *outcome)
{
    struct slot_record *r = check_record(c, slot);
    if (!r->is_residual)
        cluster_fail(c, "passed: slot %" PRIu64 " had passed, and %s", slot, outcome);
    if (!r->is_residual || r->is_lost)
        return;
    r->is_lost = true;
    cluster_trace(c, "slot %" PRIu64 " is lost in the residual case", slot);
    c->counts.passed_lost++;
}

static void check_majority(struct cluster *c, const struct sim_node *n, struct ballot ballot,
                           uint64_t slot)
{
    uint32_t reporters = 0;
    for (uint32_t i = 0; i < c->count; i++)
        reporters |= has_reported(&c->nodes[i], ballot, slot) ? bit(i) : 0;
    if (!configuration_is_majority(reporters, check_governing(c, slot)))
        cluster_fail(c,
                     "passed: slot %" PRIu64 " passes on node %u, but only %#x of the voters %#x "
                     "have reported it at that ballot",
                     slot, n->index, reporters, check_governing(c, slot));
}

static void check_passed_command(struct cluster *c, const struct sim_node *n, uint64_t slot)
{
    const struct command *command = paxos_command(n->paxos, slot);
    struct slot_record *r = check_record(c, slot);
    const struct command *known = r->decided.command ? r->decided.command : r->passed;
    if (!command) {
        cluster_fail(c, "passed: node %u has no command for slot %" PRIu64, n->index, slot);
        return;
    }
    if (known && !check_is_same(known, command))
        lose_passed(c, slot, "another command has passed or is decided there");
    if (known)
        return;
    r->passed = command_ref((struct command *)command);
    c->counts.passed_early++;
    if (slot > c->passed_max)
        c->passed_max = slot;
}

/* The nodes whose disks have a vote for @command in @slot, at @ballot or a higher one. */
static uint32_t disks_with(const struct cluster *c, uint64_t slot, struct ballot ballot,
                           const struct command *command)
{
    uint32_t disks = 0;
    for (uint32_t i = 0; i < c->count; i++) {
        const struct sim_node *n = &c->nodes[i];
        if (slot >= n->last_of_slot.count || n->last_of_slot.at[slot] == 0)
            continue;
        const struct pvalue *vote = &n->log.at[n->last_of_slot.at[slot] - 1].pvalue;
        if (ballot_cmp(vote->ballot, ballot) >= 0 && check_is_same(vote->command, command))
            disks |= bit(i);
    }
    return disks;
}

static void check_chosen(struct cluster *c, const struct sim_node *n, const struct paxos_view *v)
{
    for (uint64_t slot = v->decided + 1; slot <= v->chosen && !cluster_failure(c); slot++) {
        const struct command *command = paxos_command(n->paxos, slot);
        struct slot_record *r = check_record(c, slot);
        const struct command *known = r->decided.command ? r->decided.command : r->synced;
        if (!command || (known && !check_is_same(known, command))) {
            cluster_fail(c, "synced: node %u has the wrong command for slot %" PRIu64, n->index,
                         slot);
        } else if (!known) {
            uint32_t disks = disks_with(c, slot, v->promised, command);
            if (!configuration_is_majority(disks, check_governing(c, slot)))
                cluster_fail(c, "synced: slot %" PRIu64 " is chosen on node %u, but on disks %#x",
                             slot, n->index, disks);
            r->synced = command_ref((struct command *)command);
            c->counts.chosen_early++;
        }
    }
}

void witnessed_delivery(struct sim_node *n, const struct message *m)
{
    if (m->kind != MESSAGE_P2A || !(m->p2a.deciders >> configuration_seat(&n->seats, n->id) & 1))
        return;
    uint64_t slot = m->p2a.pvalues[m->p2a.count - 1].slot;
    struct vote_mark *known = n->witness.delegated;
    while (known < &n->witness.delegated[DELEGATIONS_KEPT - 1] &&
           ballot_cmp(known->ballot, m->p2a.ballot) > 0)
        known++;
    if (ballot_cmp(known->ballot, m->p2a.ballot) != 0) {
        for (struct vote_mark *k = &n->witness.delegated[DELEGATIONS_KEPT - 1]; k > known; k--)
            k[0] = k[-1];
        *known = (struct vote_mark){.ballot = m->p2a.ballot};
    }
    if (slot > known->slot)
        known->slot = slot;
}

bool witnessed_is_delegated(const struct sim_node *n, const struct pvalue *p)
{
    for (uint32_t i = 0; i < DELEGATIONS_KEPT; i++) {
        const struct vote_mark *known = &n->witness.delegated[i];
        if (ballot_cmp(known->ballot, p->ballot) == 0 && known->slot >= p->slot)
            return true;
    }
    return false;
}

void witnessed_delegated_decision(struct cluster *c, const struct sim_node *n,
                                  const struct pvalue *p)
{
    if (is_decided(c, p->slot))
        return;
    c->counts.delegated++;
    c->counts.light.delegated += n->is_light;
    uint32_t disks = disks_with(c, p->slot, p->ballot, p->command);
    if (!configuration_is_majority(disks, check_governing(c, p->slot)))
        cluster_fail(c, "delegation: node %u decides slot %" PRIu64 ", which is on disks %#x",
                     n->index, p->slot, disks);
}

void witnessed_step(struct cluster *c, struct sim_node *n, const struct paxos_view *v)
{
    check_chosen(c, n, v);
    if (!c->options.reports_votes)
        return; /* no client relies on a passed slot, so no node recovers */
    struct vote_mark *checked = &n->witness.checked;
    if (ballot_cmp(checked->ballot, v->promised) != 0)
        *checked = (struct vote_mark){.ballot = v->promised};
    if (v->passed <= checked->slot)
        return;
    if (v->passed > v->decided)
        check_report(c, n, v->promised, v->passed);
    uint64_t slot = (checked->slot > v->applied ? checked->slot : v->applied) + 1;
    for (; slot <= v->passed && !cluster_failure(c); slot++) {
        if (slot > v->decided)
            check_majority(c, n, v->promised, slot);
        check_passed_command(c, n, slot);
    }
    checked->slot = v->passed;
}

void witnessed_decision(struct cluster *c, uint64_t slot)
{
    const struct slot_record *r = check_record(c, slot);
    if (r->passed && !check_is_same(r->passed, r->decided.command))
        lose_passed(c, slot, "is decided with another command");
    if (r->synced && !check_is_same(r->synced, r->decided.command))
        cluster_fail(c, "synced: slot %" PRIu64 " is decided with another command", slot);
}

static bool are_passed_decided(const struct cluster *c, const void *context)
{
    (void)context;
    return is_decided(c, c->passed_max);
}

void cluster_check_passed(struct cluster *c, uint64_t ns)
{
    cluster_run_until(c, ns, are_passed_decided, NULL);
    for (uint64_t slot = c->decided_max + 1; slot <= c->passed_max; slot++)
        lose_passed(c, slot, "is never decided");
}
