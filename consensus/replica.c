#include "consensus/replica.h"

#include <stddef.h>
#include <string.h>

#include "base/assert.h"
#include "consensus/paxos.h"

#define HINT_NS     (100 * NS_PER_MS)
#define HOLD_NS_MIN (20 * NS_PER_MS)
#define HOLD_NS_MAX (200 * NS_PER_MS) /* for what was lost all would wait so long */
#define TICK_NS_MAX (100 * NS_PER_MS) /* of a longer one the rest was a pause of this process */

static_assert(2 * SLOTS_HELD_MAX + ENTRIES_MAX + 64 < EFFECTS_PER_STEP_MAX,
              "a step that decides all that is held, and stores a page, fits");

void replica_init(struct replica *r, struct pvalue_table *held, uint32_t self)
{
    memset(r, 0, sizeof *r);
    r->held = held;
    r->self = r->known_by = self;
    fetcher_init(&r->fetcher, self);
    requests_init(&r->requests);
}

void replica_configure(struct replica *r, uint32_t changed, uint32_t self)
{
    r->self = self;
    if (changed & UINT32_C(1) << r->known_by)
        r->known_by = self; /* whoever has it: ask in turn */
    fetcher_configure(&r->fetcher, changed, self);
}

void replica_follow_clocks(struct replica *r, const struct configuration *c)
{
    if (c->clock_from <= r->clock_from)
        return;
    r->clock_from = c->clock_from;
    if (r->applied < c->clock_from)
        r->time_ns = c->clock_ns;
}

void replica_on_applied(struct replica *r, uint64_t applied, uint64_t checkpointed)
{
    ASSERT(applied <= r->decided);
    ASSERT(checkpointed <= applied);
    if (applied > r->applied) {
        r->applied = applied;
        r->waiting_ns = 0;
    }
    if (checkpointed > r->checkpointed)
        r->checkpointed = checkpointed;
}

void replica_on_tick(struct replica *r, uint64_t durable, bool is_store_idle, uint64_t now_ns)
{
    uint64_t ns = now_ns - r->ticked_ns;
    r->ticked_ns = now_ns;
    r->durable = durable;
    if (r->applied == r->decided || is_store_idle)
        r->waiting_ns = 0;
    else if (r->decided_after[(r->applied + 1) % SLOTS_HELD_MAX] <= durable)
        r->waiting_ns += ns < TICK_NS_MAX ? ns : TICK_NS_MAX;
}

bool replica_is_stuck(const struct replica *r)
{
    return r->waiting_ns >= STUCK_NS;
}

void replica_decide(struct replica *r, const struct pvalue *pvalue, struct outbox *o)
{
    ASSERT(pvalue->slot == r->decided + 1);
    const struct pvalue *held = pvalue_table_get(r->held, pvalue->slot);
    struct pvalue decision = *pvalue;
    if (!held || ballot_cmp(held->ballot, decision.ballot) != 0) {
        /* The log has another vote for this slot, or none; what it holds last is what it replays
         * and serves. In slot order, so such a record also says that all below it is decided. */
        replica_hint_for(r, decision.slot, o);
        decision.ballot = (struct ballot){0};
        outbox_persist_pvalue(o, PERSIST_DECISION, &decision);
        pvalue_table_put(r->held, &decision);
    }
    r->decided++;
    r->decided_after[r->decided % SLOTS_HELD_MAX] = o->persists;
    if (decision.slot >= r->clock_from && decision.time_ns > r->time_ns)
        r->time_ns = decision.time_ns;
    outbox_decide(o, &decision);
    requests_decided(&r->requests, decision.command);
}

static void decide_held(struct replica *r, const struct pvalue *held, struct outbox *o)
{
    struct pvalue decided = *held; /* what is held may move */
    replica_decide(r, &decided, o);
}

void replica_recall(struct replica *r, uint64_t through, struct outbox *o)
{
    while (r->decided < through) {
        const struct pvalue *p = pvalue_table_get(r->held, r->decided + 1);
        ASSERT(p != NULL); /* a slot is written as decided only after all below it */
        decide_held(r, p, o);
    }
}

/* The announcement covers votes of exactly its ballot. A vote of a lower one may have lost; so may
 * one of a higher one, since a leader that was replaced can still announce what was chosen after
 * it, at its own ballot. */
static void advance(struct replica *r, struct ballot ballot, uint64_t through, struct outbox *o)
{
    while (r->decided < through) {
        const struct pvalue *p = pvalue_table_get(r->held, r->decided + 1);
        if (!p || ballot_cmp(p->ballot, ballot) != 0)
            return;
        decide_held(r, p, o);
    }
}

static void decide_fetched(struct replica *r, struct outbox *o)
{
    const struct pvalue *p;
    while ((p = fetcher_next(&r->fetcher, r->decided + 1)) != NULL) {
        if (!pvalue_table_covers(r->held, p->slot))
            return;
        if (!pvalue_table_has_room(r->held, p->command->size) && r->decided > r->applied)
            return; /* the store is behind: it frees memory as it applies */
        struct pvalue decided = *p;
        decided.ballot = (struct ballot){0};
        replica_decide(r, &decided, o);
        pvalue_table_advance(&r->fetcher.early, r->decided);
    }
}

void replica_advance(struct replica *r, struct outbox *o)
{
    if (r->is_blank)
        return;
    uint64_t before;
    do {
        before = r->decided;
        advance(r, r->known_at, r->known, o);
        decide_fetched(r, o);
    } while (r->decided > before);
}

void replica_on_decided(struct replica *r, uint32_t from, struct ballot ballot, uint64_t through,
                        struct outbox *o)
{
    if (!r->is_blank)
        advance(r, ballot, through, o);
    if (through < r->known || through <= r->decided)
        return;
    r->known = through;
    r->known_at = ballot;
    r->known_by = from;
}

void replica_on_others_decided(struct replica *r, uint32_t from, uint64_t through)
{
    if (through <= r->known || through <= r->decided)
        return;
    r->known = through;
    r->known_at = (struct ballot){UINT64_MAX, UINT64_MAX};
    r->known_by = from;
}

/* The leader's proposals overtook what was asked for, or they did not. */
static void note_use(struct replica *r, bool is_of_use)
{
    if (is_of_use)
        r->hold_ns = r->hold_ns > HOLD_NS_MIN ? r->hold_ns / 2 : 0;
    else if (r->hold_ns < HOLD_NS_MAX)
        r->hold_ns += r->hold_ns > 0 ? r->hold_ns : HOLD_NS_MIN;
}

void replica_on_decisions(struct replica *r, uint32_t from, const struct message *m,
                          struct outbox *o)
{
    if (r->is_blank)
        return;
    if (m->decisions.slot_first > r->decided + 1) { /* it has dropped them; another may have not */
        fetcher_on_short_log(&r->fetcher, from, m->decisions.slot_first);
        return;
    }
    bool is_of_use = fetcher_on_reply(&r->fetcher, from, m, r->decided, r->ticked_ns);
    if (is_of_use && (o->arbiters >> from & 1) && replica_needs_snapshot(r))
        fetcher_reset(&r->fetcher);
    if (m->decisions.count > 0)
        note_use(r, is_of_use);
    replica_advance(r, o);
}

/* The log has the decision of @slot once this PERSIST is durable. Of a slot that left the ring: the
 * oldest number still there, which is no lower. */
static uint64_t written_after(const struct replica *r, uint64_t slot)
{
    uint64_t at = slot + SLOTS_HELD_MAX > r->decided ? slot : r->decided - SLOTS_HELD_MAX + 1;
    return r->decided_after[at % SLOTS_HELD_MAX];
}

void replica_on_fetch(const struct replica *r, uint32_t from, const struct message *m,
                      struct outbox *o)
{
    uint64_t first = m->fetch.first, last = m->fetch.last;
    if (last > r->decided)
        last = r->decided;
    if (first == 0 || first > last)
        return;
    if (first < r->log_first) {
        struct message none = {.kind = MESSAGE_DECISIONS,
                               .decisions = {.slot_first = r->log_first}};
        outbox_send(o, UINT32_C(1) << from, &none);
        return;
    }
    if (last - first >= ENTRIES_MAX)
        last = first + ENTRIES_MAX - 1;
    while (last > first && written_after(r, last) > r->durable)
        last--; /* what is on disk leaves at once: a slow disk needs seconds for the rest */
    outbox_fetch(o, from, written_after(r, last), first, last);
}

static void note_progress(struct replica *r, bool is_behind, struct outbox *o)
{
    if (is_behind == r->is_behind)
        return;
    r->is_behind = is_behind;
    outbox_note(o, is_behind ? NOTE_BEHIND : NOTE_CAUGHT_UP, (struct ballot){0}, r->decided);
}

void replica_on_proposal(struct replica *r, uint64_t slot, uint64_t now_ns)
{
    if (slot <= r->received)
        return;
    r->received = slot;
    r->received_ns = now_ns;
}

#define GAP_NS (600 * NS_PER_MS) /* between two messages on a slow link, which can lose a packet */

/* The next slot is on its way, as far as one can tell: a leader proposes no further than a window,
 * and sends nothing to who is further behind. */
static bool is_coming(struct replica *r, uint32_t leader, uint64_t now_ns,
                      const struct outbox *o)
{
    if (leader == MEMBERS_MAX || leader == r->self)
        return false;
    /* Once slots have been fetched, what arrives is probably more of those. */
    bool follows_proposals = r->is_behind ? r->decided == r->received : r->decided >= r->received;
    uint64_t since_ns = r->received_ns > r->lacking_ns ? r->received_ns : r->lacking_ns;
    /* Behind a relay, the proposal may have been lost before the relay began, or never sent. */
    if (follows_proposals && transit_is_arriving(o->transit, leader, since_ns) &&
        !(o->transit->presumed >> leader & 1))
        r->coming_until_ns = now_ns + GAP_NS;
    if (follows_proposals && now_ns < r->coming_until_ns)
        return true;
    return r->known - r->decided <= WINDOW && r->decided >= r->received &&
           now_ns < since_ns + r->hold_ns;
}

static void look_for_more(struct replica *r, const struct fetch_need *need, struct outbox *o)
{
    if (r->decided >= r->known) {
        r->lacking_ns = 0;
        pvalue_table_clear(&r->fetcher.early); /* it came another way */
        fetcher_reset(&r->fetcher);
        note_progress(r, false, o);
        return;
    }
    if (r->lacking_ns == 0)
        r->lacking_ns = need->now_ns;
    if (is_coming(r, need->leader, need->now_ns, o))
        return;
    note_progress(r, true, o);
    /* Only the gaps are missing: later proposals can still be queued at the leader. */
    struct fetch_need gaps = *need;
    if (r->decided < r->received && r->received < gaps.last &&
        transit_is_arriving(o->transit, need->leader, r->received_ns))
        gaps.last = r->received;
    fetcher_ask(&r->fetcher, &gaps, o);
}

void replica_fetch(struct replica *r, uint32_t leader, uint64_t now_ns, struct outbox *o)
{
    uint64_t room = r->applied + SLOTS_HELD_MAX;
    struct fetch_need need = {.decided = r->decided,
                              .last = r->known < room ? r->known : room,
                              .held = r->held,
                              .known_at = r->known_at,
                              .leader = leader,
                              .known_by = r->known_by,
                              .now_ns = now_ns};
    fetcher_check_logs(&r->fetcher, &need, o->sources);
    if (!replica_needs_snapshot(r)) {
        look_for_more(r, &need, o);
        return;
    }
    note_progress(r, true, o);
    bool has_heard =
        leader < MEMBERS_MAX || r->fetcher.snapshot_first != 0 || r->known > r->decided;
    if (has_heard) /* a blank node asks once it hears of anything */
        fetcher_ask_for_snapshot(&r->fetcher, &need, o);
}

void replica_on_installed(struct replica *r, uint64_t slot, uint64_t time_ns, struct outbox *o)
{
    ASSERT(slot >= r->applied);
    r->is_blank = false;
    fetcher_reset(&r->fetcher);
    r->applied = r->checkpointed = slot;
    r->waiting_ns = 0;
    if (time_ns > r->time_ns || slot >= r->decided)
        r->time_ns = time_ns;
    if (slot > r->decided)
        r->decided = slot;
    /* What the log holds of those slots may be votes that lost: it gives none of them to others. A
     * restart begins above them. */
    r->log_first = slot + 1;
    r->hinted = r->decided;
    outbox_persist_decided(o, r->decided);
}

void replica_hint(struct replica *r, uint64_t now_ns, struct outbox *o)
{
    if (r->decided == r->hinted || now_ns < r->hint_ns)
        return;
    r->hinted = r->decided;
    r->hint_ns = now_ns + HINT_NS;
    outbox_persist_decided(o, r->decided);
}

void replica_hint_for(struct replica *r, uint64_t slot, struct outbox *o)
{
    if (slot <= r->hinted + SLOTS_HELD_MAX || r->hinted == r->decided)
        return;
    r->hinted = r->decided;
    outbox_persist_decided(o, r->decided);
}

bool replica_remember(struct replica *r, uint64_t slot, struct outbox *o)
{
    if (r->decided < slot || r->remembered >= slot)
        return false;
    r->remembered = r->hinted = r->decided;
    outbox_persist_decided_to_last(o, r->decided);
    return true;
}

/* The link from the leader can be idle for as long as the command takes to get there. */
static bool may_reply_be_queued(const struct requests *own, uint32_t leader, const struct outbox *o)
{
    const struct request *oldest = requests_oldest_sent(own);
    if (!oldest)
        return false;
    uint64_t arrived_ns = own->carried_ns > oldest->sent_ns ? own->carried_ns : oldest->sent_ns;
    return transit_is_arriving(o->transit, leader, arrived_ns);
}

bool replica_is_submit_in_transit(const struct replica *r, uint32_t leader, const struct outbox *o)
{
    const struct request *oldest = requests_oldest_sent(&r->requests);
    return oldest && (transit_is_sending(o->transit, leader, oldest->sent_ns) ||
                      (!request_is_small(oldest) && may_reply_be_queued(&r->requests, leader, o)));
}

/* A leader keeps a proposal until it is decided, and another leader is sent all commands anyway. */
static bool is_proposed(const struct replica *r, const struct command *command, struct ballot ballot)
{
    for (uint64_t slot = r->decided + 1; slot <= r->held->last; slot++) {
        const struct pvalue *p = pvalue_table_get(r->held, slot);
        if (p && ballot_cmp(p->ballot, ballot) == 0 && command_is_same(p->command, command))
            return true;
    }
    return false;
}

void replica_resend_lost(struct replica *r, uint32_t leader, struct ballot ballot, uint64_t now_ns,
                         const struct outbox *o)
{
    struct requests *own = &r->requests;
    const struct request *oldest = requests_oldest_sent(own);
    if (oldest && transit_is_sending(o->transit, leader, oldest->sent_ns))
        own->carried_ns = now_ns;
    if (replica_is_submit_in_transit(r, leader, o) ||
        (requests_is_overdue(own, now_ns) &&
         is_proposed(r, requests_oldest_sent(own)->command, ballot)))
        requests_keep_waiting(own, now_ns);
    requests_resend_lost(own, may_reply_be_queued(own, leader, o), now_ns);
}

void replica_forward(struct replica *r, uint32_t leader, uint64_t now_ns, struct outbox *o)
{
    struct command *c = requests_peek(&r->requests);
    while (c) {
        struct message m = {.kind = MESSAGE_SUBMIT};
        uint64_t bytes = 0;
        for (; c && m.submit.count < ENTRIES_MAX && bytes < MESSAGE_BYTES;
             c = requests_peek(&r->requests)) {
            bytes += c->size;
            struct command **added = outbox_add_command(o, c);
            if (m.submit.count++ == 0)
                m.submit.commands = added;
            requests_sent(&r->requests, now_ns);
        }
        outbox_send(o, UINT32_C(1) << leader, &m);
    }
}
