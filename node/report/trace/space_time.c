#include "node/report/trace/space_time.h"

#include "base/assert.h"
#include "consensus/ballot.h"

/* Clocks that run freely come apart by less than a thousandth. Messages of the slot itself need no
 * such allowance, since all of it takes moments. */
#define DRIFT_PART 1000

static const char decided[] = "decided";

/* A message, as both ends recorded it. */
struct pair {
    const char *what;
    uint32_t from, to;
    uint64_t sent_ns, received_ns; /* each by its host's clock */
};

struct pairs {
    uint32_t count;
    struct pair list[4 * MEMBERS_MAX];
};

static void add(struct pairs *p, const char *what, uint32_t from, uint64_t sent_ns, uint32_t to,
                uint64_t received_ns)
{
    if (from == to || sent_ns == 0 || received_ns == 0)
        return;
    ASSERT(p->count < ARRAY_COUNT(p->list));
    p->list[p->count++] = (struct pair){what, from, to, sent_ns, received_ns};
}

/* The last host that proposed the slot: an earlier one may have died before the decision. */
static uint32_t find_proposer(const struct account accounts[MEMBERS_MAX])
{
    uint32_t found = MEMBERS_MAX;
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        const struct peer_trace *t = &accounts[i].trace;
        if (accounts[i].is_there && t->at_ns[TRACE_PROPOSED] &&
            (found == MEMBERS_MAX || ballot_cmp(t->ballot, accounts[found].trace.ballot) > 0))
            found = i;
    }
    return found;
}

static uint64_t vote_of(const struct peer_trace *proposer, uint64_t node)
{
    for (uint32_t i = 0; i < proposer->vote_count; i++)
        if (proposer->votes[i].node == node)
            return proposer->votes[i].at_ns;
    return 0;
}

static void find_pairs(const struct account accounts[MEMBERS_MAX], uint32_t proposer,
                       struct pairs *out)
{
    const struct peer_trace *p = &accounts[proposer].trace;
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        const struct peer_trace *t = &accounts[i].trace;
        if (!accounts[i].is_there)
            continue;
        if (accounts[i].node == p->author)
            add(out, "submit", i, t->at_ns[TRACE_SUBMITTED], proposer, p->at_ns[TRACE_PROPOSED]);
        if (ballot_cmp(t->ballot, p->ballot) != 0) /* another proposal, or a fetched decision */
            continue;
        add(out, "p2a", proposer, p->at_ns[TRACE_PROPOSED], i, t->at_ns[TRACE_RECEIVED]);
        add(out, "p2b", i, t->at_ns[TRACE_ACCEPTED], proposer, vote_of(p, accounts[i].node));
        if (!t->is_decider)
            add(out, decided, proposer, p->at_ns[TRACE_DECIDED], i, t->at_ns[TRACE_DECIDED]);
    }
}

/* The question and its answer are messages too. */
static void add_questions(struct alignment *a, const struct account accounts[MEMBERS_MAX],
                          uint32_t self, uint64_t slack_ns)
{
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        const struct account *c = &accounts[i];
        if (i == self || !c->is_there)
            continue;
        alignment_add(a, self, c->sent_ns, i, c->trace.now_ns, slack_ns);
        alignment_add(a, i, c->trace.now_ns, self, c->received_ns, slack_ns);
    }
}

/* The age of the oldest time in all accounts, each by its own host's clock. */
static uint64_t age_of(const struct account accounts[MEMBERS_MAX], uint32_t self, uint64_t now_ns)
{
    uint64_t age = 0;
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        uint64_t now = i == self ? now_ns : accounts[i].trace.now_ns;
        for (uint32_t p = 0; accounts[i].is_there && p < TRACE_POINTS; p++) {
            uint64_t at = accounts[i].trace.at_ns[p];
            if (at && at < now && now - at > age)
                age = now - at;
        }
    }
    return age;
}

/* Aligns the clocks by all messages. If these contradict each other, uses the proposal and its
 * votes alone: a clock may have stood still since, or a former leader have told of the decision. */
static void align(struct space_time *s, const struct account accounts[MEMBERS_MAX],
                  const struct pairs *pairs, uint64_t slack_ns)
{
    struct alignment all, votes;
    alignment_init(&all);
    alignment_init(&votes);
    for (uint32_t i = 0; i < pairs->count; i++) {
        const struct pair *p = &pairs->list[i];
        alignment_add(&all, p->from, p->sent_ns, p->to, p->received_ns, 0);
        if (p->what != decided)
            alignment_add(&votes, p->from, p->sent_ns, p->to, p->received_ns, 0);
    }
    add_questions(&all, accounts, s->self, slack_ns);
    if (!alignment_solve(&all, s->self, s->clocks) && !alignment_solve(&votes, s->self, s->clocks))
        s->clocks[s->self].is_known = true;
}

bool space_time_at(const struct space_time *s, const struct account accounts[MEMBERS_MAX],
                   uint32_t seat, enum trace_point point, int64_t *at_ns)
{
    uint64_t at = accounts[seat].is_there ? accounts[seat].trace.at_ns[point] : 0;
    if (at == 0 || !s->clocks[seat].is_known)
        return false;
    *at_ns = (int64_t)(at - (uint64_t)s->clocks[seat].ahead_ns);
    return true;
}

static void find_begin(struct space_time *s, const struct account accounts[MEMBERS_MAX])
{
    int64_t at;
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        for (uint32_t p = 0; p < TRACE_POINTS; p++)
            if (space_time_at(s, accounts, i, (enum trace_point)p, &at) &&
                (!s->has_times || at < s->begin_ns)) {
                s->begin_ns = at;
                s->has_times = true;
            }
}

void space_time_of(const struct account accounts[MEMBERS_MAX], uint32_t self, uint64_t now_ns,
                   struct space_time *out)
{
    struct pairs pairs = {0};
    *out = (struct space_time){.self = self, .proposer = find_proposer(accounts)};
    if (out->proposer < MEMBERS_MAX)
        find_pairs(accounts, out->proposer, &pairs);
    align(out, accounts, &pairs, age_of(accounts, self, now_ns) / DRIFT_PART);
    find_begin(out, accounts);
    for (uint32_t i = 0; i < pairs.count; i++) {
        const struct pair *p = &pairs.list[i];
        const struct aligned *from = &out->clocks[p->from], *to = &out->clocks[p->to];
        if (!from->is_known || !to->is_known)
            continue;
        struct passage *made = &out->passages[out->passage_count];
        *made = (struct passage){p->what, p->from, p->to,
                                 (int64_t)(p->sent_ns - (uint64_t)from->ahead_ns),
                                 (int64_t)(p->received_ns - (uint64_t)to->ahead_ns)};
        out->passage_count += made->sent_ns <= made->received_ns; /* else another host sent it */
    }
}
