/* Makes and receives the reports, and finds out which hosts are silent. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/assert.h"
#include "fs/exchange/exchange_internal.h"

constexpr uint64_t LISTED_NS = NS_PER_S; /* after the last change of a file */
/* A longer time between two ticks is a pause of this host, and no silence of the others. */
constexpr uint64_t TICK_NS_MAX = 100 * NS_PER_MS;
/* A host that others hear gets this long to be reached through them (rpc/relay.h). */
constexpr uint64_t RELAYED_NS = 2 * NS_PER_S;

struct exchange *exchange_new(uint64_t life, uint64_t now_ns, void (*wake)(void *context),
                              void *context)
{
    struct exchange *x = calloc(1, sizeof *x);
    if (!x)
        return nullptr;
    pthread_mutex_init(&x->lock, nullptr);
    x->wake = wake;
    x->context = context;
    x->life = life;
    x->started_ns = x->ticked_ns = x->serial = now_ns;
    return x;
}

void exchange_free(struct exchange *x)
{
    if (!x)
        return;
    ASSERT(!x->waits);
    pthread_mutex_destroy(&x->lock);
    free(x);
}

/* ---- time ---- */

static void tend_peer(struct exchange *x, uint32_t member, const struct exchange_members *members,
                      uint64_t now_ns)
{
    struct exchange_peer *p = &x->peers[member];
    if (p->node != members->nodes[member])
        *p = (struct exchange_peer){.node = members->nodes[member], .received_ns = x->started_ns};
    if (p->node == 0)
        return;
    p->is_heard_by_others = members->heard_by_others >> member & 1;
    p->silence_ns += MIN(now_ns - x->ticked_ns, TICK_NS_MAX);
    p->is_silent |= p->silence_ns >= (p->is_heard_by_others ? RELAYED_NS : EXCHANGE_LEASE_NS);
    if (now_ns >= p->sent + EXCHANGE_REPORT_NS)
        x->is_due = p->is_due = true;
}

void exchange_tick(struct exchange *x, const struct exchange_members *members, uint64_t now_ns)
{
    uint32_t mask = 0;
    pthread_mutex_lock(&x->lock);
    x->self = members->self;
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        tend_peer(x, i, members, now_ns);
        mask |= (uint32_t)(members->nodes[i] != 0) << i;
    }
    x->peer_mask = mask;
    x->ticked_ns = now_ns;
    struct exchange_wait *ended = exchange_advance(x, now_ns);
    pthread_mutex_unlock(&x->lock);
    exchange_finish(ended);
}

void exchange_on_return(struct exchange *x, uint64_t now_ns)
{
    LOCK_UNTIL_RETURN(x);
    x->returning_until_ns = now_ns + EXCHANGE_LEASE_NS;
    for (struct exchange_peer *p = x->peers; p < x->peers + MEMBERS_MAX; p++)
        p->greeting = 0;
}

/* A host that no member hears can complete no change. An excused host may hear no member. */
bool exchange_is_returning(const struct exchange *x, uint64_t now_ns)
{
    if (now_ns >= x->returning_until_ns)
        return false;
    for (const struct exchange_peer *p = x->peers; p < x->peers + MEMBERS_MAX; p++)
        if (p->node != 0 && (p->was_excused || !p->is_silent || p->is_heard_by_others) &&
            (p->greeting == 0 || p->last.echo < p->greeting))
            return true;
    return false;
}

/* ---- receiving ---- */

static bool must_greet(const struct exchange *x, const struct exchange_peer *p, uint64_t now_ns)
{
    return p->greeting == 0 && now_ns < x->returning_until_ns;
}

static bool is_newer(const struct file_report *a, const struct file_report *b)
{
    return a->life != b->life ? a->life > b->life : a->serial > b->serial;
}

static void record(const struct exchange *x, struct exchange_peer *p, const struct file_report *r)
{
    ASSERT(r->changed_count <= REPORT_CHANGED_MAX && r->used_count <= REPORT_USED_MAX);
    p->last = *r;
    p->last.changed = p->changed;
    p->last.used = p->used;
    if (r->changed_count > 0)
        memcpy(p->changed, r->changed, r->changed_count * sizeof *r->changed);
    if (r->used_count > 0)
        memcpy(p->used, r->used, r->used_count * sizeof *r->used);
    if (r->echo_life != x->life || r->echo > x->serial)
        p->last.echo = 0;
}

bool exchange_receive(struct exchange *x, uint32_t member, const struct file_report *report,
                      uint64_t now_ns)
{
    struct exchange_peer *p = &x->peers[member];
    if (p->node == 0 || !is_newer(report, &p->last))
        return false;
    pthread_mutex_lock(&x->lock);
    /* A host that does not hear this one can never answer, so it counts as silent. */
    bool is_progress = report->life != p->last.life ||
                       (report->echo_life == x->life && report->echo > p->last.echo);
    if (report->life != p->last.life) /* it has no record of earlier questions */
        p->asked = 0;
    record(x, p, report);
    p->received_ns = now_ns;
    if (is_progress) {
        p->silence_ns = 0;
        p->is_silent = false;
    }
    if (report->wants_reply || (is_progress && must_greet(x, p, now_ns)))
        x->is_due = p->is_due = true;
    struct exchange_wait *ended = exchange_advance(x, now_ns);
    pthread_mutex_unlock(&x->lock);
    exchange_finish(ended);
    return true;
}

/* ---- sending ---- */

bool exchange_is_owing(const struct exchange *x)
{
    return x->is_owing;
}

void exchange_on_settled(struct exchange *x)
{
    if (!x->is_owing)
        return;
    x->is_due = true;
    x->wake(x->context);
}

bool exchange_is_due(const struct exchange *x)
{
    return x->is_due;
}

uint64_t exchange_owed_slot(const struct exchange *x)
{
    uint64_t slot = 0;
    for (const struct exchange_peer *p = x->peers; x->is_owing && p < x->peers + MEMBERS_MAX; p++)
        for (uint32_t i = 0; i < p->owed_count; i++)
            slot = MAX(slot, p->owed[i].slot);
    return slot;
}

/* The serial is taken before the files are examined. An open that this report misses therefore
 * waits for the echo of a later one. Returns false if no report is due. */
static bool begin_report(struct exchange *x, struct exchange_peer *p, bool is_due,
                         struct file_report *r, uint64_t now_ns)
{
    LOCK_UNTIL_RETURN(x);
    if (!p->is_due && !is_due)
        return false;
    r->life = x->life;
    r->serial = p->sent = x->serial = MAX(x->serial + 1, now_ns);
    r->echo_life = p->last.life;
    r->echo = p->last.serial;
    r->wants_reply = p->wants_reply || (must_greet(x, p, now_ns) && !r->is_excused);
    if (r->is_excused)
        p->greeting = 0;
    else if (p->greeting == 0 && r->echo != p->echoed) /* only that ends a silence */
        p->greeting = r->serial;
    p->echoed = r->echo;
    p->asked = r->wants_reply ? r->serial : p->asked;
    p->complete = r->is_complete ? r->serial : p->complete;
    p->was_excused = r->is_excused;
    p->is_due = p->wants_reply = false;
    for (struct listed_file *l = x->listed; l < x->listed + REPORT_CHANGED_MAX; l++) {
        if (l->waits == 0 && now_ns >= l->changed_ns + LISTED_NS)
            *l = (struct listed_file){};
        if (l->file.ino != 0)
            r->changed[r->changed_count++] = l->file;
    }
    return true;
}

static bool is_pinned(struct exchange *x, uint64_t ino)
{
    LOCK_UNTIL_RETURN(x);
    const struct listed_file *l = exchange_find(x, ino);
    return l && l->pins > 0;
}

static void add_use(struct exchange *x, struct exchange_peer *p, const struct exchange_host *host,
                    uint64_t ino, struct file_report *r)
{
    struct used_file use = host->describe(host->context, ino);
    if (use.flags == 0)
        return;
    for (uint32_t i = 0; i < p->last.changed_count; i++) {
        if (p->changed[i].ino == ino && p->changed[i].slot > use.settled &&
            p->owed_count < REPORT_CHANGED_MAX) {
            p->owed[p->owed_count++] = p->changed[i];
            use.flags |= is_pinned(x, ino) ? USED_PINNED : 0;
        }
    }
    r->used[r->used_count++] = use;
}

static void add_uses(struct exchange *x, struct exchange_peer *p, const struct exchange_host *host,
                     struct file_report *r)
{
    uint64_t inos[REPORT_USED_MAX];
    size_t count = r->is_complete ? host->list_open(host->context, inos, REPORT_USED_MAX) : 0;
    r->is_complete &= count <= REPORT_USED_MAX;
    if (!r->is_complete)
        for (count = 0; count < p->last.changed_count; count++)
            inos[count] = p->changed[count].ino;
    p->owed_count = 0;
    for (size_t i = 0; i < count; i++)
        add_use(x, p, host, inos[i], r);
}

static bool can_pay(const struct exchange_peer *p, const struct exchange_host *host)
{
    for (uint32_t i = 0; i < p->owed_count; i++)
        if (host->describe(host->context, p->owed[i].ino).settled >= p->owed[i].slot)
            return true;
    return false;
}

void exchange_send(struct exchange *x, const struct exchange_host *host, uint64_t now_ns)
{
    struct changed_file changed[REPORT_CHANGED_MAX];
    struct used_file used[REPORT_USED_MAX];
    bool is_owing = false;
    x->is_due = false;
    x->is_owing = true; /* before the files are examined, so that no settling goes unnoticed */
    for (uint32_t peers = x->peer_mask; peers; peers &= peers - 1) {
        uint32_t member = (uint32_t)__builtin_ctz(peers);
        struct exchange_peer *p = &x->peers[member];
        struct file_report r = {.is_complete = host->volunteers,
                                .is_excused = host->is_excused,
                                .changed = changed,
                                .used = used};
        if (begin_report(x, p, p->was_excused != r.is_excused || can_pay(p, host), &r, now_ns)) {
            add_uses(x, p, host, &r);
            host->send(host->context, member, &r);
        }
        is_owing |= p->owed_count > 0;
    }
    x->is_owing = is_owing;
}
