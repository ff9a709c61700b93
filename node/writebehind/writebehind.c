/* The setup and shutdown of the write-behind module, and the events that it receives. */
#include "node/writebehind/writebehind_internal.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/level.h"
#include "base/lock_order.h"
#include "base/log.h"
#include "fs/store/claims.h"
#include "fs/touched.h"

#define ASK_AGAIN_NS (500 * NS_PER_MS)

/* ---- reads ---- */

struct write_buffer *writebehind_buffer(struct writebehind *w)
{
    return w->buffer;
}

struct refusals *writebehind_refusals(struct writebehind *w)
{
    return w->refusals;
}

bool writebehind_may_read_own(struct writebehind *w)
{
    return atomic_load(&w->may_read_own);
}

uint64_t writebehind_changes(struct writebehind *w)
{
    return atomic_load(&w->changes);
}

bool writebehind_is_stopped(struct writebehind *w)
{
    return atomic_load(&w->is_stopped);
}

/* ---- the store ---- */

/* The session is open, no command of the previous daemon can still be applied, and the store has
 * everything that it had under that daemon. */
static bool is_open(const struct writebehind *w, uint64_t applied)
{
    return clients_are_open(w->edges.clients) && !clients_has_heirs(w->edges.clients) &&
           applied >= w->from_slot;
}

static struct claimer_generation generation_of(const struct writebehind *w, uint64_t node)
{
    const struct host_term *t = claims_last(w->edges.store->claims, node);
    struct claimer_generation none = {0};
    return t ? (struct claimer_generation){t->number, t->ahead, t->wanted, t->is_over} : none;
}

static void note_applied(struct writebehind *w, struct claimer_generation g, uint64_t applied)
{
    struct claimer_effects out = {.count = 0};
    claimer_on_applied(&w->claimer, applied, &g, is_open(w, applied), clock_now_ns(), &out);
    writebehind_perform(w, &out);
}

/* This host has rejoined under a new node ID. Every slot that had passed under the old ID precedes
 * the slot that opens the new session, so its changes are applied by then or lost. */
static void check_former_node(struct writebehind *w)
{
    struct write_buffer_extent extent = write_buffer_extent(w->buffer);
    if (extent.former_node == 0 || !session_find(w->edges.store->sessions, w->node))
        return;
    struct claimer_generation g = generation_of(w, extent.former_node);
    if (g.number == extent.generation && g.applied < extent.confirmed)
        writebehind_lose(w, g.number, g.applied + 1, extent.confirmed);
    (void)write_buffer_forget_former(w->buffer); /* tried again after the next commit */
}

void writebehind_on_applied(struct writebehind *w)
{
    struct store *store = w->edges.store;
    struct claimer_generation g = generation_of(w, w->node);
    struct confirmation applied = confirmation_start(store, w->node);
    pthread_mutex_lock(&w->lock);
    writebehind_note_time(w, false);
    check_former_node(w);
    w->applied = applied;
    atomic_store(&w->may_rescan, true);
    note_applied(w, g, applied.slot);
    pthread_mutex_unlock(&w->lock);
    writebehind_check_fences(w);
    writebehind_write_late(w);
    writebehind_continue(w);
}

void writebehind_on_resent(struct writebehind *w, bool is_mount_gone)
{
    pthread_mutex_lock(&w->lock);
    int rc = write_buffer_forget_outcomes(w->buffer, is_mount_gone);
    if (is_mount_gone)
        writebehind_on_mount_lost(w);
    pthread_mutex_unlock(&w->lock);
    if (rc < 0)
        log_event(LOG_WARN, "event=answers_kept error=%d", rc);
}

/* ---- the core ---- */

static void scan(struct writebehind *w, const struct paxos_view *view)
{
    struct confirmation *c = &w->scanned;
    if (c->slot <= w->applied.slot || ballot_cmp(w->ballot, view->promised) != 0)
        *c = w->applied;
    w->ballot = view->promised;
    while (c->slot < view->passed) {
        const struct command *command = w->edges.passed_command(w->edges.context, c->slot + 1);
        if (!command || !confirmation_step(c, command))
            return;
    }
}

/* True: more changes are confirmed. If the buffer cannot record that, their calls wait for apply.
 */
static bool confirm(struct writebehind *w)
{
    const struct confirmation *c = &w->scanned;
    const struct claimer_queue *q = &w->claimer.queue;
    if (!w->claimer.is_open || c->generation != q->generation || c->number <= q->confirmed ||
        write_buffer_confirm(w->buffer, c->number) < 0)
        return false;
    claimer_on_confirmed(&w->claimer, c->number);
    atomic_store(&w->has_unconfirmed, q->confirmed < q->last);
    return true;
}

static bool scan_passed(struct writebehind *w, const struct paxos_view *view)
{
    if (!atomic_load(&w->has_unconfirmed))
        return false;
    if (!atomic_exchange(&w->may_rescan, false) && view->passed == w->passed)
        return false;
    w->passed = view->passed;
    pthread_mutex_lock(&w->lock);
    scan(w, view);
    bool has_confirmed = confirm(w);
    pthread_mutex_unlock(&w->lock);
    return has_confirmed;
}

void writebehind_on_view(struct writebehind *w, const struct paxos_view *view)
{
    bool has_confirmed = scan_passed(w, view);
    if (writebehind_scan_chosen(w, view) || has_confirmed)
        writebehind_continue(w);
}

static void note_recall(struct writebehind *w, const struct touched *touched)
{
    pthread_mutex_lock(&w->lock);
    claimer_on_recall(&w->claimer, touched->recalled, touched->wanted);
    writebehind_send_held(w);
    pthread_mutex_unlock(&w->lock);
}

bool writebehind_on_pending(struct writebehind *w, uint64_t slot, const struct touched *touched)
{
    if (touched->recalled)
        note_recall(w, touched);
    if (touched->is_barrier && writebehind_has_early(w)) {
        LOCK_UNTIL_RETURN(w);
        writebehind_delay_barrier(w, slot);
    }
    bool is_expiry = touched->expired == w->node;
    if (!touched->ended && !is_expiry)
        return false;
    pthread_mutex_lock(&w->lock);
    struct claimer *c = &w->claimer;
    uint64_t ended = is_expiry ? c->generation.number : touched->ended;
    /* A generation of this host that is not applied yet has a higher number than the previous. */
    bool may_be_own = ended >= c->generation.number;
    bool is_used = (ended == c->generation.number && ended != 0) || (may_be_own && c->claiming);
    if (may_be_own)
        claimer_on_ending(c, slot);
    atomic_store(&w->may_read_own, claimer_may_read_own(c));
    pthread_mutex_unlock(&w->lock);
    return is_used;
}

/* ---- the loop ---- */

bool writebehind_can(const struct writebehind *w)
{
    return w->own_memory < 0;
}

void writebehind_allow(struct writebehind *w, bool is_allowed)
{
    atomic_store(&w->is_allowed, is_allowed && writebehind_can(w));
}

void writebehind_on_mount(struct writebehind *w)
{
    pthread_mutex_lock(&w->lock);
    if (atomic_load(&w->is_stopped) && write_buffer_set_stopped(w->buffer, false) == 0)
        atomic_store(&w->is_stopped, false);
    writebehind_on_mount_ended(w);
    pthread_mutex_unlock(&w->lock);
    w->is_stop_announced = false;
}

static void ask_to_end(struct writebehind *w)
{
    const struct claimer_generation *g = &w->claimer.generation;
    uint64_t now_ns = clock_now_ns();
    if (!claimer_has_generation(&w->claimer) || g->wanted || now_ns - w->asked_ns < ASK_AGAIN_NS)
        return;
    w->asked_ns = now_ns;
    writebehind_send(w,
                     &(struct fs_command){.op = FS_WANT, .term = g->number, .parent = FS_ROOT_INO});
}

void writebehind_tick(struct writebehind *w)
{
    pthread_mutex_lock(&w->lock);
    writebehind_retry_removal(w);
    writebehind_send_held(w);
    note_applied(w, w->claimer.generation, w->claimer.applied);
    if (!atomic_load(&w->is_allowed))
        ask_to_end(w);
    pthread_mutex_unlock(&w->lock);
    writebehind_write_late(w);
    writebehind_continue(w);
}

void writebehind_drain(struct writebehind *w)
{
    if (atomic_load(&w->is_stopped) && !w->is_stop_announced) {
        w->is_stop_announced = true;
        w->edges.on_stopped(w->edges.context);
    }
    if (reads_hold_changes(w->edges.reads) || atomic_exchange(&w->waits_for_reads, false))
        writebehind_continue(w);
}

/* An fsync normally returns before its changes are decided. If not, it waits until they are
 * applied, like every other call in these lists. */
static bool needs_store(struct writebehind *w)
{
    for (const struct request *r = w->behind; r; r = r->passing.next) {
        const struct barrier_position *b = &r->passing.barrier;
        bool is_decided = b->generation == w->decided.generation && b->number <= w->decided.number;
        if (is_decided || !writebehind_awaits_chosen(w, r))
            return true;
    }
    return w->waiting != NULL;
}

bool writebehind_on_decided(struct writebehind *w, uint64_t slot, const struct fs_command *own)
{
    const struct claimer_queue *q = &w->claimer.queue;
    pthread_mutex_lock(&w->lock);
    writebehind_note_decided(w, slot);
    if (own->op == FS_AHEAD)
        w->decided = (struct barrier_position){own->term, fs_ahead_last(own)};
    bool is_confirmed =
        own->op != FS_AHEAD || (own->term == q->generation && w->decided.number <= q->confirmed);
    bool may_wait = is_confirmed && !needs_store(w);
    pthread_mutex_unlock(&w->lock);
    return may_wait;
}

bool writebehind_needs_store(struct writebehind *w)
{
    pthread_mutex_lock(&w->lock);
    const struct claimer *c = &w->claimer;
    bool is_yield_due =
        c->queue.first <= c->queue.last && clock_now_ns() >= c->active_ns + CLAIMER_IDLE_NS;
    bool any = is_yield_due || needs_store(w);
    pthread_mutex_unlock(&w->lock);
    return any;
}

/* ---- stopping ---- */

bool writebehind_is_sent(struct writebehind *w)
{
    pthread_mutex_lock(&w->lock);
    bool is_empty = w->claimer.queue.first > w->claimer.queue.last;
    pthread_mutex_unlock(&w->lock);
    return is_empty;
}

bool writebehind_has_left(struct writebehind *w)
{
    pthread_mutex_lock(&w->lock);
    bool has_generation = claimer_has_generation(&w->claimer);
    pthread_mutex_unlock(&w->lock);
    return !has_generation && writebehind_is_sent(w);
}

static void save(struct writebehind *w)
{
    struct write_buffer_extent extent = write_buffer_extent(w->buffer);
    int rc = write_buffer_save(w->buffer);
    log_event(rc ? LOG_ERROR : LOG_WARN, "event=%s term=%lu first=%lu last=%lu error=%d",
              rc ? "changes_not_saved" : "changes_saved", extent.generation, extent.first,
              extent.last, rc);
}

void writebehind_close(struct writebehind *w)
{
    pthread_mutex_lock(&w->lock);
    w->is_closed = true;
    if (!write_buffer_is_empty(w->buffer))
        save(w);
    pthread_mutex_unlock(&w->lock);
    writebehind_continue(w);
}

/* ---- setup ---- */

/* New changes must get later timestamps than the inherited ones. */
static void inherit_time(struct writebehind *w, uint64_t last)
{
    struct fs_command c;
    (void)writebehind_read_change(w, last, &w->time.last_ns, &c);
}

static void free_drop(struct request *r, int error, const struct fs_outcome *outcome)
{
    (void)error, (void)outcome;
    free(r->bytes);
    free(r);
}

/* Returns a request that undoes change @number, or NULL if that takes no lock. */
static struct request *new_drop(struct writebehind *w, uint64_t number)
{
    LOCK_UNTIL_RETURN(w);
    uint64_t time_ns;
    struct fs_command c;
    if (writebehind_read_change(w, number, &time_ns, &c) < 0 || c.op != FS_LOCK)
        return NULL;
    struct fs_command drop = {.op = FS_LOCK_DROP, .ino = c.ino, .lock.handle = c.lock.handle};
    /* No program was told of this lock, but an earlier one of its handle must keep its fence. */
    if (store_level(w->edges.store) >= LEVEL_LOST_LOCKS)
        drop = (struct fs_command){.op = FS_UNLOCK, .ino = c.ino, .lock = c.lock};
    struct request *r = calloc(1, sizeof *r);
    ASSERT(r);
    r->complete = free_drop;
    int rc = request_encode(r, &drop);
    ASSERT(rc == 0);
    return r;
}

/* Like any synchronous change, each request waits until the queue is applied or discarded. */
void writebehind_drop_inherited_locks(struct writebehind *w)
{
    struct write_buffer_extent e = write_buffer_extent(w->buffer);
    for (uint64_t number = e.first; number <= e.last; number++) {
        struct request *r = new_drop(w, number);
        if (r)
            writebehind_submit(w, r);
    }
}

static int open_buffer(struct writebehind *w, int memory)
{
    struct store *store = w->edges.store;
    int rc = write_buffer_open(store, w->node, memory, WRITEBEHIND_MEMORY_MAX, &w->buffer);
    if (rc < 0)
        return rc;
    struct write_buffer_extent e = write_buffer_extent(w->buffer);
    inherit_time(w, e.last);
    claimer_init(&w->claimer, e.generation, e.first, e.confirmed, e.last);
    claimer_on_returned(&w->claimer, e.returned);
    w->claimer.generation = generation_of(w, w->node);
    w->claimer.applied = store_applied(store);
    w->applied = confirmation_start(store, w->node);
    w->from_slot = e.slot;
    atomic_store(&w->is_stopped, e.is_stopped != 0);
    return 0;
}

int writebehind_new(const struct writebehind_edges *edges, uint64_t node, int memory,
                    struct writebehind **out)
{
    struct writebehind *w = calloc(1, sizeof *w);
    if (!w)
        return -ENOMEM;
    w->edges = *edges;
    w->node = node;
    pthread_mutex_init(&w->lock, NULL);
    lock_order_set(&w->lock, LOCK_WRITEBEHIND);
    w->own_memory = -1;
    if (memory < 0) /* a saved queue must still be sent, and its generation ended */
        memory = w->own_memory = memfd_create("paxfs-ahead", MFD_CLOEXEC);
    int rc = memory >= 0 ? open_buffer(w, memory) : -errno;
    w->refusals = refusals_new(edges->refusals);
    if (rc == 0 && !w->refusals)
        rc = -ENOMEM;
    if (rc < 0) {
        writebehind_free(w);
        return rc;
    }
    *out = w;
    return 0;
}

void writebehind_free(struct writebehind *w)
{
    if (!w)
        return;
    write_buffer_close(w->buffer);
    refusals_free(w->refusals);
    if (w->own_memory >= 0)
        close(w->own_memory);
    pthread_mutex_destroy(&w->lock);
    free(w);
}

/* ---- reports ---- */

void writebehind_view(struct writebehind *w, struct writebehind_view *view)
{
    const struct claimer_queue *q = &w->claimer.queue;
    pthread_mutex_lock(&w->lock);
    *view = w->totals;
    view->is_allowed = atomic_load(&w->is_allowed);
    view->is_stopped = atomic_load(&w->is_stopped);
    view->queued = (uint32_t)(q->last + 1 - q->first);
    view->unconfirmed = (uint32_t)(q->last - q->confirmed);
    view->queued_bytes = q->bytes;
    writebehind_view_early(w, view);
    view->oldest_ns = view->queued ? w->made_ns[q->first % CLAIMER_QUEUE_MAX] : 0;
    pthread_mutex_unlock(&w->lock);
}
