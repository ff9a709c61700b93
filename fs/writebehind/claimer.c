#include "fs/writebehind/claimer.h"

#include <errno.h>
#include <string.h>

#include <utlist.h>

#include "base/assert.h"
#include "base/debug_assert.h"
#include "fs/attr.h"

#define PAUSE_NS        NS_PER_S
#define PAUSE_MAX_NS    (60 * NS_PER_S)
#define PAUSE_FORGET_NS (120 * NS_PER_S)

/* The claim of a file takes a slot and helps no other file, so short files get none. */
enum { CHANGES_TO_CLAIM = 2, WRITES_TO_CLAIM = 8 };
/* Hard links and O_DSYNC writes are synchronous even in a claimed directory. They repeat its claim
 * only rarely, to adopt unparented files: a write to such a file does not reveal its directory.
 * 500 links take 508 slots, against 750 with CHANGES_TO_CLAIM. */
enum { COVERED_CHANGES_TO_CLAIM = 64 };
/* While another host recalls new files, their claims and recalls add at most a tenth to the slots.
 */
enum { WRITES_TO_CLAIM_CONTENDED = 32 };
/* The other entries remain for new files, which would otherwise evict each other forever. */
enum { FILES_KEPT = CLAIMER_FILES * 3 / 4 };

static void check_queue(const struct claimer_queue *q)
{
    ASSERT(q->first - 1 <= q->confirmed && q->confirmed <= q->last);
    ASSERT(q->first - 1 <= q->sent && q->sent <= q->last);
    ASSERT(q->returned <= q->last);
    ASSERT(q->last + 1 - q->first <= CLAIMER_QUEUE_MAX);
}

void claimer_init(struct claimer *c, uint64_t generation, uint64_t first, uint64_t confirmed,
                  uint64_t last)
{
    memset(c, 0, sizeof *c);
    c->queue = (struct claimer_queue){.generation = generation,
                                      .first = first,
                                      .last = last,
                                      .confirmed = confirmed,
                                      .sent = first - 1};
    check_queue(&c->queue);
}

static void add(struct claimer_effects *out, enum claimer_effect_kind kind, uint64_t generation,
                uint64_t number, uint64_t last)
{
    ASSERT(out->count < CLAIMER_EFFECTS_MAX);
    out->all[out->count++] = (struct claimer_effect){kind, generation, number, last};
}

bool claimer_has_generation(const struct claimer *c)
{
    return c->generation.number != 0 && !c->generation.is_over;
}

/* ---- the queue ---- */

static bool is_empty(const struct claimer *c)
{
    return c->queue.first > c->queue.last;
}

static bool has_room(const struct claimer_queue *q)
{
    return q->last + 1 - q->first < CLAIMER_WINDOW && q->bytes < CLAIMER_QUEUE_BYTES_MAX;
}

/* The last change whose call may have returned, early or not. */
static uint64_t last_returned(const struct claimer_queue *q)
{
    return q->returned > q->confirmed ? q->returned : q->confirmed;
}

uint32_t claimer_count_returned(const struct claimer *c)
{
    return (uint32_t)(last_returned(&c->queue) - c->queue.confirmed);
}

/* No change is written over a lost one. */
bool claimer_has_late(const struct claimer *c)
{
    const struct claimer_queue *q = &c->queue;
    return c->is_open && c->generation.is_over && c->generation.number == q->generation &&
           q->confirmed < q->first && q->returned >= q->first;
}

static void send(struct claimer *c, struct claimer_effects *out)
{
    struct claimer_queue *q = &c->queue;
    uint64_t last = q->first - 1 + CLAIMER_WINDOW;
    if (last > q->last)
        last = q->last;
    q->held_bytes = 0;
    if (q->sent >= last)
        return;
    add(out, CLAIMER_SEND, q->generation, q->sent + 1, last);
    q->sent = last;
}

void claimer_send_held(struct claimer *c, struct claimer_effects *out)
{
    if (c->queue.held_bytes > 0 && c->is_open && claimer_has_generation(c))
        send(c, out);
}

static void drop_applied(struct claimer *c, struct claimer_effects *out)
{
    struct claimer_queue *q = &c->queue;
    uint64_t applied = c->generation.applied;
    if (is_empty(c) || c->generation.number != q->generation || applied < q->first)
        return;
    for (; q->first <= applied && !is_empty(c); q->first++)
        q->bytes -= c->sizes[q->first % CLAIMER_QUEUE_MAX];
    if (q->sent < q->first - 1)
        q->sent = q->first - 1;
    if (q->confirmed < q->first - 1)
        q->confirmed = q->first - 1;
    add(out, CLAIMER_DROP, q->generation, q->first - 1, 0);
}

/* The changes that are left in the queue will never be applied. */
static void restart_queue(struct claimer *c, struct claimer_effects *out)
{
    struct claimer_queue *q = &c->queue;
    /* A call runs again only after the end of its generation is applied. */
    DEBUG_ASSERT(is_empty(c) || q->generation != c->generation.number || c->generation.is_over);
    if (last_returned(q) >= q->first)
        add(out, CLAIMER_LOST, q->generation, q->first, last_returned(q));
    if (!is_empty(c))
        add(out, CLAIMER_DISCARD, q->generation, q->first, q->last);
    uint64_t applied = c->generation.applied;
    *q = (struct claimer_queue){.generation = c->generation.number,
                                .first = applied + 1,
                                .last = applied,
                                .confirmed = applied,
                                .sent = applied};
}

struct barrier_position claimer_barrier(const struct claimer *c)
{
    return is_empty(c) ? (struct barrier_position){0, 0}
                       : (struct barrier_position){c->queue.generation, c->queue.last};
}

/* After a discard the queue is empty, and the barrier is beyond its end. */
bool claimer_is_queued(const struct claimer *c, struct barrier_position barrier)
{
    return !is_empty(c) && barrier.generation == c->queue.generation &&
           barrier.number >= c->queue.first;
}

bool claimer_is_unconfirmed(const struct claimer *c, struct barrier_position barrier)
{
    return barrier.generation == c->queue.generation && barrier.number > c->queue.confirmed;
}

void claimer_hurry(struct claimer *c, struct barrier_position barrier, struct claimer_effects *out)
{
    struct claimer_queue *q = &c->queue;
    if (!claimer_is_queued(c, barrier) || q->hurried >= barrier.number || q->hurried >= q->sent ||
        q->sent < q->first)
        return;
    q->hurried = q->sent;
    add(out, CLAIMER_HURRY, q->generation, 0, 0);
}

/* ---- which directories and files to claim ---- */

/* No other directory may evict the root. The feature level can rise only while no host has a claim,
 * and the root's pause keeps the hosts from claiming again. */
static uint64_t index_of(uint64_t dir)
{
    return dir == FS_ROOT_INO ? CLAIMER_DIRECTORIES : dir % CLAIMER_DIRECTORIES;
}

/* The entry of @dir. It evicts the entry of another directory with the same hash. */
static struct claimer_directory *directory_of(struct claimer *c, uint64_t dir)
{
    struct claimer_directory *d = &c->directories[index_of(dir)];
    if (d->dir != dir)
        *d = (struct claimer_directory){.dir = dir};
    return d;
}

static struct claimer_file *find_file(struct claimer *c, uint64_t ino)
{
    for (struct claimer_file *f = c->files; f < c->files + CLAIMER_FILES; f++)
        if (f->ino == ino)
            return f;
    return NULL;
}

static bool is_remembered(const struct claimer_pause *p, uint64_t now_ns)
{
    return p->length_ns && now_ns < p->until_ns + PAUSE_FORGET_NS;
}

static bool is_kept(const struct claimer_file *f, uint64_t now_ns)
{
    return f->is_claimed || is_remembered(&f->pause, now_ns);
}

/* Evicts the least recently used entry, but spares FILES_KEPT claimed or recalled files. With a
 * hash, two logs could evict each other forever. */
static struct claimer_file *add_file(struct claimer *c, uint64_t ino, uint64_t now_ns)
{
    struct claimer_file *oldest = NULL;
    int kept = 0;
    for (int i = 0; i < CLAIMER_FILES; i++)
        kept += is_kept(&c->files[i], now_ns);
    for (struct claimer_file *f = c->files; f < c->files + CLAIMER_FILES; f++)
        if ((kept > FILES_KEPT || !is_kept(f, now_ns)) && (!oldest || f->used_ns < oldest->used_ns))
            oldest = f;
    ASSERT(oldest);
    *oldest = (struct claimer_file){.ino = ino};
    return oldest;
}

static void extend_pause(struct claimer_pause *p, uint64_t now_ns)
{
    bool is_repeated = is_remembered(p, now_ns);
    p->length_ns = is_repeated ? 2 * p->length_ns : PAUSE_NS;
    if (p->length_ns > PAUSE_MAX_NS)
        p->length_ns = PAUSE_MAX_NS;
    p->until_ns = now_ns + p->length_ns;
}

/* The recall of @dir may be due to a recent speculative claim. The root directory stands for an
 * unknown one. Blaming speculation for the recall of an ordinary claim would halve the rate of the
 * next `chown -R`. */
static bool is_speculative(const struct claimer *c, uint64_t dir)
{
    for (uint64_t i = 0; i < c->speculation.count && i < CLAIMER_SPECULATIVE_KEPT; i++)
        if (dir == c->speculation.dirs[i] || dir == FS_ROOT_INO)
            return true;
    return false;
}

/* A claim that has lasted as long as a pause needs none: such recalls are rare enough. The first
 * early recall of a file also delays the claims of new files, which another host may all read. */
static void pause_file(struct claimer *c, struct claimer_file *f, uint64_t now_ns)
{
    f->writes = 0;
    if (now_ns >= f->claimed_ns + PAUSE_NS) {
        f->pause = (struct claimer_pause){0};
        return;
    }
    if (f->pause.length_ns == 0)
        extend_pause(&c->files_pause, now_ns);
    extend_pause(&f->pause, now_ns);
}

/* A pause of the root directory applies to all directories. Speculation pauses as a whole, because
 * the other host may need a different directory each time. */
static void pause(struct claimer *c, uint64_t dir, uint64_t now_ns)
{
    struct claimer_file *f = find_file(c, dir);
    if (f) {
        pause_file(c, f, now_ns);
        return;
    }
    struct claimer_directory *d = directory_of(c, dir);
    extend_pause(&d->pause, now_ns);
    d->changes = 0;
    if (is_speculative(c, dir))
        extend_pause(&c->speculation.pause, now_ns);
}

static bool is_paused(const struct claimer *c, uint64_t dir, uint64_t now_ns)
{
    const struct claimer_directory *d = &c->directories[index_of(dir)];
    return d->dir == dir && now_ns < d->pause.until_ns;
}

/* A generation that is ending gets no more directories, and a new one begins only once the queue of
 * the previous one is empty. */
static bool may_claim(const struct claimer *c, uint64_t now_ns)
{
    bool is_ending =
        claimer_has_generation(c) ? c->generation.wanted || c->queue.yield : !is_empty(c);
    return c->is_open && !is_ending && !is_paused(c, FS_ROOT_INO, now_ns);
}

static void request_claim(struct claimer *c, uint64_t ino, uint64_t cookie, uint64_t now_ns,
                          struct claimer_effects *out)
{
    c->claiming = ino;
    c->active_ns = now_ns;
    add(out, CLAIMER_CLAIM, claimer_has_generation(c) ? c->generation.number : 0, ino, cookie);
}

static void claim(struct claimer *c, struct claimer_directory *d, uint64_t now_ns,
                  struct claimer_effects *out)
{
    d->changes = 0;
    d->covered = 0;
    request_claim(c, d->dir, d->cookie, now_ns, out);
}

static void consider_claim(struct claimer *c, uint64_t dir, uint64_t dir_generation,
                           uint64_t now_ns, struct claimer_effects *out)
{
    if (dir == FS_ROOT_INO)
        return;
    struct claimer_directory *d = directory_of(c, dir);
    bool is_covered = claimer_has_generation(c) && dir_generation == c->generation.number;
    if (is_covered) /* otherwise the host would yield and claim again every CLAIMER_IDLE_NS */
        c->active_ns = now_ns;
    bool is_due =
        is_covered ? ++d->covered >= COVERED_CHANGES_TO_CLAIM : ++d->changes >= CHANGES_TO_CLAIM;
    if (is_due && !c->claiming && may_claim(c, now_ns) && !is_paused(c, dir, now_ns))
        claim(c, d, now_ns, out);
}

void claimer_on_written(struct claimer *c, uint64_t file, uint64_t dir, uint64_t now_ns,
                        struct claimer_effects *out)
{
    if (dir != FS_ROOT_INO && !is_paused(c, dir, now_ns))
        return;
    struct claimer_file *f = find_file(c, file);
    f = f ? f : add_file(c, file, now_ns);
    f->used_ns = now_ns;
    bool is_contended = !f->claimed_ns && now_ns < c->files_pause.until_ns;
    uint32_t needed = is_contended ? WRITES_TO_CLAIM_CONTENDED : WRITES_TO_CLAIM;
    if (++f->writes < needed || c->claiming || !may_claim(c, now_ns) || now_ns < f->pause.until_ns)
        return;
    f->writes = 0;
    f->is_claimed = true;
    f->claimed_ns = now_ns;
    request_claim(c, file, 0, now_ns, out);
}

uint32_t claimer_speculation_room(const struct claimer *c, uint64_t now_ns)
{
    if (!may_claim(c, now_ns) || c->speculation.in_flight || now_ns < c->speculation.pause.until_ns)
        return 0;
    if (claimer_has_generation(c))
        return CLAIMER_SPECULATIVE_MAX;
    return c->claiming ? 0 : 1; /* further claims must name the generation that this one begins */
}

void claimer_speculate(struct claimer *c, uint64_t dir, uint64_t now_ns,
                       struct claimer_effects *out)
{
    if (dir == c->claiming || is_paused(c, dir, now_ns))
        return;
    c->speculation.dirs[c->speculation.count++ % CLAIMER_SPECULATIVE_KEPT] = dir;
    if (!claimer_has_generation(c)) {
        ASSERT(!c->claiming);
        claim(c, directory_of(c, dir), now_ns, out);
        return;
    }
    c->speculation.in_flight++;
    c->active_ns = now_ns;
    add(out, CLAIMER_SPECULATE, c->generation.number, dir, 0);
}

void claimer_on_speculated(struct claimer *c)
{
    ASSERT(c->speculation.in_flight > 0);
    c->speculation.in_flight--;
}

/* ---- events ---- */

static void yield_if_due(struct claimer *c, bool is_unknown, uint64_t now_ns,
                         struct claimer_effects *out)
{
    struct claimer_queue *q = &c->queue;
    bool is_used_up = c->generation.applied >= TERM_CHANGES_MAX;
    bool is_idle = is_empty(c) && !c->claiming && now_ns >= c->active_ns + CLAIMER_IDLE_NS;
    if (!claimer_has_generation(c) || q->yield || q->sent < q->last ||
        !(c->generation.wanted || is_unknown || is_used_up || is_idle))
        return;
    if (c->generation.wanted)
        pause(c, c->generation.wanted, now_ns);
    for (int i = 0; i < CLAIMER_FILES; i++)
        c->files[i].is_claimed = false;
    c->speculation.count = 0;
    q->yield = q->last + 1; /* [last] */
    add(out, CLAIMER_YIELD, q->generation, q->yield, 0);
}

void claimer_on_applied(struct claimer *c, uint64_t applied, const struct claimer_generation *g,
                        bool is_open, uint64_t now_ns, struct claimer_effects *out)
{
    ASSERT(applied >= c->applied);
    if (g->number != 0 && g->number == c->generation.number) { /* a generation never goes back */
        DEBUG_ASSERT(g->applied >= c->generation.applied);
        DEBUG_ASSERT(g->is_over || !c->generation.is_over);
    }
    c->applied = applied;
    uint64_t wanted = g->number == c->generation.number ? c->generation.wanted : 0;
    c->generation = *g;
    if (!g->wanted) /* see claimer_on_recall() */
        c->generation.wanted = wanted;
    c->is_open = is_open;
    if (!is_open) /* [judge] a command of the previous daemon may still be applied */
        return;
    bool is_unknown = !c->was_open && g->number != c->queue.generation;
    if (!c->was_open || g->number != c->queue.generation)
        c->active_ns = now_ns;
    c->was_open = true;
    drop_applied(c, out);
    if (claimer_has_late(c))
        return;
    /* A queue that was saved on disk may end before the applied changes. */
    if (g->number != c->queue.generation || g->is_over || g->applied > c->queue.last)
        restart_queue(c, out);
    if (c->queue.held_bytes == 0 || c->generation.wanted)
        send(c, out);
    yield_if_due(c, is_unknown, now_ns, out);
    check_queue(&c->queue);
}

void claimer_on_confirmed(struct claimer *c, uint64_t number)
{
    struct claimer_queue *q = &c->queue;
    ASSERT(number > q->confirmed);
    q->confirmed = number;
    check_queue(q);
}

void claimer_on_returned(struct claimer *c, uint64_t number)
{
    c->queue.returned = number;
    check_queue(&c->queue);
}

void claimer_lose_late(struct claimer *c, struct claimer_effects *out)
{
    if (claimer_has_late(c))
        restart_queue(c, out);
}

void claimer_on_ending(struct claimer *c, uint64_t slot)
{
    if (slot > c->ending)
        c->ending = slot;
}

void claimer_on_recall(struct claimer *c, uint64_t generation, uint64_t dir)
{
    if (generation == c->generation.number && !c->generation.wanted)
        c->generation.wanted = dir;
}

void claimer_on_result(struct claimer *c, uint64_t generation, uint64_t number, uint64_t last,
                       int error, struct claimer_effects *out)
{
    struct claimer_queue *q = &c->queue;
    if (error != EAGAIN || !claimer_has_generation(c) || generation != c->generation.number ||
        number <= c->generation.applied)
        return;
    /* It overtook its predecessor. */
    if (number == q->yield) {
        add(out, CLAIMER_YIELD, generation, number, 0);
    } else if (last <= q->sent) {
        add(out, CLAIMER_SEND, generation, number, last);
        q->hurried = c->generation.applied;
    }
}

void claimer_on_claimed(struct claimer *c, uint64_t cookie, uint64_t now_ns)
{
    if (!find_file(c, c->claiming))
        directory_of(c, c->claiming)->cookie = cookie;
    c->claiming = 0;
    c->active_ns = now_ns;
}

/* ---- changes ---- */

static bool contains(const struct claimer_inodes *inodes, uint64_t ino)
{
    for (int i = 0; i < CLAIMER_INODES_MAX; i++)
        if (inodes->inos[i] == ino)
            return true;
    return false;
}

/* [busy] A synchronous change in flight depends on one of @inodes. It could be applied before or
 * after a change that is buffered now. */
static bool is_busy(const struct claimer *c, const struct claimer_inodes *inodes)
{
    int count = inodes->is_single ? 1 : CLAIMER_INODES_MAX;
    for (const struct synchronous_change *s = c->synchronous; s; s = s->next) {
        for (int k = 0; k < count; k++)
            if (inodes->inos[k] && contains(&s->inodes, inodes->inos[k]))
                return true;
    }
    return false;
}

/* [busy] A change of names in flight may reach any file of @dir, because other hosts can have
 * renamed the file before its claim. Such changes can overlap forever, so no call waits for them.
 */
static bool has_busy_names(const struct claimer *c, uint64_t dir)
{
    for (const struct synchronous_change *s = c->synchronous; s; s = s->next)
        if (s->inodes.has_names && contains(&s->inodes, dir))
            return true;
    return false;
}

bool claimer_may_read_own(const struct claimer *c)
{
    return c->is_open && c->applied >= c->ending;
}

enum claimer_path claimer_choose(const struct claimer *c, bool may_read,
                                 const struct claimer_inodes *inodes)
{
    if (!may_read || !claimer_may_read_own(c) || !claimer_has_generation(c) || c->queue.yield ||
        c->generation.wanted)
        return CLAIMER_SYNCHRONOUS;
    if (inodes->is_single && has_busy_names(c, inodes->inos[1]))
        return CLAIMER_SYNCHRONOUS;
    return is_busy(c, inodes) || !has_room(&c->queue) ? CLAIMER_WAIT : CLAIMER_WRITE_BEHIND;
}

/* No other host can have the file yet. One that recalls it later asks for the returned changes. */
bool claimer_may_return(const struct claimer *c, bool may_read, struct barrier_position position)
{
    const struct claimer_queue *q = &c->queue;
    return may_read && claimer_may_read_own(c) && claimer_has_generation(c) &&
           !c->generation.wanted && position.generation == c->generation.number &&
           position.generation == q->generation && position.number == last_returned(q) + 1;
}

void claimer_on_buffered(struct claimer *c, uint32_t size, bool may_hold, uint64_t now_ns,
                         struct claimer_effects *out)
{
    struct claimer_queue *q = &c->queue;
    ASSERT(c->is_open && claimer_has_generation(c) && !q->yield);
    ASSERT(q->generation == c->generation.number);
    DEBUG_ASSERT(claimer_may_read_own(c)); /* no proposed end */
    q->last++;
    q->bytes += size;
    c->sizes[q->last % CLAIMER_QUEUE_MAX] = size;
    c->active_ns = now_ns;
    q->held_bytes += size;
    if (may_hold && q->held_bytes < CLAIMER_HELD_BYTES_MAX && q->last - q->sent < CLAIMER_HELD_MAX)
        return;
    send(c, out);
    ASSERT(q->sent == q->last);
}

struct barrier_position claimer_begin(struct claimer *c, struct synchronous_change *change,
                                      const struct claimer_inodes *inodes)
{
    *change = (struct synchronous_change){.inodes = *inodes, .is_registered = true};
    DL_APPEND(c->synchronous, change);
    return claimer_barrier(c);
}

void claimer_end(struct claimer *c, struct synchronous_change *change, uint64_t dir,
                 uint64_t now_ns, struct claimer_effects *out)
{
    ASSERT(change->is_registered);
    DL_DELETE(c->synchronous, change);
    change->is_registered = false;
    if (dir)
        consider_claim(c, dir, change->inodes.dir_generation, now_ns, out);
}
