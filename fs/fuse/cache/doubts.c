#include "fs/fuse/cache/doubts.h"

#include <stdatomic.h>
#include <stdlib.h>
#include <sys/param.h>

#include <uthash.h>
#include <utlist.h>

#include "base/assert.h"
#include "base/scoped_lock.h"

/* Both are indexed by inode number, and a collision replaces the older entry. An entry matters only
 * while a reply is on its way. */
enum { RECENT_CHANGES = 4093, FORCED_REPLIES = 1021 };

/* The doubts that one round covers. */
struct bundle {
    bool exists;
    struct doubt doubt;
    uint64_t first_slot; /* of the changes of other hosts; UINT64_MAX: there is none */
};

constexpr struct bundle UNKNOWN = {true, DOUBT_ALL, .first_slot = 1};
constexpr struct bundle TOO_LARGE = {true, {.may_be_large = true}, .first_slot = UINT64_MAX};

/* An inode with doubts, or an inherited one that has been settled. */
struct doubted {
    UT_hash_handle hh;
    uint64_t ino;
    struct bundle next, running;
    bool is_wanted;  /* `next` needs a round as soon as it is committed */
    bool is_started; /* start_round() has been called, and that round has not ended */
    bool is_inherited, is_forgotten, is_raising;
    bool is_unannounced; /* it is in the list of that name */
    uint64_t rounds;     /* that have begun */
    uint64_t asked_ns;   /* when another host first found the started round unfinished; or 0 */
    uint64_t began_slot; /* that was announced when the latest round began */
    struct doubt_wait *waits;
    struct doubted *later;
};

struct doubts {
    pthread_mutex_t lock;
    struct doubts_host host;
    struct doubted *inodes, *unannounced;
    _Atomic uint64_t announced;
    _Atomic uint32_t started;
    bool is_closed;
    struct {
        uint64_t ino, slot;
    } changes[RECENT_CHANGES];
    struct forced_reply forced[FORCED_REPLIES];
};

struct doubts *doubts_new(struct doubts_host host, uint64_t slot)
{
    struct doubts *t = calloc(1, sizeof *t);
    if (!t)
        return nullptr;
    pthread_mutex_init(&t->lock, nullptr);
    t->host = host;
    t->announced = slot;
    return t;
}

void doubts_free(struct doubts *t)
{
    if (!t)
        return;
    struct doubted *d = t->inodes;
    HASH_CLEAR(hh, t->inodes);
    for (struct doubted *next; d; d = next) {
        next = d->hh.next;
        free(d);
    }
    pthread_mutex_destroy(&t->lock);
    free(t);
}

/* ---- entries ---- */

static struct bundle join(struct bundle a, struct bundle b)
{
    if (!a.exists || !b.exists)
        return a.exists ? a : b;
    if (b.doubt.from < b.doubt.to) {
        a.doubt.from = a.doubt.from < a.doubt.to ? MIN(a.doubt.from, b.doubt.from) : b.doubt.from;
        a.doubt.to = MAX(a.doubt.to, b.doubt.to);
    }
    a.doubt.may_be_large |= b.doubt.may_be_large;
    a.doubt.has_old_rights |= b.doubt.has_old_rights;
    a.first_slot = MIN(a.first_slot, b.first_slot);
    return a;
}

static struct doubted *find_entry(const struct doubts *t, uint64_t ino)
{
    struct doubted *d;
    HASH_FIND(hh, t->inodes, &ino, sizeof ino, d);
    return d;
}

/* An inherited inode gets its entry only when it matters, because there may be millions. */
static struct doubted *find(struct doubts *t, uint64_t ino, bool adds)
{
    struct doubted *d = find_entry(t, ino);
    bool is_inherited = !d && t->host.is_inherited(t->host.context, ino) &&
                        (adds || t->host.is_open(t->host.context, ino));
    if (d || !(adds || is_inherited))
        return d;
    d = malloc(sizeof *d);
    ASSERT(d); /* without the entry, the kernel would keep old data */
    *d = (struct doubted){.ino = ino,
                          .next = {is_inherited, DOUBT_DATA, .first_slot = UINT64_MAX},
                          .is_inherited = is_inherited};
    HASH_ADD(hh, t->inodes, ino, sizeof ino, d);
    return d;
}

static bool has_doubt(const struct doubted *d)
{
    return d && (d->next.exists || d->running.exists);
}

/* Starts the next round if that is due. May free @d. */
static void proceed(struct doubts *t, struct doubted *d)
{
    if (d->is_started || d->is_unannounced)
        return;
    if (d->is_wanted && !t->is_closed) {
        d->is_started = true;
        t->started++;
        t->host.start_round(t->host.context, d->ino);
    } else if (d->is_forgotten || !(d->next.exists || d->is_inherited)) {
        ASSERT(!d->waits);
        HASH_DEL(t->inodes, d);
        free(d);
    }
}

/* The file is examined after it has the doubt, so either this or an OPEN finds the other. */
static void want_if_open(struct doubts *t, struct doubted *d)
{
    d->is_wanted |= d->next.exists && t->host.is_open(t->host.context, d->ino);
}

/* ---- changes ---- */

static void add(struct doubts *t, uint64_t ino, struct bundle bundle, bool is_wanted,
                bool is_committed)
{
    struct doubted *d = find(t, ino, true);
    d->next = join(d->next, bundle);
    d->is_forgotten = false;
    d->is_wanted |= is_wanted;
    if (!is_committed && !d->is_unannounced) {
        d->is_unannounced = true;
        LL_PREPEND2(t->unannounced, d, later);
    }
    want_if_open(t, d);
    proceed(t, d);
}

void doubts_add(struct doubts *t, uint64_t ino, struct doubt doubt, uint64_t slot)
{
    LOCK_UNTIL_RETURN(t);
    add(t, ino, (struct bundle){true, doubt, slot ? slot : UINT64_MAX}, doubt.has_old_rights,
        slot <= t->announced);
}

void doubts_add_unknown(struct doubts *t, uint64_t ino, bool is_committed)
{
    LOCK_UNTIL_RETURN(t);
    add(t, ino, UNKNOWN, false, is_committed);
}

void doubts_on_committed(struct doubts *t, uint64_t ino, uint64_t slot)
{
    LOCK_UNTIL_RETURN(t);
    t->changes[ino % RECENT_CHANGES] = (typeof(t->changes[0])){ino, slot};
}

void doubts_on_announced(struct doubts *t, uint64_t slot)
{
    LOCK_UNTIL_RETURN(t);
    t->announced = slot;
    for (struct doubted *d; (d = t->unannounced);) {
        t->unannounced = d->later;
        d->is_unannounced = false;
        want_if_open(t, d);
        proceed(t, d);
    }
}

static bool is_overtaken(const struct doubts *t, uint64_t ino, uint64_t slot)
{
    return t->changes[ino % RECENT_CHANGES].ino == ino &&
           t->changes[ino % RECENT_CHANGES].slot > slot;
}

bool doubts_is_overtaken(struct doubts *t, uint64_t ino, uint64_t slot)
{
    LOCK_UNTIL_RETURN(t);
    return is_overtaken(t, ino, slot);
}

/* The change may have looked for the inode before the reply was counted. */
void doubts_on_entry(struct doubts *t, uint64_t ino, uint64_t slot)
{
    LOCK_UNTIL_RETURN(t);
    if (is_overtaken(t, ino, slot))
        add(t, ino, UNKNOWN, false, true);
}

void doubts_on_forget(struct doubts *t, uint64_t ino)
{
    LOCK_UNTIL_RETURN(t);
    struct doubted *d = find_entry(t, ino);
    if (t->host.is_held(t->host.context, ino)) /* a lookup has come in between */
        return;
    if (t->forced[ino % FORCED_REPLIES].ino == ino)
        t->forced[ino % FORCED_REPLIES] = (struct forced_reply){};
    if (d) {
        d->is_forgotten = true;
        proceed(t, d);
    }
}

uint64_t doubts_settled_slot(struct doubts *t, uint64_t ino, uint64_t now_ns)
{
    LOCK_UNTIL_RETURN(t);
    struct doubted *d = find_entry(t, ino);
    uint64_t slot = t->announced;
    if (d && d->is_started && d->asked_ns == 0)
        d->asked_ns = now_ns;
    if (!d || (d->is_started && now_ns > d->asked_ns + DOUBTS_STUCK_NS))
        return slot;
    if (d->running.exists)
        slot = MIN(slot, d->running.first_slot - 1);
    return d->is_wanted ? MIN(slot, d->next.first_slot - 1) : slot;
}

uint64_t doubts_announced_slot(const struct doubts *t)
{
    return t->announced;
}

bool doubts_are_active(const struct doubts *t)
{
    return t->started > 0;
}

/* ---- calls ---- */

bool doubts_find(struct doubts *t, uint64_t ino, struct doubt *all)
{
    LOCK_UNTIL_RETURN(t);
    const struct doubted *d = find(t, ino, false);
    if (has_doubt(d) && all)
        *all = join(d->next, d->running).doubt;
    return has_doubt(d);
}

bool doubts_await(struct doubts *t, uint64_t ino, struct doubt_wait *wait)
{
    LOCK_UNTIL_RETURN(t);
    struct doubted *d = find(t, ino, false);
    if (!has_doubt(d) || t->is_closed)
        return false;
    wait->round = d->rounds + d->next.exists;
    LL_PREPEND(d->waits, wait);
    d->is_wanted |= d->next.exists;
    d->is_forgotten = false;
    proceed(t, d);
    return true;
}

/* ---- replies that the kernel never discards ---- */

static struct forced_reply *forced_at(struct doubts *t, uint64_t ino)
{
    return &t->forced[ino % FORCED_REPLIES];
}

static void remove_forced(struct doubts *t, struct forced_reply *r)
{
    const struct forced_reply removed = *r;
    *r = (struct forced_reply){};
    if (removed.is_suspect)
        add(t, removed.ino, TOO_LARGE, false, true);
}

bool doubts_on_forced(struct doubts *t, struct forced_reply reply, uint64_t slot)
{
    LOCK_UNTIL_RETURN(t);
    if (is_overtaken(t, reply.ino, slot))
        return false;
    remove_forced(t, forced_at(t, reply.ino));
    *forced_at(t, reply.ino) = reply;
    return true;
}

struct forced_reply doubts_find_forced(struct doubts *t, uint64_t ino, pid_t thread,
                                       uint64_t now_ns)
{
    LOCK_UNTIL_RETURN(t);
    struct forced_reply *r = forced_at(t, ino);
    if (r->ino == ino && (now_ns >= r->until_ns || (thread != 0 && thread == r->thread)))
        remove_forced(t, r);
    return r->ino == ino ? *r : (struct forced_reply){};
}

static bool is_same(const struct forced_reply *a, const struct forced_reply *b)
{
    return a->ino == b->ino && a->until_ns == b->until_ns;
}

void doubts_end_forced(struct doubts *t, const struct forced_reply *reply)
{
    LOCK_UNTIL_RETURN(t);
    if (is_same(forced_at(t, reply->ino), reply))
        remove_forced(t, forced_at(t, reply->ino));
}

void doubts_on_lowered(struct doubts *t, const struct forced_reply *reply)
{
    LOCK_UNTIL_RETURN(t);
    forced_at(t, reply->ino)->is_suspect |= is_same(forced_at(t, reply->ino), reply);
}

void doubts_tick(struct doubts *t, uint64_t now_ns)
{
    LOCK_UNTIL_RETURN(t);
    for (struct forced_reply *r = t->forced; r < t->forced + FORCED_REPLIES; r++) {
        if (r->is_suspect && now_ns >= r->until_ns)
            remove_forced(t, r);
        else if (r->is_suspect)
            add(t, r->ino, TOO_LARGE, false, true);
    }
}

/* ---- rounds ---- */

/* The round may read the store before an unannounced change is committed, so the next one covers
 * the same doubts again. */
struct doubt doubts_begin_round(struct doubts *t, uint64_t ino)
{
    LOCK_UNTIL_RETURN(t);
    struct doubted *d = find_entry(t, ino);
    ASSERT(d && d->is_started && !d->running.exists);
    d->running = d->next;
    d->began_slot = t->announced;
    if (d->is_unannounced) {
        d->next.first_slot = t->announced + 1;
    } else {
        d->next = (struct bundle){};
        d->is_wanted = false;
        d->rounds++;
    }
    return d->running.doubt;
}

void doubts_set_raising(struct doubts *t, uint64_t ino, bool is_raising)
{
    LOCK_UNTIL_RETURN(t);
    find_entry(t, ino)->is_raising = is_raising;
}

bool doubts_is_raising(struct doubts *t, uint64_t ino)
{
    LOCK_UNTIL_RETURN(t);
    const struct doubted *d = find_entry(t, ino);
    return d && d->is_raising;
}

uint64_t doubts_round_slot(struct doubts *t, uint64_t ino)
{
    LOCK_UNTIL_RETURN(t);
    const struct doubted *d = find_entry(t, ino);
    ASSERT(d && d->is_started);
    return d->began_slot;
}

static struct doubt_wait *take_waits(struct doubted *d, uint64_t round, struct doubt_wait *taken)
{
    struct doubt_wait *w, *next;
    LL_FOREACH_SAFE(d->waits, w, next)
    {
        if (w->round <= round) {
            LL_DELETE(d->waits, w);
            LL_PREPEND(taken, w);
        }
    }
    return taken;
}

struct doubt_wait *doubts_end_round(struct doubts *t, uint64_t ino, bool is_settled)
{
    LOCK_UNTIL_RETURN(t);
    struct doubted *d = find_entry(t, ino);
    ASSERT(d && d->is_started);
    struct doubt_wait *ended = take_waits(d, d->rounds, nullptr);
    if (!is_settled)
        d->next = join(d->next, d->running);
    if (forced_at(t, ino)->ino == ino && forced_at(t, ino)->is_suspect)
        d->next = join(d->next, TOO_LARGE);
    d->running = (struct bundle){};
    d->is_started = false;
    d->asked_ns = 0;
    t->started--;
    proceed(t, d);
    return ended;
}

struct doubt_wait *doubts_take_waits(struct doubts *t)
{
    struct doubt_wait *ended = nullptr;
    LOCK_UNTIL_RETURN(t);
    for (struct doubted *d = t->inodes; d; d = d->hh.next)
        ended = take_waits(d, UINT64_MAX, ended);
    return ended;
}

struct doubt_wait *doubts_close(struct doubts *t)
{
    pthread_mutex_lock(&t->lock);
    t->is_closed = true;
    pthread_mutex_unlock(&t->lock);
    return doubts_take_waits(t);
}
