#include "node/engine/ahead.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include <utlist.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/fault.h"
#include "base/log.h"
#include "fs/store/claims.h"
#include "fs/store/dirent.h"
#include "fs/store/reader.h"
#include "fs/touched.h"

#define ASK_AGAIN_NS (500 * NS_PER_MS)

struct ahead {
    struct ahead_edges edges;
    uint64_t node;
    struct layer *layer; /* NULL: all changes go in slots */
    _Atomic uint64_t changes, losses;
    _Atomic bool may_read_own;
    _Atomic uint64_t clock_off_ns; /* from this host's clock to the time that slots get */
    struct {
        uint64_t since_ns, off_ns, off_before_ns;
    } offs; /* loop thread: the best in this second and in the one before */
    _Atomic bool is_allowed;
    _Atomic bool is_used;       /* by now each change is weighed */
    _Atomic uint32_t unweighed; /* changes from before that which have not ended */
    int own_memory;             /* which dies with this daemon; -1: it is the holder's */
    uint64_t from_slot;         /* the last daemon's store had it; before, the term is unknown */

    pthread_mutex_t lock; /* of what follows */
    struct claimer claimer;
    bool may_claim;
    uint64_t lost[CLAIMER_QUEUE_MAX]; /* the files of what is lost, which the kernel has yet to */
    uint32_t lost_count;              /* hear of */
    bool has_lost;
    uint64_t made_term, made_ino;        /* change n of that term makes the inode made_ino + n */
    uint64_t asked_ns;                   /* when the own term was last asked to end */
    struct request *waiting;             /* may go ahead after the next event */
    struct request *behind;              /* something that was made ahead before them */
    struct ahead_view view;              /* what it says of the past */
    uint64_t made_ns[CLAIMER_QUEUE_MAX]; /* when a change was answered, at its number */
    uint64_t ids;
    uint64_t time_ns;                     /* of the last change; never goes back */
    uint64_t slot_time_ns, slot_clock_ns; /* the time of a slot, and when it was applied */
    bool knows_time;                      /* that slot was no old one */
    uint8_t data[AHEAD_DATA_MAX];         /* of the command that is about to be sent */
};

/* ---- commands for the log ---- */

/* What the claimer wants sent. */
struct sent {
    struct request request;
    struct ahead *ahead;
    struct claimer_effect effect;
};

static void go_on(struct ahead *a);
static void perform(struct ahead *a, const struct claimer_effects *out);

/* The cluster's time goes on by this host's clock. Who catches up applies slots of long ago; but a
 * command of its own was sent by this daemon. */
static void note_time(struct ahead *a, bool is_own)
{
    uint64_t clock_ns = clock_now_ns(), slot_ns = store_time_ns(a->edges.store);
    if (!is_own && slot_ns < a->slot_time_ns + (clock_ns - a->slot_clock_ns))
        return;
    if (slot_ns < a->slot_time_ns) /* the cluster's was set back */
        a->time_ns = 0;
    a->slot_time_ns = slot_ns;
    a->slot_clock_ns = clock_ns;
    a->knows_time |= is_own;
}

/* The lock may be held where the node stops; then nothing more is to be sent. */
static void on_answer(struct request *r, int error, const struct fs_outcome *outcome)
{
    struct sent *s = container_of(r, struct sent, request);
    struct ahead *a = s->ahead;
    struct claimer_effects out = {.count = 0};
    if (error == 0) {
        pthread_mutex_lock(&a->lock);
        note_time(a, true);
        if (s->effect.kind == CLAIMER_CLAIM)
            claimer_on_claimed(&a->claimer, outcome->offset);
        else
            claimer_on_answer(&a->claimer, s->effect.term, s->effect.number, s->effect.last,
                              outcome->error, &out);
        perform(a, &out);
        pthread_mutex_unlock(&a->lock);
    }
    free(r->bytes);
    free(s);
}

/* Takes @bytes. */
static void send(struct ahead *a, const struct claimer_effect *e, uint8_t *bytes, size_t size)
{
    struct sent *s = calloc(1, sizeof *s);
    ASSERT(s && bytes); /* without them nothing else works either */
    *s = (struct sent){
        .request = {.bytes = bytes, .size = (uint32_t)size, .complete = on_answer},
        .ahead = a,
        .effect = *e,
    };
    clients_submit(a->edges.clients, &s->request);
}

static void send_command(struct ahead *a, const struct claimer_effect *e,
                         const struct fs_command *c)
{
    size_t room = COMMAND_SIZE_MAX - AHEAD_DATA_MAX + c->data_size;
    uint8_t *bytes = malloc(room);
    ASSERT(bytes);
    size_t size = fs_command_encode(c, bytes, room);
    ASSERT(size > 0);
    send(a, e, bytes, size);
}

/* As many of the changes @e->number to @e->last as one command has room for; the number of the one
 * after them. */
static uint64_t send_some(struct ahead *a, struct claimer_effect e)
{
    struct fs_command c = {.op = FS_AHEAD, .term = e.term, .number = e.number, .data = a->data};
    uint64_t number = e.number;
    for (; number <= e.last; number++) {
        const void *bytes;
        size_t size;
        int rc = layer_command(a->layer, number, &bytes, &size);
        ASSERT(rc == 0);
        if (c.data_size + size > sizeof a->data)
            break;
        memcpy(a->data + c.data_size, bytes, size);
        c.data_size += (uint32_t)size;
    }
    ASSERT(number > e.number);
    e.last = number - 1;
    send_command(a, &e, &c);
    return number;
}

static void send_changes(struct ahead *a, struct claimer_effect e)
{
    while (e.number <= e.last)
        e.number = send_some(a, e);
}

static void drop(struct ahead *a, uint64_t number)
{
    int rc = layer_drop(a->layer, number);
    if (rc < 0) /* it counts no more all the same */
        log_event(LOG_WARN, "event=ahead_kept number=%lu error=%d", number, rc);
}

static void add_lost(struct ahead *a, uint64_t ino)
{
    for (uint32_t i = 0; i < a->lost_count; i++)
        if (a->lost[i] == ino)
            return;
    if (a->lost_count < ARRAY_COUNT(a->lost))
        a->lost[a->lost_count++] = ino;
}

static void note_lost(struct ahead *a, struct ahead_loss *loss, uint64_t number, const void *bytes,
                      size_t size)
{
    struct fs_command c;
    uint64_t time_ns;
    struct cursor change = cursor_of(bytes, size);
    if (fs_ahead_take(&change, &time_ns, &c) < 0)
        return;
    uint64_t ino = fs_command_inode(&c);
    if (ino)
        add_lost(a, ino);
    if (touched_by(&c).makes && a->made_term == layer_extent(a->layer).term)
        add_lost(a, a->made_ino + number);
    for (uint32_t i = 0; i < loss->count; i++)
        if (loss->inos[i] == ino)
            return;
    if (ino && loss->count < AHEAD_LOST_INOS)
        loss->inos[loss->count++] = ino;
}

static void note_loss(struct ahead *a, uint64_t first, uint64_t last)
{
    struct ahead_view *v = &a->view;
    struct ahead_loss loss = {.when_ns = clock_wall_ns(), .changes = last + 1 - first};
    for (uint64_t number = first; number <= last; number++) {
        const void *bytes;
        size_t size;
        if (layer_command(a->layer, number, &bytes, &size) == 0)
            note_lost(a, &loss, number, bytes, size);
    }
    memmove(&v->losses[1], v->losses, sizeof v->losses - sizeof v->losses[0]);
    v->losses[0] = loss;
    v->losses_total++;
    v->lost_changes_total += loss.changes;
}

static void lose(struct ahead *a, const struct claimer_effect *e)
{
    uint64_t last = layer_extent(a->layer).last;
    note_loss(a, e->number, last);
    log_event(LOG_ERROR, "event=changes_lost term=%lu first=%lu last=%lu", e->term, e->number,
              last);
    drop(a, last);
    a->has_lost = true;
}

/* Under the lock: so the log gets the changes in their order. */
static void perform(struct ahead *a, const struct claimer_effects *out)
{
    for (uint32_t i = 0; i < out->count; i++) {
        const struct claimer_effect *e = &out->all[i];
        switch (e->kind) {
        case CLAIMER_SEND:
            send_changes(a, *e);
            break;
        case CLAIMER_YIELD:
            a->view.yields_total++;
            send_command(
                a, e, &(struct fs_command){.op = FS_YIELD, .term = e->term, .number = e->number});
            break;
        case CLAIMER_CLAIM:
            send_command(
                a, e,
                &(struct fs_command){
                    .op = FS_CLAIM, .ino = e->number, .offset = e->last, .number = e->term});
            break;
        case CLAIMER_DROP:
            drop(a, e->number);
            break;
        case CLAIMER_LOST:
            lose(a, e);
            break;
        }
    }
    atomic_store(&a->may_read_own, claimer_may_read_own(&a->claimer));
}

/* ---- a change ahead ---- */

struct result {
    int error;
    struct fs_outcome outcome;
    uint64_t call; /* whose answer the layer keeps until it is out; 0: none */
};

/* By this host's steady clock, after the last slot that is known here. */
static uint64_t next_time(struct ahead *a)
{
    uint64_t clock_ns = clock_now_ns();
    uint64_t now_ns = a->slot_time_ns + (clock_ns - a->slot_clock_ns);
    uint64_t by_pending_ns = atomic_load(&a->clock_off_ns) + clock_ns;
    now_ns = by_pending_ns > now_ns ? by_pending_ns : now_ns;
    a->time_ns = now_ns > a->time_ns ? now_ns : a->time_ns + 1;
    return a->time_ns;
}

/* Make the change in @r, which was applied to the layer, and hand it to the log. 0 or -errno. */
static int commit(struct ahead *a, const struct request *r, uint64_t time_ns,
                  const struct fs_outcome *outcome)
{
    size_t room = r->size + 64;
    uint8_t *bytes = malloc(room);
    ASSERT(bytes);
    size_t size = fs_ahead_put(bytes, 0, room, time_ns, r->bytes, r->size);
    ASSERT(size > 0);
    int rc = r->call ? layer_keep_answer(a->layer, r->call, outcome) : 0;
    if (rc)
        layer_abort(a->layer);
    else
        rc = layer_commit(a->layer, bytes, size);
    free(bytes);
    if (rc)
        return rc;
    struct claimer_effects out = {.count = 0};
    a->made_ns[layer_extent(a->layer).last % CLAIMER_QUEUE_MAX] = clock_now_ns();
    a->view.changes_total++;
    a->view.bytes_total += size;
    claimer_made(&a->claimer, (uint32_t)size, clock_now_ns(), &out);
    perform(a, &out);
    return 0;
}

/* A lock that is refused may be free in its slot, so there must be none. */
static bool is_without_effect(const struct fs_outcome *outcome)
{
    return outcome->error || outcome->verdict == FS_LOCK_REFUSED;
}

/* Make the change in @r on the layer, which has begun one. 0; or it is not made, and -errno, or
 * ERESTART: it can be made in a slot alone. */
static int make(struct ahead *a, struct store *on, struct request *r, const struct touched *touched,
                struct result *result)
{
    struct fs_outcome *outcome = &result->outcome;
    uint64_t time_ns = next_time(a);
    int rc = layer_apply(on, time_ns, r->bytes, r->size, outcome);
    if (rc || is_without_effect(outcome)) {
        layer_abort(a->layer);
        return rc ? rc : outcome->error == ERESTART ? ERESTART : 0;
    }
    atomic_fetch_add(&a->changes, 1);
    if (r->precede)
        r->precede(r, touched);
    rc = commit(a, r, time_ns, outcome);
    atomic_fetch_add(&a->changes, 1);
    result->call = rc ? 0 : r->call;
    return rc;
}

/* What a change looks at. */
struct view {
    struct claimer_looks looks;
    uint64_t dir;    /* that it changes something in; 0: it is not known */
    bool is_claimed; /* all of it by this host */
};

static struct view look(const struct store *s, MDB_txn *txn, const struct touched *touched,
                        uint64_t term)
{
    struct view v = {.is_claimed = term != 0};
    for (size_t i = 0; i < TOUCHED_INOS_MAX; i++) {
        uint64_t ino = touched->inos[i], dir, of;
        if (ino == 0)
            continue;
        int rc = claims_place(s, txn, ino, &dir, &of);
        v.is_claimed &= rc == 0 && of == term;
        v.looks.inos[2 * i] = ino;
        v.looks.inos[2 * i + 1] = rc ? 0 : dir;
        if (rc == 0 && v.dir == 0)
            v.dir = dir;
    }
    /* A change of the file that is under way may have found it in another directory, or in none. */
    uint64_t *behind = &v.looks.inos[CLAIMER_LOOKS_MAX - TOUCHED_NAMES_MAX];
    for (size_t i = 0; i < TOUCHED_NAMES_MAX; i++) {
        const struct touched_name *t = &touched->names[i];
        const struct dirent_name name = {t->parent, t->name, t->size};
        struct dirent d;
        if (t->is_hidden && t->size > 0 && dirent_get(s, txn, &name, &d) == 0)
            behind[i] = d.ino;
    }
    return v;
}

/* ---- the turn of a request ---- */

enum turn {
    TURN_ENDS, /* with its error and outcome */
    TURN_SLOT, /* hand it on */
    TURN_WAITS,
};

static enum turn end_with(struct result *result, int error)
{
    result->error = error;
    return TURN_ENDS;
}

static void take_out(struct request *r)
{
    if (r->passing.list)
        DL_DELETE2(*r->passing.list, r, passing.prev, passing.next);
    r->passing.list = NULL;
}

/* In its place, if it is there already. */
static enum turn wait_in(struct request **list, struct request *r)
{
    if (r->passing.list == list)
        return TURN_WAITS;
    take_out(r);
    DL_APPEND2(*list, r, passing.prev, passing.next);
    r->passing.list = list;
    r->passing.has_waited = true;
    return TURN_WAITS;
}

static void await(struct ahead *a, struct claimer_barrier barrier)
{
    struct claimer_effects out = {.count = 0};
    claimer_await(&a->claimer, barrier, &out);
    perform(a, &out);
}

/* All that was made ahead before @r has to be applied first. */
static enum turn pass(struct ahead *a, struct request *r, struct result *result)
{
    switch (claimer_progress(&a->claimer, r->passing.barrier)) {
    case CLAIMER_BEHIND:
        await(a, r->passing.barrier);
        return wait_in(&a->behind, r);
    case CLAIMER_MISSING:
        return end_with(result, -EIO);
    case CLAIMER_CLEAR:
        break;
    }
    return r->bytes ? TURN_SLOT : end_with(result, 0);
}

static enum turn begin_slot(struct ahead *a, struct request *r, const struct view *v,
                            struct result *result)
{
    uint64_t id = ++a->ids;
    if (!claimer_begin(&a->claimer, id, &v->looks, &r->passing.barrier))
        return wait_in(&a->waiting, r);
    r->passing.id = id;
    r->passing.dir = v->dir;
    return pass(a, r, result);
}

/* The session to which @r is bound, if it is, goes on in the state that it finds. */
static bool is_of_session(const struct ahead *a, const struct request *r)
{
    uint64_t epoch;
    return r->epoch == 0 || (layer_epoch(a->layer, &epoch) == 0 && epoch == r->epoch);
}

/* True: it had its turn on the layer. Else @v is what it looks at. */
static bool try_ahead(struct ahead *a, struct request *r, const struct touched *touched,
                      const struct touched *looked, struct view *v, struct result *result,
                      enum turn *turn)
{
    struct store *on;
    if (layer_begin(a->layer, &on))
        return false;
    *v = look(on, on->txn, looked, layer_extent(a->layer).term);
    enum claimer_way way =
        v->is_claimed && is_of_session(a, r)
            ? claimer_ask(&a->claimer, reads_may_begin(a->edges.reads), &v->looks)
            : CLAIMER_ORDINARY;
    if (way != CLAIMER_AHEAD)
        layer_abort(a->layer);
    if (way == CLAIMER_WAIT)
        *turn = wait_in(&a->waiting, r);
    if (way != CLAIMER_AHEAD)
        return way == CLAIMER_WAIT;
    int rc = make(a, on, r, touched, result);
    r->was_ahead = rc == 0;
    *turn = TURN_ENDS;
    result->error = 0;
    return rc == 0;
}

static struct view look_at_store(struct ahead *a, const struct touched *touched)
{
    struct view v = {.dir = 0};
    struct store_reader *reader;
    if (store_look(a->edges.store, &reader) < 0)
        return v;
    v = look(reader->s, reader->txn, touched, 0);
    store_look_end(reader);
    return v;
}

static bool goes_on(const struct claimer *c)
{
    return c->term.number != 0 && !c->term.is_over;
}

/* What is lost is told without the lock: a request waits meanwhile, and fails if its caller looked
 * before that. */
static bool is_after_loss(struct ahead *a, struct request *r, struct result *result,
                          enum turn *turn)
{
    if (r->losses == 0)
        return false;
    if (a->has_lost)
        *turn = wait_in(&a->waiting, r);
    else if (r->losses != atomic_load(&a->losses))
        *turn = end_with(result, -EIO);
    else
        return false;
    return true;
}

/* Locks change nothing that is read, and yet go one after another. */
static struct touched looked_at(const struct fs_command *c, const struct touched *touched)
{
    struct touched t = *touched;
    if ((c->op >= FS_LOCK && c->op <= FS_LOCK_BREAK) || c->op == FS_LOCK_STANDS)
        t.inos[0] = c->ino;
    return t;
}

static enum turn take_turn(struct ahead *a, struct request *r, struct result *result)
{
    struct fs_command c;
    struct view v = {.dir = 0};
    enum turn turn;
    if (r->cancelled)
        return end_with(result, -ECANCELED);
    if (is_after_loss(a, r, result, &turn))
        return turn;
    if (!r->bytes) {
        r->passing.barrier = claimer_barrier(&a->claimer);
        return pass(a, r, result);
    }
    if (fs_command_decode(r->bytes, r->size, &c) < 0)
        return end_with(result, -EBADMSG);
    const struct touched touched = touched_by(&c);
    const struct touched looked = looked_at(&c, &touched);
    bool may_be_ahead =
        atomic_load(&a->is_allowed) && a->knows_time && !r->is_durable && goes_on(&a->claimer);
    if (may_be_ahead && try_ahead(a, r, &touched, &looked, &v, result, &turn))
        return turn;
    if (!v.dir)
        v = look_at_store(a, &looked);
    return begin_slot(a, r, &v, result);
}

static void on_ended(struct request *r, int error, const struct fs_outcome *outcome);

/* Without the lock. */
static void conclude(struct ahead *a, struct request *r, enum turn turn,
                     const struct result *result)
{
    const struct fs_outcome *outcome = result->error ? NULL : &result->outcome;
    if (turn == TURN_SLOT) {
        r->complete = on_ended;
        clients_submit(a->edges.clients, r);
    } else if (turn == TURN_ENDS && r->passing.id) {
        on_ended(r, result->error, outcome);
    } else if (turn == TURN_ENDS) {
        if (result->call)
            (void)FAULT_STEP("answer", "ahead");
        r->complete(r, result->error, outcome);
        if (result->call)
            layer_answered(a->layer, result->call);
    }
}

/* No change goes ahead now, whatever it looks at, and none has to go another way. */
static bool is_full(struct ahead *a)
{
    static const struct claimer_looks nothing;
    return claimer_ask(&a->claimer, reads_may_begin(a->edges.reads), &nothing) == CLAIMER_WAIT;
}

/* The next one whose turn has come; it is in no list any more. */
static struct request *next_of(struct ahead *a, enum turn *turn, struct result *result)
{
    struct request *r, *after, *found = NULL;
    DL_FOREACH_SAFE2(a->behind, r, after, passing.next)
    {
        *turn = pass(a, r, result);
        if (*turn != TURN_WAITS && (found = r))
            break;
    }
    bool is_over = found || !a->waiting || is_full(a);
    DL_FOREACH_SAFE2(is_over ? NULL : a->waiting, r, after, passing.next)
    {
        *turn = take_turn(a, r, result);
        if (*turn != TURN_WAITS && (found = r))
            break;
    }
    if (found)
        take_out(found);
    return found;
}

/* After an event, without the lock. */
static void go_on(struct ahead *a)
{
    struct request *r;
    do {
        enum turn turn = TURN_WAITS;
        struct result result = {0};
        pthread_mutex_lock(&a->lock);
        r = next_of(a, &turn, &result);
        pthread_mutex_unlock(&a->lock);
        if (r)
            conclude(a, r, turn, &result);
    } while (r);
}

/* A change that went in a slot, or was about to. */
static void on_ended(struct request *r, int error, const struct fs_outcome *outcome)
{
    struct ahead *a = r->passing.ahead;
    /* Who has to wait for a lock does not have the file for itself. */
    bool is_made = error == 0 && !is_without_effect(outcome) && outcome->verdict != FS_LOCK_QUEUED;
    struct claimer_effects out = {.count = 0};
    r->complete = r->passing.complete;
    if (r->passing.id == 0) {
        atomic_fetch_sub(&a->unweighed, 1);
        r->complete(r, error, outcome);
        return;
    }
    pthread_mutex_lock(&a->lock);
    if (error == 0)
        note_time(a, true);
    claimer_end(&a->claimer, r->passing.id, is_made && a->may_claim ? r->passing.dir : 0,
                clock_now_ns(), &out);
    perform(a, &out);
    pthread_mutex_unlock(&a->lock);
    r->complete(r, error, outcome);
    go_on(a);
}

/* ---- from the mount ---- */

/* True: it is handed on, since nothing was ever claimed here. */
static bool submit_unweighed(struct ahead *a, struct request *r)
{
    atomic_fetch_add(&a->unweighed, 1); /* before the look: ahead_tick() does both the other way */
    if (atomic_load(&a->is_used)) {
        atomic_fetch_sub(&a->unweighed, 1);
        return false;
    }
    r->complete = on_ended;
    clients_submit(a->edges.clients, r);
    return true;
}

/* True: the last daemon had the call already, which the kernel repeats. It was made ahead, and gets
 * the outcome of then; or it has a number in the session, and may have happened too. */
static bool submit_repeated(struct ahead *a, struct request *r)
{
    struct result result = {.call = r->call};
    if (r->call == 0)
        return false;
    r->was_ahead = layer_find_answer(a->layer, r->call, &result.outcome);
    if (r->was_ahead)
        conclude(a, r, TURN_ENDS, &result);
    else if (clients_has_heir(a->edges.clients, r->call))
        clients_submit(a->edges.clients, r);
    else
        return false;
    return true;
}

void ahead_submit(struct ahead *a, struct request *r)
{
    struct result result = {0};
    bool is_weighed = a->layer && atomic_load(&a->is_used);
    r->passing = (struct passing){.ahead = a, .complete = r->complete};
    if (a->layer && submit_repeated(a, r))
        return;
    if (!r->bytes && !is_weighed) {
        r->complete(r, 0, &result.outcome);
        return;
    }
    if (!a->layer) {
        clients_submit(a->edges.clients, r);
        return;
    }
    if (!is_weighed && submit_unweighed(a, r))
        return;
    pthread_mutex_lock(&a->lock);
    enum turn turn = take_turn(a, r, &result);
    pthread_mutex_unlock(&a->lock);
    conclude(a, r, turn, &result);
}

void ahead_cancel(struct ahead *a, struct request *r)
{
    static const struct result cancelled = {.error = -ECANCELED};
    pthread_mutex_lock(&a->lock);
    bool waits = r->passing.list != NULL;
    take_out(r);
    r->cancelled = true;
    pthread_mutex_unlock(&a->lock);
    if (waits)
        conclude(a, r, TURN_ENDS, &cancelled);
    else
        clients_cancel(a->edges.clients, r);
}

/* ---- what reads ask ---- */

struct layer *ahead_layer(struct ahead *a)
{
    return a->layer;
}

bool ahead_can(const struct ahead *a)
{
    return a->layer && a->own_memory < 0;
}

bool ahead_may_read_own(struct ahead *a)
{
    return atomic_load(&a->may_read_own);
}

uint64_t ahead_changes(struct ahead *a)
{
    return atomic_load(&a->changes);
}

uint64_t ahead_losses(struct ahead *a)
{
    return atomic_load(&a->losses);
}

/* ---- events ---- */

/* The own session is open, nothing of the last daemon's may yet happen, and what did is known. */
static bool is_open(const struct ahead *a, uint64_t applied)
{
    return clients_are_open(a->edges.clients) && !clients_has_heirs(a->edges.clients) &&
           applied >= a->from_slot;
}

/* Without the lock. */
static void tell_lost(struct ahead *a)
{
    uint64_t inos[ARRAY_COUNT(a->lost)];
    pthread_mutex_lock(&a->lock);
    bool has_lost = a->has_lost;
    uint32_t count = a->lost_count;
    memcpy(inos, a->lost, count * sizeof inos[0]);
    a->lost_count = 0;
    pthread_mutex_unlock(&a->lock);
    if (!has_lost)
        return;
    a->edges.on_lost(a->edges.context, inos, count);
    pthread_mutex_lock(&a->lock);
    a->has_lost = a->lost_count > 0;
    atomic_fetch_add(&a->losses, 1);
    pthread_mutex_unlock(&a->lock);
}

static void note_applied(struct ahead *a, const struct claimer_term *term, uint64_t applied)
{
    struct claimer_effects out = {.count = 0};
    claimer_on_applied(&a->claimer, applied, term, is_open(a, applied), clock_now_ns(), &out);
    perform(a, &out);
}

static struct claimer_term own_term(const struct ahead *a)
{
    const struct host_term *t = claims_last(a->edges.store->claims, a->node);
    struct claimer_term none = {0};
    return t ? (struct claimer_term){t->number, t->ahead, t->wanted, t->is_over} : none;
}

static void note_numbers(struct ahead *a)
{
    const struct host_term *t = claims_last(a->edges.store->claims, a->node);
    if (!t || t->number != layer_extent(a->layer).term)
        return;
    a->made_term = t->number;
    a->made_ino = t->ino;
}

void ahead_on_applied(struct ahead *a)
{
    struct store *store = a->edges.store;
    if (!a->layer)
        return;
    struct claimer_term term = own_term(a);
    pthread_mutex_lock(&a->lock);
    note_time(a, false);
    note_numbers(a);
    note_applied(a, &term, store_applied(store));
    pthread_mutex_unlock(&a->lock);
    tell_lost(a);
    go_on(a);
}

void ahead_on_repeated(struct ahead *a)
{
    if (!a->layer)
        return;
    pthread_mutex_lock(&a->lock);
    int rc = layer_forget_answers(a->layer);
    pthread_mutex_unlock(&a->lock);
    if (rc < 0) /* the next daemon finds them, too */
        log_event(LOG_WARN, "event=answers_kept error=%d", rc);
}

/* What came fastest tells the time best. */
void ahead_on_time(struct ahead *a, uint64_t time_ns)
{
    uint64_t clock_ns = clock_now_ns(), off_ns = time_ns - clock_ns;
    uint64_t passed_ns = clock_ns - a->offs.since_ns;
    if (passed_ns >= NS_PER_S) {
        a->offs.off_before_ns = passed_ns < 2 * NS_PER_S ? a->offs.off_ns : off_ns;
        a->offs.off_ns = off_ns;
        a->offs.since_ns = clock_ns;
    }
    if (off_ns > a->offs.off_ns)
        a->offs.off_ns = off_ns;
    bool is_best = a->offs.off_ns > a->offs.off_before_ns;
    atomic_store(&a->clock_off_ns, is_best ? a->offs.off_ns : a->offs.off_before_ns);
}

bool ahead_on_ending(struct ahead *a, uint64_t term, uint64_t slot)
{
    if (!a->layer)
        return false;
    pthread_mutex_lock(&a->lock);
    const struct claimer *c = &a->claimer;
    /* An own one that is not known here yet has a higher number than the last. */
    bool may_be_own = term >= c->term.number;
    bool is_used = term == c->term.number || (may_be_own && c->claiming);
    if (may_be_own)
        claimer_on_ending(&a->claimer, slot);
    atomic_store(&a->may_read_own, claimer_may_read_own(&a->claimer));
    pthread_mutex_unlock(&a->lock);
    return is_used;
}

void ahead_allow(struct ahead *a, bool allowed)
{
    allowed = allowed && ahead_can(a);
    atomic_store(&a->is_allowed, allowed);
    if (allowed)
        atomic_store(&a->is_used, true);
}

/* This host is not to work ahead any more. */
static void ask_to_end(struct ahead *a)
{
    const struct claimer_term *t = &a->claimer.term;
    uint64_t now_ns = clock_now_ns();
    if (!goes_on(&a->claimer) || t->wanted || now_ns - a->asked_ns < ASK_AGAIN_NS)
        return;
    a->asked_ns = now_ns;
    const struct claimer_effect e = {.kind = CLAIMER_YIELD, .term = t->number};
    send_command(a, &e,
                 &(struct fs_command){.op = FS_WANT, .term = t->number, .parent = FS_ROOT_INO});
}

void ahead_tick(struct ahead *a)
{
    if (!a->layer || !atomic_load(&a->is_used))
        return;
    bool is_allowed = atomic_load(&a->is_allowed);
    pthread_mutex_lock(&a->lock);
    const struct claimer_term term = a->claimer.term;
    note_applied(a, &term, a->claimer.applied);
    a->may_claim = is_allowed && atomic_load(&a->unweighed) == 0;
    if (!is_allowed)
        ask_to_end(a);
    pthread_mutex_unlock(&a->lock);
    tell_lost(a);
    go_on(a);
}

static bool is_sent(struct ahead *a, bool *goes)
{
    pthread_mutex_lock(&a->lock);
    bool is_empty = a->claimer.first > a->claimer.last;
    *goes = goes_on(&a->claimer);
    pthread_mutex_unlock(&a->lock);
    return is_empty;
}

bool ahead_is_sent(struct ahead *a)
{
    bool goes;
    return !a->layer || is_sent(a, &goes);
}

bool ahead_has_left(struct ahead *a)
{
    bool goes;
    return !a->layer || (is_sent(a, &goes) && !goes);
}

void ahead_save(struct ahead *a)
{
    if (!a->layer || layer_is_empty(a->layer))
        return;
    pthread_mutex_lock(&a->lock);
    struct layer_extent extent = layer_extent(a->layer);
    int rc = layer_save(a->layer);
    pthread_mutex_unlock(&a->lock);
    log_event(rc ? LOG_ERROR : LOG_WARN, "event=%s term=%lu first=%lu last=%lu error=%d",
              rc ? "changes_not_saved" : "changes_saved", extent.term, extent.first, extent.last,
              rc);
}

/* ---- life ---- */

/* What was saved is to reach the log, also where no next daemon gets the memory. */
static int own_memory(struct ahead *a)
{
    if (layer_is_saved(a->edges.store))
        a->own_memory = memfd_create("paxfs-ahead", MFD_CLOEXEC);
    return a->own_memory;
}

/* Changes that follow are to be later than the last one of the queue. */
static void take_time(struct ahead *a, uint64_t last)
{
    const void *bytes;
    size_t size;
    struct fs_command c;
    if (layer_command(a->layer, last, &bytes, &size) < 0)
        return;
    struct cursor data = cursor_of(bytes, size);
    (void)fs_ahead_take(&data, &a->time_ns, &c);
}

static int open_layer(struct ahead *a, int memory)
{
    int rc = layer_open(a->edges.store, a->node, memory, AHEAD_MEMORY_MAX, &a->layer);
    if (rc < 0)
        return rc;
    struct layer_extent extent = layer_extent(a->layer);
    take_time(a, extent.last);
    claimer_init(&a->claimer, extent.term, extent.first, extent.last);
    a->claimer.term = own_term(a);
    a->claimer.applied = store_applied(a->edges.store);
    a->from_slot = extent.slot;
    note_numbers(a);
    a->is_used = extent.last >= extent.first;
    return 0;
}

int ahead_new(const struct ahead_edges *edges, uint64_t node, int memory, struct ahead **out)
{
    struct ahead *a = calloc(1, sizeof *a);
    if (!a)
        return -ENOMEM;
    a->edges = *edges;
    a->node = node;
    atomic_store(&a->losses, 1);
    pthread_mutex_init(&a->lock, NULL);
    a->own_memory = -1;
    if (memory < 0)
        memory = own_memory(a);
    int rc = memory >= 0 ? open_layer(a, memory) : 0;
    if (rc < 0) {
        ahead_free(a);
        return rc;
    }
    *out = a;
    return 0;
}

void ahead_free(struct ahead *a)
{
    if (!a)
        return;
    layer_close(a->layer);
    if (a->own_memory >= 0)
        close(a->own_memory);
    pthread_mutex_destroy(&a->lock);
    free(a);
}

/* ---- for people ---- */

void ahead_view(struct ahead *a, struct ahead_view *view)
{
    const struct claimer *c = &a->claimer;
    pthread_mutex_lock(&a->lock);
    *view = a->view;
    view->is_allowed = atomic_load(&a->is_allowed);
    view->term = goes_on(c) ? c->term.number : 0;
    view->queued = (uint32_t)(c->last + 1 - c->first);
    view->under_way = (uint32_t)(c->sent + 1 - c->first);
    view->queued_bytes = c->bytes;
    view->oldest_ns = view->queued ? a->made_ns[c->first % CLAIMER_QUEUE_MAX] : 0;
    pthread_mutex_unlock(&a->lock);
}
