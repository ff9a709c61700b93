/* The list of changed files, and the calls that wait for other hosts. */
#include <sys/param.h>

#include <utlist.h>

#include "fs/exchange/exchange_internal.h"

/* A writer relies on a promise for less than its length, because the clocks' rates differ. */
constexpr uint64_t RELIED_ON_NS = EXCHANGE_LEASE_NS / 100 * 98;
/* The kernel reports the end of a program shortly after its parent has seen it. */
constexpr uint64_t EXIT_NS = 50 * NS_PER_MS;

/* ---- the list ---- */

struct listed_file *exchange_find(struct exchange *x, uint64_t ino)
{
    for (struct listed_file *l = x->listed; l < x->listed + REPORT_CHANGED_MAX; l++)
        if (l->file.ino == ino)
            return l;
    return nullptr;
}

/* Returns nullptr while calls wait for all listed files. */
static struct listed_file *find_or_list(struct exchange *x, uint64_t ino)
{
    struct listed_file *oldest = nullptr, *found = exchange_find(x, ino);
    if (found)
        return found;
    for (struct listed_file *l = x->listed; l < x->listed + REPORT_CHANGED_MAX; l++)
        if (l->waits == 0 && (!oldest || l->changed_ns < oldest->changed_ns))
            oldest = l;
    if (oldest)
        *oldest = (struct listed_file){.file.ino = ino, .since = x->serial + 1};
    return oldest;
}

/* Makes sure that @p is asked for a reply to a report from the serial @since on. */
static void ask(struct exchange *x, struct exchange_peer *p, uint64_t since)
{
    if (p->asked < since)
        x->is_due = p->is_due = p->wants_reply = true;
}

static bool is_waited_for(const struct exchange_peer *p)
{
    return p->node != 0 && !p->last.is_excused && !p->is_silent;
}

static bool is_made(const struct exchange *x, uint64_t ino)
{
    return x->made.first <= ino && ino <= x->made.last;
}

void exchange_announce(struct exchange *x, uint64_t ino, uint64_t now_ns)
{
    if (x->peer_mask == 0)
        return;
    LOCK_UNTIL_RETURN(x);
    struct listed_file *l = is_made(x, ino) ? exchange_find(x, ino) : find_or_list(x, ino);
    if (!l)
        return;
    l->changed_ns = now_ns;
    for (struct exchange_peer *p = x->peers; p < x->peers + MEMBERS_MAX; p++)
        if (is_waited_for(p) && !p->last.is_complete)
            ask(x, p, l->since);
}

void exchange_on_made(struct exchange *x, uint64_t generation, uint64_t ino)
{
    LOCK_UNTIL_RETURN(x);
    if (generation > x->made.generation || (generation == x->made.generation && !x->made.first))
        x->made = (typeof(x->made)){generation, ino, ino};
    else if (generation == x->made.generation)
        x->made.last = MAX(x->made.last, ino);
}

void exchange_on_moved(struct exchange *x)
{
    LOCK_UNTIL_RETURN(x);
    x->made.first = x->made.last = 0;
}

bool exchange_is_private(struct exchange *x, uint64_t generation, uint64_t ino)
{
    if (x->peer_mask == 0)
        return true;
    LOCK_UNTIL_RETURN(x);
    return generation == x->made.generation && is_made(x, ino);
}

/* ---- one wait and one host ---- */

enum verdict {
    CLEAR,
    USED,
    NEEDS_ANSWER,       /* to any report that lists the file */
    NEEDS_FRESH_ANSWER, /* to a report from after the start of the wait */
};

/* Until a host has echoed this incarnation, it may rely on any promise of the previous one. */
static bool may_rely_on_promise(const struct exchange_peer *p, uint64_t ino)
{
    for (uint32_t i = 0; i < p->last.changed_count; i++)
        if (p->changed[i].ino == ino)
            return true;
    return p->last.echo <= p->complete;
}

static enum verdict judge_opening(const struct exchange_peer *p, const struct exchange_wait *w,
                                  uint64_t now_ns)
{
    bool has_expired = now_ns >= MIN(p->received_ns, w->began_ns) + EXCHANGE_LEASE_NS;
    return p->node == 0 || has_expired || p->last.echo >= w->since ||
                   !may_rely_on_promise(p, w->ino)
               ? CLEAR
               : NEEDS_FRESH_ANSWER;
}

static struct used_file use_of(const struct exchange_peer *p, uint64_t ino)
{
    for (uint32_t i = 0; i < p->last.used_count; i++)
        if (p->used[i].ino == ino)
            return p->used[i];
    return (struct used_file){};
}

/* A host uses the file. Two pinning replies could each keep their host from settling for the
 * other, so the one with the lower node ID goes first. */
static enum verdict judge_use(const struct exchange *x, const struct exchange_peer *p,
                              const struct exchange_wait *w, uint32_t flags)
{
    if (w->question == EXCHANGE_RUNS) /* the regular reports bring that answer */
        return p->last.echo >= w->began_ns + EXIT_NS ? USED : NEEDS_FRESH_ANSWER;
    if (w->slot == 0)
        return USED;
    bool yields = w->pins && (flags & USED_PINNED) && p->last.echo >= w->since && x->self < p->node;
    return yields ? CLEAR : NEEDS_FRESH_ANSWER;
}

/* No host promises not to look an inode up, so a change of permissions needs a fresh answer. A
 * complete report has only the open files, and spares the round trip to a distant host. */
static enum verdict judge_change(const struct exchange *x, const struct exchange_peer *p,
                                 const struct exchange_wait *w, const struct listed_file *l,
                                 uint64_t now_ns)
{
    const struct file_report *r = &p->last;
    const struct used_file use = use_of(p, w->ino);
    if (!is_waited_for(p) || (w->slot != 0 && use.settled >= w->slot))
        return CLEAR;
    bool may_promise = w->question != EXCHANGE_RIGHTS || r->is_complete;
    bool covers_file = r->is_complete || (l && r->echo >= l->since);
    bool is_valid = r->echo >= w->since || (may_promise && now_ns < r->echo + RELIED_ON_NS);
    if (!covers_file || !is_valid) {
        bool is_on_its_way = !covers_file && l && now_ns < p->asked + RELIED_ON_NS / 2;
        return may_promise && is_on_its_way ? NEEDS_ANSWER : NEEDS_FRESH_ANSWER;
    }
    uint32_t relevant = w->question == EXCHANGE_DATA   ? USED_OPEN
                        : w->question == EXCHANGE_RUNS ? USED_RUNS
                                                       : USED_OPEN | USED_HELD;
    return use.flags & relevant ? judge_use(x, p, w, use.flags) : CLEAR;
}

static enum verdict judge(const struct exchange *x, const struct exchange_peer *p,
                          const struct exchange_wait *w, const struct listed_file *l,
                          uint64_t now_ns)
{
    return w->question == EXCHANGE_OPENING ? judge_opening(p, w, now_ns)
                                           : judge_change(x, p, w, l, now_ns);
}

/* ---- waits ---- */

bool exchange_is_clear(struct exchange *x, const struct exchange_wait *wait, uint64_t now_ns)
{
    if (x->peer_mask == 0)
        return true;
    LOCK_UNTIL_RETURN(x);
    struct exchange_wait w = *wait;
    const struct listed_file *l =
        w.question == EXCHANGE_OPENING ? nullptr : exchange_find(x, w.ino);
    w.since = x->serial + 1;
    w.began_ns = now_ns;
    for (uint32_t peers = x->peer_mask; peers; peers &= peers - 1)
        if (judge(x, &x->peers[__builtin_ctz(peers)], &w, l, now_ns) != CLEAR)
            return false;
    return true;
}

/* Returns true if @w has ended. */
static bool advance(struct exchange *x, struct exchange_wait *w, uint64_t now_ns)
{
    struct listed_file *l = w->question == EXCHANGE_OPENING ? nullptr : exchange_find(x, w->ino);
    for (uint32_t peers = w->peers; peers && !w->is_used; peers &= peers - 1) {
        struct exchange_peer *p = &x->peers[__builtin_ctz(peers)];
        enum verdict verdict = judge(x, p, w, l, now_ns);
        w->is_used = verdict == USED;
        if (verdict == CLEAR)
            w->peers &= ~(peers & -peers);
        else if (verdict != USED)
            ask(x, p, MAX(l ? l->since : 0, verdict == NEEDS_ANSWER ? 0 : w->since));
    }
    return w->peers == 0 || w->is_used;
}

/* A wait that finds no room is listed by a later call. */
static void list_waits(struct exchange *x, uint64_t now_ns)
{
    for (struct listed_file *l = x->listed; l < x->listed + REPORT_CHANGED_MAX; l++) {
        l->waits = l->pins = 0;
        l->file.slot = 0;
    }
    for (int pass = 0; pass < 2; pass++) { /* the first one keeps the listed files in place */
        for (const struct exchange_wait *w = x->waits; w; w = w->next) {
            struct listed_file *l = w->question == EXCHANGE_OPENING ? nullptr
                                    : pass == 0                     ? exchange_find(x, w->ino)
                                                                    : find_or_list(x, w->ino);
            if (!l)
                continue;
            l->waits++;
            l->pins += w->pins;
            l->file.slot = MAX(l->file.slot, w->slot);
            l->changed_ns = w->question == EXCHANGE_DATA ? now_ns : l->changed_ns;
        }
    }
}

struct exchange_wait *exchange_advance(struct exchange *x, uint64_t now_ns)
{
    struct exchange_wait *ended = nullptr, *w, *next;
    DL_FOREACH_SAFE(x->waits, w, next)
    {
        if (advance(x, w, now_ns)) {
            DL_DELETE(x->waits, w);
            DL_APPEND(ended, w);
        }
    }
    if (ended)
        list_waits(x, now_ns);
    return ended;
}

void exchange_finish(struct exchange_wait *ended)
{
    for (struct exchange_wait *next; ended; ended = next) {
        next = ended->next;
        ended->done(ended);
    }
}

void exchange_await(struct exchange *x, struct exchange_wait *wait, uint64_t now_ns)
{
    pthread_mutex_lock(&x->lock);
    wait->is_used = false;
    wait->peers = x->peer_mask;
    wait->since = x->serial + 1;
    wait->began_ns = now_ns;
    DL_APPEND(x->waits, wait);
    list_waits(x, now_ns);
    struct exchange_wait *ended = exchange_advance(x, now_ns);
    pthread_mutex_unlock(&x->lock);
    if (x->is_due)
        x->wake(x->context);
    exchange_finish(ended);
}
