#include "consensus/fetcher.h"

#include <string.h>

#include "base/assert.h"
#include "consensus/paxos.h"

#define BACKOFF_NS_MAX NS_PER_S          /* backoff limit before the first reply */
#define TIMEOUT_NS_MAX (4 * NS_PER_S)    /* timeout limit for a slow member */
#define QUEUE_NS       (500 * NS_PER_MS) /* slower replies indicate a congested link */
#define CROWDED_NS     (2 * NS_PER_S)
#define CROWDED_BYTES  (64 * KIB)
#define SNAPSHOT_NS    (3 * NS_PER_S) /* interval between snapshot requests */

/* If some logs have dropped the next slot, the other members may miss this many replies in a row,
 * which takes about 4 s. A limit in time would also expire while this node is paused, or has no
 * room for more slots, and a slow node would then need one snapshot after another. */
enum { TIMEOUTS_MAX = 7 };

void fetcher_init(struct fetcher *f, uint32_t self)
{
    memset(f, 0, sizeof *f);
    f->self = self;
    f->early.bytes_max = FETCHED_BYTES_MAX;
    fetcher_reset(f);
}

void fetcher_deinit(struct fetcher *f)
{
    pvalue_table_clear(&f->early);
}

static void forget_requests(struct fetcher *f)
{
    f->request_count = 0;
    f->depth = 1;
}

void fetcher_reset(struct fetcher *f)
{
    forget_requests(f);
    f->from = MEMBERS_MAX;
    f->page = ENTRIES_MAX;
    f->timeout_ns = RETRY_NS;
    f->short_logs = 0;
    f->snapshot_first = f->snapshot_ns = 0;
}

void fetcher_configure(struct fetcher *f, uint32_t changed, uint32_t self)
{
    f->self = self;
    f->short_logs &= ~changed;
    if (f->from < MEMBERS_MAX && (changed >> f->from & 1)) {
        forget_requests(f);
        f->from = MEMBERS_MAX;
    }
    if (changed >> f->snapshot_from & 1)
        f->snapshot_first = 0;
}

/* The next member index after @member, cyclically. Returns this node only if it is alone. */
static uint32_t next_member(const struct fetcher *f, uint32_t member, uint32_t everyone)
{
    for (uint32_t i = 1; i <= MEMBERS_MAX; i++) {
        uint32_t next = (member + i) % MEMBERS_MAX;
        if (next != f->self && (everyone & UINT32_C(1) << next))
            return next;
    }
    return f->self;
}

static uint32_t choose_member(const struct fetcher *f, const struct fetch_need *need,
                              uint32_t everyone)
{
    uint32_t member = need->leader < MEMBERS_MAX ? need->leader : need->known_by;
    if (member == f->self)
        member = need->known_by;
    bool is_member = everyone & UINT32_C(1) << member;
    return is_member && member != f->self ? member : next_member(f, f->self, everyone);
}

static void remove_page(struct fetcher *f, uint32_t i)
{
    f->request_count--;
    memmove(&f->requests[i], &f->requests[i + 1], (f->request_count - i) * sizeof f->requests[0]);
}

/* Proposals have filled the link since the request. Whether its reply is lost or queued behind
 * them, another member can supply it sooner. A few small ones prove nothing: they can have passed
 * the reply through a relay. */
static bool is_crowded_out(const struct fetcher *f)
{
    uint64_t patience_ns = CROWDED_NS << (f->timeouts < 4 ? f->timeouts : 4);
    return f->proposed >= CROWDED_BYTES && f->proposal_ns > f->requests[0].at_ns + patience_ns;
}

/* Switches to the next member if the current one has not replied in time. */
static void check_timeout(struct fetcher *f, const struct fetch_need *need, uint32_t everyone,
                          const struct transit *transit)
{
    while (f->request_count > 0 && f->requests[0].last <= need->decided)
        remove_page(f, 0); /* the slots arrived by another path */
    if (f->request_count > 0 && transit_is_arriving(transit, f->from, f->requests[0].at_ns) &&
        !is_crowded_out(f))
        f->retry_ns = need->now_ns + f->timeout_ns;
    if (f->request_count == 0 || need->now_ns < f->retry_ns)
        return;
    forget_requests(f);
    f->timeouts++;
    f->from = next_member(f, f->from, everyone);
    /* The next member may be down, so it does not inherit a long timeout. */
    f->timeout_ns = f->timeout_ns < BACKOFF_NS_MAX ? 2 * f->timeout_ns : RETRY_NS;
}

/* True if the replies to all outstanding requests and to one more fit in memory. */
static bool may_request_more(const struct fetcher *f)
{
    uint64_t bytes = (f->request_count + UINT64_C(1)) * f->page_bytes;
    return f->request_count < f->depth && pvalue_table_has_room(&f->early, bytes);
}

static bool has_slot(const struct fetcher *f, const struct fetch_need *need, uint64_t slot)
{
    const struct pvalue *vote = need->held ? pvalue_table_get(need->held, slot) : NULL;
    return fetcher_next(f, slot) || (vote && ballot_cmp(vote->ballot, need->known_at) == 0);
}

/* Fills the pipeline with requests, starting at the first slot that has not arrived. */
static void plan_pages(struct fetcher *f, const struct fetch_need *need)
{
    uint64_t next =
        f->request_count ? f->requests[f->request_count - 1].last + 1 : need->decided + 1;
    while (f->request_count == 0 || may_request_more(f)) {
        while (next <= need->last && has_slot(f, need, next))
            next++;
        if (next > need->last)
            return;
        uint64_t last = next;
        while (last < next + f->page - 1 && last < need->last && !has_slot(f, need, last + 1))
            last++;
        f->requests[f->request_count++] = (struct fetch_page){.first = next, .last = last};
        next = last + 1;
    }
}

void fetcher_ask(struct fetcher *f, const struct fetch_need *need, struct outbox *o)
{
    f->snapshot_ns = 0;
    uint32_t members = o->sources & ~f->short_logs;
    check_timeout(f, need, members, o->transit);
    if (f->from == MEMBERS_MAX || !(members >> f->from & 1) || f->from == f->self)
        f->from = choose_member(f, need, members);
    if (f->from == f->self)
        return;
    if (f->request_count == 0) {
        f->retry_ns = need->now_ns + f->timeout_ns;
        f->proposed = 0;
    }
    plan_pages(f, need);
    for (uint32_t i = 0; i < f->request_count; i++) {
        struct fetch_page *page = &f->requests[i];
        if (page->at_ns != 0)
            continue;
        page->at_ns = need->now_ns > 0 ? need->now_ns : 1;
        struct message m = {.kind = MESSAGE_FETCH,
                            .fetch = {.first = page->first, .last = page->last}};
        outbox_send(o, UINT32_C(1) << f->from, &m);
    }
}

/* Stores the decisions of @m while memory lasts. Returns the last slot that is present, or 0. */
static uint64_t keep(struct fetcher *f, const struct message *m, uint64_t decided, bool *is_new)
{
    uint64_t last = 0;
    pvalue_table_advance(&f->early, decided);
    for (uint32_t i = 0; i < m->decisions.count; i++) {
        const struct pvalue *p = &m->decisions.pvalues[i];
        bool is_here = p->slot <= decided || fetcher_next(f, p->slot);
        bool fits = pvalue_table_covers(&f->early, p->slot) &&
                    (pvalue_table_has_room(&f->early, p->command->size) || p->slot == decided + 1);
        if (!is_here && !fits)
            return last;
        last = p->slot;
        if (is_here)
            continue;
        pvalue_table_put(&f->early, p);
        *is_new = true;
    }
    return last;
}

static uint64_t size_of(const struct pvalue *pvalues, uint32_t count)
{
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < count; i++)
        bytes += pvalues[i].command->size;
    return bytes;
}

void fetcher_on_proposal(struct fetcher *f, uint32_t from, const struct message *m, uint64_t now_ns)
{
    if (from != f->from)
        return;
    f->proposal_ns = now_ns;
    f->proposed += size_of(m->p2a.pvalues, m->p2a.count);
}

/* @page has arrived up to slot @last. Leaves any remainder to be requested, and adapts
 * the page size, the pipeline depth and the timeout to the reply. */
static void on_page(struct fetcher *f, struct fetch_page *page, const struct message *m,
                    uint64_t last, uint64_t now_ns)
{
    uint64_t took_ns = now_ns > page->at_ns ? now_ns - page->at_ns : 0;
    f->timeout_ns = 2 * took_ns > RETRY_NS ? 2 * took_ns : RETRY_NS;
    if (f->timeout_ns > TIMEOUT_NS_MAX)
        f->timeout_ns = TIMEOUT_NS_MAX;
    f->page_bytes = size_of(m->decisions.pvalues, m->decisions.count);
    f->proposed = 0;
    if (last < page->last)
        f->page = m->decisions.count;
    if (last < page->last && page != &f->requests[f->request_count - 1]) {
        page->first = last + 1;
        page->at_ns = 0;
        return;
    }
    remove_page(f, (uint32_t)(page - f->requests));
    if (took_ns > QUEUE_NS && f->depth > 1)
        f->depth--;
    else if (took_ns <= QUEUE_NS && f->depth < FETCHES_MAX)
        f->depth++;
    if (f->page_bytes < MESSAGE_BYTES / 2 && f->page < ENTRIES_MAX)
        f->page++;
}

bool fetcher_on_reply(struct fetcher *f, uint32_t from, const struct message *m, uint64_t decided,
                      uint64_t now_ns)
{
    bool is_new = false;
    uint64_t last = keep(f, m, decided, &is_new);
    if (m->decisions.count > 0)
        f->timeouts = 0;
    if (m->decisions.count == 0 || from != f->from)
        return is_new;
    uint64_t first = m->decisions.pvalues[0].slot;
    for (uint32_t i = 0; i < f->request_count; i++) {
        if (f->requests[i].first != first)
            continue;
        if (last != 0)
            on_page(f, &f->requests[i], m, last, now_ns);
        else if (i > 0) /* without room, the later replies are discarded too: plan them again */
            f->depth = f->request_count = i;
        break;
    }
    if (last != 0)
        f->retry_ns = now_ns + f->timeout_ns;
    return is_new;
}

void fetcher_on_short_log(struct fetcher *f, uint32_t from, uint64_t slot)
{
    if (!f->short_logs)
        f->timeouts = 0;
    f->short_logs |= UINT32_C(1) << from;
    f->short_first = slot;
    f->snapshot_from = from;
    forget_requests(f);
}

void fetcher_check_logs(struct fetcher *f, const struct fetch_need *need, uint32_t everyone)
{
    if (need->decided + 1 >= f->short_first)
        f->short_logs = 0;
    uint32_t others = everyone & ~(UINT32_C(1) << f->self);
    if (f->short_logs && (!(others & ~f->short_logs) || f->timeouts >= TIMEOUTS_MAX))
        f->snapshot_first = f->short_first;
}

void fetcher_ask_for_snapshot(struct fetcher *f, const struct fetch_need *need, struct outbox *o)
{
    if (need->now_ns < f->snapshot_ns)
        return;
    bool is_first = f->snapshot_ns == 0;
    f->snapshot_ns = need->now_ns + SNAPSHOT_NS;
    if (!is_first)
        f->snapshot_from = next_member(f, f->snapshot_from, o->sources);
    else if (f->snapshot_first == 0)
        f->snapshot_from = need->leader < MEMBERS_MAX ? need->leader : need->known_by;
    uint32_t donors = o->sources & ~o->arbiters;
    if (f->snapshot_from == f->self || !(donors >> f->snapshot_from & 1))
        f->snapshot_from = next_member(f, f->snapshot_from, donors);
    if (f->snapshot_from != f->self)
        outbox_snapshot(o, f->snapshot_from);
    /* The other store may be gone, and the arbiter's log may have been unreachable before. */
    uint64_t next = need->decided + 1;
    if (need->leader == MEMBERS_MAX)
        outbox_send(o, o->arbiters,
                    &(struct message){.kind = MESSAGE_FETCH, .fetch = {next, next}});
}
