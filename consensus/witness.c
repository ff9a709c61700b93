#include "consensus/witness.h"

#include <string.h>

enum { RECOVERY_VOTERS_MIN = 3 };

static uint32_t bit(uint32_t member)
{
    return UINT32_C(1) << member;
}

bool witness_must_recover(const struct configuration *c, struct ballot promised, uint64_t applied)
{
    return !ballot_is_bottom(promised) &&
           configuration_count(configuration_voters(c, applied + 1)) >= RECOVERY_VOTERS_MIN;
}

/* Everything counted so far holds for one ballot only. */
static void follow_promise(struct witness *w, const struct witness_view *v)
{
    if (ballot_cmp(w->own.ballot, v->promised) == 0)
        return;
    w->own = (struct witness_report){.ballot = v->promised};
    w->passed = 0;
    w->authors = 0;
    memset(w->sent, 0, sizeof w->sent);
    w->chosen = 0;
    w->sync_authors = 0;
}

/* ---- the acceptor ---- */

/* With three voters, the author and the leader are a majority. The third voter's report would only
 * wake the author a second time. */
static bool is_needed(uint32_t author, uint64_t slot, const struct witness_view *v)
{
    uint32_t leader = configuration_seat(v->configuration, v->promised.leader);
    if (leader == MEMBERS_MAX || leader == v->self)
        return true;
    uint32_t voters = configuration_voters(v->configuration, slot);
    return (voters & bit(v->self)) && !configuration_is_majority(bit(author) | bit(leader), voters);
}

void witness_on_vote(struct witness *w, uint32_t author, uint64_t slot,
                     const struct witness_view *v)
{
    follow_promise(w, v);
    if (author == v->self || !is_needed(author, slot, v))
        return;
    if (!(w->authors & bit(author)) || slot > w->awaited[author])
        w->awaited[author] = slot;
    w->authors |= bit(author);
}

void witness_on_sync_request(struct witness *w, uint32_t author, uint64_t slot,
                             const struct witness_view *v)
{
    if (author != v->self && !is_needed(author, slot, v))
        return;
    if (!(w->sync_authors & bit(author)) || slot > w->sync_awaited[author])
        w->sync_awaited[author] = slot;
    w->sync_authors |= bit(author);
}

static void advance_own(struct witness *w, const struct witness_view *v)
{
    if (w->own.through < v->decided)
        w->own.through = v->decided;
    while (w->own.through < v->limit) {
        const struct pvalue *vote = pvalue_table_get(v->held, w->own.through + 1);
        if (!vote || ballot_cmp(vote->ballot, v->promised) != 0)
            return;
        w->own.through++;
    }
}

/* All acceptors name the slot of the request, so that the author can compare their speed. */
static void report_after_sync(struct witness *w, const struct witness_view *v, struct outbox *o)
{
    w->sync_authors &= o->everyone;
    for (uint32_t left = w->sync_authors; left != 0; left &= left - 1) {
        uint32_t author = (uint32_t)__builtin_ctz(left);
        uint64_t slot = w->sync_awaited[author];
        if (slot > w->own.through)
            continue;
        w->sync_authors &= ~bit(author);
        struct message m = {.kind = MESSAGE_HELD,
                            .held = {.ballot = w->own.ballot, .through = slot, .is_synced = true}};
        if (slot > v->decided)
            outbox_send_after_persists(o, bit(author), &m);
    }
}

void witness_flush(struct witness *w, const struct witness_view *v, struct outbox *o)
{
    witness_advance(w, v);
    w->authors &= o->others; /* an author may have left the cluster */
    for (uint32_t left = w->authors; left != 0; left &= left - 1) {
        uint32_t author = (uint32_t)__builtin_ctz(left);
        if (w->own.through >= w->awaited[author])
            w->authors &= ~bit(author);
        if (w->own.through <= w->sent[author] || w->own.through == v->decided)
            continue;
        w->sent[author] = w->own.through;
        struct message m = {.kind = MESSAGE_HELD,
                            .held = {.ballot = w->own.ballot, .through = w->own.through}};
        outbox_send(o, bit(author), &m);
    }
    report_after_sync(w, v, o);
}

/* ---- the author ---- */

static void keep_best(struct witness_report *known, const struct message *m)
{
    int order = ballot_cmp(m->held.ballot, known->ballot);
    if (order > 0 || (order == 0 && m->held.through > known->through))
        *known = (struct witness_report){.ballot = m->held.ballot, .through = m->held.through};
}

void witness_on_report(struct witness *w, uint32_t from, const struct message *m)
{
    keep_best(&w->reports[from], m);
    if (m->held.is_synced)
        keep_best(&w->synced[from], m);
}

static bool is_synced(const struct witness *w, uint64_t slot, const struct witness_view *v)
{
    uint32_t disks = 0;
    for (uint32_t member = 0; member < MEMBERS_MAX; member++) {
        const struct witness_report *synced = &w->synced[member];
        if (synced->through >= slot && ballot_cmp(synced->ballot, w->own.ballot) == 0)
            disks |= bit(member);
    }
    return (disks & bit(v->self)) &&
           configuration_is_majority(disks, configuration_voters(v->configuration, slot));
}

static bool has_majority(const struct witness *w, uint64_t slot, const struct witness_view *v)
{
    uint32_t voters = configuration_voters(v->configuration, slot);
    uint32_t holders = bit(v->self);
    for (uint32_t left = voters & ~holders; left != 0; left &= left - 1) {
        uint32_t member = (uint32_t)__builtin_ctz(left);
        const struct witness_report *r = &w->reports[member];
        if (r->through >= slot && ballot_cmp(r->ballot, w->own.ballot) == 0)
            holders |= bit(member);
    }
    return configuration_is_majority(holders, voters);
}

void witness_advance(struct witness *w, const struct witness_view *v)
{
    follow_promise(w, v);
    advance_own(w, v);
    if (w->passed < v->decided)
        w->passed = v->decided;
    while (w->passed < w->own.through && has_majority(w, w->passed + 1, v))
        w->passed++;
    if (w->chosen < v->decided)
        w->chosen = v->decided;
    while (w->chosen < w->passed && is_synced(w, w->chosen + 1, v))
        w->chosen++;
}
