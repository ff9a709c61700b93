#include "node/engine/clients.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/log.h"
#include "base/wait.h"
#include "fs/store/claims.h"

/* A command whose bytes came from a request. `request`, `prev` and `next` are under the clients'
 * lock; the node's reference is theirs until the command's result came. */
struct numbered {
    struct command command;
    uint8_t *own;                 /* bytes to free; NULL: `former` owns them */
    struct command *former;       /* the fenced command that this one repeats */
    struct request *request;      /* NULL: ended already, by a snapshot */
    struct numbered *prev, *next; /* in `former` of the clients */
};

/* Commands that the core may have undecided: these, and two session opens. */
#define UNDECIDED_MAX  (SUBMITS_MAX - 2)
#define FULL_NS_MAX    (15 * NS_PER_S) /* a host that died has lost its session by then */
#define FULL_AGAIN_NS  (100 * NS_PER_MS)
#define MARGIN_MAX     (64 * MIB)
#define SPACE_OF_SMALL 4096 /* bytes: enough for a name and its inode */

static_assert(SESSION_OPEN_MAX <= UNDECIDED_MAX, "one epoch's commands fit the core");

static void numbered_release(struct command *c)
{
    struct numbered *n = container_of(c, struct numbered, command);
    free(n->own);
    if (n->former)
        command_unref(n->former);
    free(n);
}

/* NULL: no memory. */
static struct numbered *numbered_new(uint64_t node_id, uint64_t epoch)
{
    struct numbered *n = calloc(1, sizeof *n);
    if (n)
        n->command = (struct command){
            .refs = 1, .node = node_id, .epoch = epoch, .release = numbered_release};
    return n;
}

/* Takes @bytes. */
static void numbered_give(struct numbered *n, uint8_t *bytes, uint32_t size)
{
    n->own = bytes;
    n->command.bytes = bytes;
    n->command.size = size;
}

/* Takes the reference to @fenced; of a chain of them only the one that has the bytes is kept. */
static void numbered_take_over(struct numbered *n, struct command *fenced)
{
    struct numbered *before = container_of(fenced, struct numbered, command);
    n->former = before->former ? command_ref(before->former) : command_ref(fenced);
    n->command.bytes = fenced->bytes;
    n->command.size = fenced->size;
    command_unref(fenced);
}

void clients_init(struct clients *c, uint64_t node_id, uint64_t life, void (*wake)(void *context),
                  void *context)
{
    *c = (struct clients){.node_id = node_id, .life = life, .sequence_next = 1, .low = 1};
    c->wake = wake;
    c->wake_context = context;
    pthread_mutex_init(&c->lock, NULL);
    wait_init(&c->room);
}

bool clients_keep(struct clients *c, struct takeover_session *kept, bool resumes)
{
    c->kept = kept;
    if (resumes && kept->life)
        c->epoch = inherited_load(&c->heirs, kept, &c->sequence_next);
    if (c->epoch == 0) {
        *kept = (struct takeover_session){.life = c->life};
        return false;
    }
    c->life = kept->life; /* a session of another life would end this one, and its locks */
    c->low = c->sequence_next;
    for (uint64_t i = 0; i < SESSION_OPEN_MAX; i++)
        if (c->heirs.of[i].sequence && c->heirs.of[i].sequence < c->low)
            c->low = c->heirs.of[i].sequence;
    return true;
}

void clients_deinit(struct clients *c)
{
    pthread_mutex_destroy(&c->lock);
    pthread_cond_destroy(&c->room);
}

/* ---- in ---- */

/* A request larger than the bound enters when it is alone. */
static bool has_room(const struct clients *c, const struct request *r)
{
    return !r->patient || r->skips_room_wait || r->passing.has_waited || c->bytes == 0 ||
           (r->size <= CLIENT_BYTES_MAX && c->bytes <= CLIENT_BYTES_MAX - r->size);
}

/* The lock is held. */
static int submit_error(const struct clients *c, const struct request *r)
{
    bool is_over = r->epoch && (r->epoch < c->epoch || r->epoch <= c->fenced);
    return r->cancelled ? -ECANCELED : c->closed || is_over ? -EIO : 0;
}

/* The lock is held. 0, or why @r may not enter. */
static int wait_for_space(struct clients *c, const struct request *r)
{
    struct timespec until = wait_deadline(ROOM_WAIT_NS);
    int error = submit_error(c, r), rc = 0;
    while (error == 0 && !has_room(c, r)) {
        if (rc == ETIMEDOUT)
            return -ENOMEM;
        rc = wait_until(&c->room, &c->lock, &until);
        error = submit_error(c, r);
    }
    return error;
}

/* Under the lock: @r was added to @list. A change that found no space counts as waiting for it
 * until it has a number again. */
static void note_list(struct clients *c, struct request *r, struct request **list)
{
    r->list = list;
    request_set_wait(r, list == &c->claimed ? WAIT_CLAIM : r->full_ns ? WAIT_SPACE : WAIT_SEQUENCE);
}

static void complete(struct request *r, int error, const struct fs_outcome *outcome)
{
    (r->passing.intercept ? r->passing.intercept : r->complete)(r, error, outcome);
}

void clients_submit(struct clients *c, struct request *r)
{
    r->submitted_ns = clock_now_ns();
    pthread_mutex_lock(&c->lock);
    int error = wait_for_space(c, r);
    bool wakes = !c->waiting;
    if (error == 0) {
        c->bytes += r->size;
        DL_APPEND(c->waiting, r);
        note_list(c, r, &c->waiting);
    }
    pthread_mutex_unlock(&c->lock);
    if (error)
        complete(r, error, NULL);
    else if (wakes)
        c->wake(c->wake_context);
}

static void take_out(struct request *r)
{
    DL_DELETE(*r->list, r);
    r->list = NULL;
    request_set_wait(r, WAIT_NONE);
}

/* @r is in no list and no table any more. */
static void end(struct clients *c, struct request *r, int error, const struct fs_outcome *outcome)
{
    struct command *fenced = r->fenced;
    r->fenced = NULL;
    pthread_mutex_lock(&c->lock);
    ASSERT(c->bytes >= r->size);
    c->bytes -= r->size;
    pthread_mutex_unlock(&c->lock);
    pthread_cond_broadcast(&c->room);
    if (fenced)
        command_unref(fenced);
    request_set_wait(r, WAIT_NONE);
    complete(r, error, outcome);
}

void clients_cancel(struct clients *c, struct request *r)
{
    pthread_mutex_lock(&c->lock);
    bool waits = r->list != NULL;
    if (waits)
        take_out(r);
    r->cancelled = true;
    pthread_mutex_unlock(&c->lock);
    pthread_cond_broadcast(&c->room);
    if (waits)
        end(c, r, -ECANCELED, NULL);
}

/* ---- to the core ---- */

struct command *clients_session_open(struct clients *c)
{
    enum { ROOM = 64 };
    struct fs_command open = {.op = FS_SESSION_OPEN, .nonce = c->life};
    uint8_t *bytes = malloc(ROOM);
    /* The open has the epoch known to have ended: an old open that is decided again begins none. */
    struct numbered *n = numbered_new(c->node_id, c->fenced);
    if (!bytes || !n) {
        free(bytes);
        free(n);
        return NULL;
    }
    size_t size = fs_command_encode(&open, bytes, ROOM);
    ASSERT(size > 0);
    numbered_give(n, bytes, (uint32_t)size);
    pthread_mutex_lock(&c->lock);
    c->opening = true;
    pthread_mutex_unlock(&c->lock);
    return &n->command;
}

/* @may_begin: also one that has to get a new number. */
static struct request *take_waiting(struct clients *c, bool may_begin)
{
    pthread_mutex_lock(&c->lock);
    struct request *r = may_begin || c->heirs.waiting ? c->waiting : NULL;
    while (r && !may_begin && !inherited_find(&c->heirs, r->call))
        r = r->next;
    if (r)
        take_out(r);
    pthread_mutex_unlock(&c->lock);
    return r;
}

static bool has_window_locked(const struct clients *c)
{
    uint64_t open = c->sequence_next - c->low;
    return open < SESSION_OPEN_MAX && open + c->former_count < UNDECIDED_MAX;
}

enum readiness { NOT_READY, READY, SESSION_NEEDED };

static enum readiness readiness_of(struct clients *c)
{
    pthread_mutex_lock(&c->lock);
    enum readiness ready = NOT_READY;
    if (c->epoch > c->fenced)
        ready = has_window_locked(c) ? READY : NOT_READY;
    else if (c->epoch && !c->opening && c->heirs.count == 0) /* with an open their outcomes go */
        ready = SESSION_NEEDED;
    pthread_mutex_unlock(&c->lock);
    return ready;
}

/* The lock is held. */
static void number_locked(struct clients *c, struct numbered *n, uint64_t sequence, uint64_t call)
{
    n->command.epoch = c->epoch;
    n->command.sequence = sequence;
    n->command.low = c->low;
    ASSERT(!c->open[sequence % SESSION_OPEN_MAX]);
    c->open[sequence % SESSION_OPEN_MAX] = n;
    command_ref(&n->command);
    inherited_mark_sent(&c->heirs, sequence);
    takeover_session_record(c->kept, c->epoch, sequence, call);
}

/* Should the epoch have ended just now, @n will be fenced like others of it. 0, or why @r gets no
 * number: it was bound to an epoch before. */
static int number(struct clients *c, struct request *r, struct numbered *n)
{
    pthread_mutex_lock(&c->lock);
    int error = submit_error(c, r);
    if (error) {
        pthread_mutex_unlock(&c->lock);
        return error;
    }
    n->request = r;
    r->numbered_ns = clock_now_ns();
    uint64_t inherited = inherited_find(&c->heirs, r->call);
    number_locked(c, n, inherited ? inherited : c->sequence_next++, r->call);
    atomic_store(&r->wait.epoch, n->command.epoch);
    atomic_store(&r->wait.sequence, n->command.sequence);
    request_set_wait(r, WAIT_RESULT);
    pthread_mutex_unlock(&c->lock);
    return 0;
}

/* Uses up a number that the last daemon gave to something that nobody waits for. NULL: none is
 * left. */
static struct command *next_left(struct clients *c)
{
    static const struct fs_command nothing = {.op = FS_FORGET};
    enum { ROOM = 64 };
    pthread_mutex_lock(&c->lock);
    uint64_t sequence = inherited_unclaimed(&c->heirs);
    struct numbered *n = sequence ? numbered_new(c->node_id, 0) : NULL;
    uint8_t *bytes = n ? malloc(ROOM) : NULL;
    if (bytes) {
        numbered_give(n, bytes, (uint32_t)fs_command_encode(&nothing, bytes, ROOM));
        number_locked(c, n, sequence, 0);
    }
    pthread_mutex_unlock(&c->lock);
    ASSERT(!sequence || bytes);
    return n ? &n->command : NULL;
}

static struct numbered *numbered_for(const struct clients *c, struct request *r)
{
    struct numbered *n = numbered_new(c->node_id, 0); /* the epoch comes with the number */
    ASSERT(n); /* less than a page; without it nothing else works either */
    if (r->fenced)
        numbered_take_over(n, r->fenced);
    else
        numbered_give(n, request_bytes_take(r), r->size);
    r->fenced = NULL;
    return n;
}

struct command *clients_next(struct clients *c)
{
    enum readiness ready = readiness_of(c);
    if (ready == SESSION_NEEDED)
        return clients_session_open(c);
    struct request *r;
    while ((r = take_waiting(c, ready == READY))) {
        struct numbered *n = numbered_for(c, r);
        int error = number(c, r, n);
        if (error == 0)
            return &n->command;
        command_unref(&n->command);
        end(c, r, error, NULL);
    }
    return next_left(c);
}

void clients_on_repeated(struct clients *c)
{
    pthread_mutex_lock(&c->lock);
    c->heirs.is_complete = true;
    pthread_mutex_unlock(&c->lock);
    c->wake(c->wake_context);
}

bool clients_has_heirs(struct clients *c)
{
    pthread_mutex_lock(&c->lock);
    bool has = c->heirs.count > 0;
    pthread_mutex_unlock(&c->lock);
    return has;
}

bool clients_has_heir(struct clients *c, uint64_t call)
{
    pthread_mutex_lock(&c->lock);
    bool has = inherited_find(&c->heirs, call) != 0;
    pthread_mutex_unlock(&c->lock);
    return has;
}

/* ---- out; the lock is held where a name says so ---- */

static struct numbered *find_locked(struct clients *c, uint64_t epoch, uint64_t sequence)
{
    struct numbered *n;
    if (epoch == c->epoch) {
        n = c->open[sequence % SESSION_OPEN_MAX];
        return n && n->command.sequence == sequence ? n : NULL;
    }
    DL_FOREACH(c->former, n)
    {
        if (n->command.epoch == epoch && n->command.sequence == sequence)
            return n;
    }
    return NULL;
}

/* The result came: only now may the mark pass the command, whose outcome is no longer needed. */
static void forget_locked(struct clients *c, struct numbered *n)
{
    if (n->command.epoch != c->epoch) {
        DL_DELETE(c->former, n);
        c->former_count--;
        return;
    }
    c->open[n->command.sequence % SESSION_OPEN_MAX] = NULL;
    inherited_end(&c->heirs, n->command.sequence);
    takeover_session_end(c->kept, c->epoch, n->command.sequence);
    while (c->low < c->sequence_next && !c->open[c->low % SESSION_OPEN_MAX] &&
           !inherited_has(&c->heirs, c->low))
        c->low++;
}

static bool was_numbered_before(const struct request *a, const struct request *b)
{
    if (!b->fenced)
        return true;
    if (a->fenced->epoch != b->fenced->epoch)
        return a->fenced->epoch < b->fenced->epoch;
    return a->fenced->sequence < b->fenced->sequence;
}

/* Among those that were fenced as @r was, in their old order. */
static void wait_again_locked(struct clients *c, struct request *r)
{
    struct request *after = c->waiting;
    while (after && !was_numbered_before(r, after))
        after = after->next;
    if (after)
        DL_PREPEND_ELEM(c->waiting, after, r);
    else
        DL_APPEND(c->waiting, r);
    note_list(c, r, &c->waiting);
}

/* An epoch has ended that was not known to have. */
static bool note_fenced_locked(struct clients *c, uint64_t epoch)
{
    if (epoch > c->epoch || epoch <= c->fenced)
        return false;
    c->fenced = epoch;
    return true;
}

/* @n has changed nothing, and never will. @first: the list in which it is to wait before. */
static void number_anew(struct clients *c, struct numbered *n, struct request **first)
{
    pthread_mutex_lock(&c->lock);
    struct request *r = n->request;
    int error = submit_error(c, r);
    n->request = NULL;
    r->fenced = command_ref(&n->command);
    if (error == 0 && first != &c->waiting) {
        DL_APPEND(*first, r);
        note_list(c, r, first);
    } else if (error == 0) {
        wait_again_locked(c, r);
    }
    pthread_mutex_unlock(&c->lock);
    if (error)
        end(c, r, error, NULL);
}

static bool is_to_wait_for_space(struct clients *c, const struct numbered *n,
                                 const struct fs_outcome *outcome)
{
    struct request *r = n->request;
    uint64_t now_ns = clock_now_ns();
    r->space_target = outcome->error == ENOSPC ? outcome->from : 0;
    if (r->space_target) {
        r->is_over_quota = r->is_last_try = false;
        r->full_ns = now_ns;
        return true;
    }
    bool may_fit = outcome->error == ENOSPC || (outcome->error == EDQUOT && outcome->from);
    bool is_over = r->is_last_try || (r->full_ns && now_ns - r->full_ns > FULL_NS_MAX);
    if (!may_fit || !r->patient ||
        (is_over && (outcome->error != ENOSPC || !atomic_load(&c->has_last_resort))))
        return false;
    r->is_last_try = is_over;
    r->is_over_quota = outcome->error == EDQUOT;
    if (r->full_ns == 0)
        r->full_ns = now_ns;
    return true;
}

/* Where @n is to wait, which was answered with @outcome, to be numbered anew; NULL: that is the
 * answer to its caller. */
static struct request **list_for(struct clients *c, const struct numbered *n,
                                 const struct fs_outcome *outcome)
{
    if (is_to_wait_for_space(c, n, outcome))
        return &c->full;
    if (outcome->error != ERESTART || !(n->request->patient || n->request->awaits_terms))
        return NULL;
    n->request->claimed = (struct claimed){.term = outcome->from};
    return &c->claimed;
}

bool clients_wait_for_terms(struct clients *c)
{
    pthread_mutex_lock(&c->lock);
    bool wait = c->claimed != NULL;
    pthread_mutex_unlock(&c->lock);
    return wait;
}

uint32_t clients_wait_for(struct clients *c, uint64_t term)
{
    uint32_t count = 0;
    const struct request *r;
    pthread_mutex_lock(&c->lock);
    DL_FOREACH(c->claimed, r)
    {
        count += r->claimed.term == term;
    }
    pthread_mutex_unlock(&c->lock);
    return count;
}

void clients_on_terms(struct clients *c, struct claims *terms)
{
    struct request *r, *next;
    pthread_mutex_lock(&c->lock);
    DL_FOREACH_SAFE(c->claimed, r, next)
    {
        if (claims_find(terms, r->claimed.term))
            continue;
        take_out(r);
        r->claimed.term = 0;
        wait_again_locked(c, r);
    }
    pthread_mutex_unlock(&c->lock);
}

bool clients_want_space(struct clients *c)
{
    pthread_mutex_lock(&c->lock);
    bool want = c->full != NULL;
    pthread_mutex_unlock(&c->lock);
    return want;
}

/* More than a change takes that brings bytes. One that does not, as a copy, may try in vain. */
static uint64_t space_for(const struct request *r)
{
    return r->size + r->size / 4 + SPACE_OF_SMALL;
}

static bool may_try_once_more(const struct request *r, uint64_t space)
{
    /* A quota's room is not known here. */
    return !r->is_last_try && (r->is_over_quota || space_for(r) <= space);
}

/* The first that is not to wait any longer. nullptr: none. */
static struct request *take_ended(struct clients *c, uint64_t space, bool is_more_to_come)
{
    struct request *r;
    pthread_mutex_lock(&c->lock);
    DL_FOREACH(c->full, r)
    {
        if (r->space_target || (is_more_to_come && !r->is_last_try))
            continue;
        if (r->is_over_quota || may_try_once_more(r, space) || !atomic_load(&c->has_last_resort) ||
            !c->awaits_last_resort(c->last_resort_context, r->fenced))
            break;
    }
    if (r)
        take_out(r);
    pthread_mutex_unlock(&c->lock);
    return r;
}

/* The first that waits for space and is to try again, which takes from @space. NULL: none. */
static struct request *take_full(struct clients *c, uint64_t *space)
{
    struct request *r;
    uint64_t now_ns = clock_now_ns();
    pthread_mutex_lock(&c->lock);
    DL_FOREACH(c->full, r)
    {
        bool is_due = now_ns - r->numbered_ns > FULL_AGAIN_NS && space_for(r) <= *space;
        if (r->space_target == 0 && is_due)
            break;
    }
    if (r) {
        take_out(r);
        *space -= space_for(r);
    }
    if (r && r->is_over_quota) { /* most such attempts fail, and must not starve others */
        DL_APPEND(c->waiting, r);
        note_list(c, r, &c->waiting);
    } else if (r) {
        wait_again_locked(c, r);
    }
    pthread_mutex_unlock(&c->lock);
    return r;
}

static void try_once_more(struct clients *c, struct request *r)
{
    r->is_last_try = true;
    pthread_mutex_lock(&c->lock);
    int error = submit_error(c, r);
    if (error == 0)
        wait_again_locked(c, r);
    pthread_mutex_unlock(&c->lock);
    if (error)
        end(c, r, error, NULL);
    c->wake(c->wake_context);
}

void clients_on_space(struct clients *c, uint64_t space, bool is_more_to_come)
{
    static const struct fs_outcome full = {.error = ENOSPC};
    struct request *r;
    while (take_full(c, &space))
        c->wake(c->wake_context);
    while ((r = take_ended(c, space, is_more_to_come))) {
        if (may_try_once_more(r, space))
            try_once_more(c, r);
        else
            end(c, r, 0, &full);
    }
}

void clients_renew_waits(struct clients *c)
{
    struct request *r;
    pthread_mutex_lock(&c->lock);
    DL_FOREACH(c->full, r)
    {
        r->is_last_try = false;
        r->full_ns = clock_now_ns();
    }
    pthread_mutex_unlock(&c->lock);
}

bool clients_on_usage(struct clients *c, uint64_t space, struct fs_command *reclaim)
{
    struct request *r, *next;
    uint64_t now_ns = clock_now_ns();
    bool has_repeated = false;
    *reclaim = (struct fs_command){.op = FS_RECLAIM};
    pthread_mutex_lock(&c->lock);
    DL_FOREACH_SAFE(c->full, r, next)
    {
        if (r->space_target == 0)
            continue;
        bool fits = space <= r->space_target;
        if (fits && r->space_margin < MARGIN_MAX) /* otherwise small changes could starve it */
            r->space_margin = 2 * r->space_margin + CHUNK_SIZE;
        if (fits || now_ns > r->full_ns + FULL_AGAIN_NS) {
            take_out(r);
            wait_again_locked(c, r);
            has_repeated = true;
        } else if (r->space_target > reclaim->size) {
            reclaim->size = r->space_target;
            reclaim->offset = r->space_margin;
        }
    }
    pthread_mutex_unlock(&c->lock);
    if (has_repeated)
        c->wake(c->wake_context);
    return reclaim->size > 0;
}

/* Requests of the epoch before go on to wait for their own results.
 *
 * Inherited sequence numbers belong to that epoch. Some remain if the previous daemon asked for the
 * new one. It had the result of every applied command by then, so their calls get new numbers. */
static void begin_epoch_locked(struct clients *c, uint64_t epoch)
{
    c->heirs = (struct inherited_commands){0};
    for (uint64_t sequence = c->low; sequence < c->sequence_next; sequence++) {
        struct numbered **at = &c->open[sequence % SESSION_OPEN_MAX];
        if (!*at)
            continue;
        DL_APPEND(c->former, *at);
        c->former_count++;
        *at = NULL;
    }
    c->epoch = epoch;
    c->sequence_next = c->low = 1;
    takeover_session_begin(c->kept, epoch);
}

static bool on_session_opened(struct clients *c, const struct command *command,
                              const struct store_applied *result)
{
    struct fs_command open;
    if (fs_command_decode(command->bytes, command->size, &open) < 0 || open.nonce != c->life)
        return false; /* of a former life */
    if (result->outcome.error) {
        atomic_store(&c->refused, true);
        return true;
    }
    pthread_mutex_lock(&c->lock);
    bool is_new = result->outcome.epoch > c->epoch;
    if (command->epoch == c->fenced) /* the latest that was asked for */
        c->opening = false;
    if (is_new)
        begin_epoch_locked(c, result->outcome.epoch);
    pthread_mutex_unlock(&c->lock);
    if (is_new)
        log_event(LOG_INFO, "event=session_open epoch=%llu",
                  (unsigned long long)result->outcome.epoch);
    return true;
}

bool clients_are_open(struct clients *c)
{
    pthread_mutex_lock(&c->lock);
    bool are_open = c->epoch != 0;
    pthread_mutex_unlock(&c->lock);
    return are_open;
}

static void answer(struct clients *c, struct numbered *n, uint64_t decided_ns,
                   const struct store_applied *result)
{
    struct request *r = n->request;
    uint64_t applied_ns = clock_now_ns();
    histogram_add(&c->stages.queue, r->numbered_ns - r->submitted_ns);
    histogram_add(&c->stages.decide, decided_ns - r->numbered_ns);
    histogram_add(&c->stages.apply, applied_ns - decided_ns - result->gathered_ns);
    end(c, r, 0, &result->outcome);
    histogram_add(&c->stages.answer, clock_now_ns() - applied_ns);
    pthread_mutex_lock(&c->lock);
    n->request = NULL;
    pthread_mutex_unlock(&c->lock);
}

/* Ends the request with FS_NEEDS_SERVICE, and returns its bytes to it. */
static void return_request(struct clients *c, struct numbered *n, const struct fs_outcome *outcome)
{
    uint8_t *bytes = malloc(n->command.size);
    ASSERT(bytes);
    memcpy(bytes, n->command.bytes, n->command.size);
    pthread_mutex_lock(&c->lock);
    struct request *r = n->request;
    n->request = NULL;
    pthread_mutex_unlock(&c->lock);
    r->bytes = bytes;
    end(c, r, 0, outcome);
}

bool clients_on_result(struct clients *c, const struct command *command, uint64_t slot,
                       uint64_t decided_ns, const struct store_applied *result)
{
    if (command->sequence == 0)
        return on_session_opened(c, command, result);
    bool is_fenced = result->verdict == SESSION_FENCED;
    pthread_mutex_lock(&c->lock);
    struct numbered *n = find_locked(c, command->epoch, command->sequence);
    bool has_ended = is_fenced && note_fenced_locked(c, command->epoch);
    pthread_mutex_unlock(&c->lock);
    if (has_ended)
        log_event(LOG_WARN, "event=session_ended epoch=%llu", (unsigned long long)command->epoch);
    if (!n)
        return has_ended; /* a repeat, or of a former life: nobody waits for it */

    struct request **again = NULL;
    if (n->request)
        again = is_fenced ? &c->waiting : list_for(c, n, &result->outcome);
    bool is_returned = n->request && !again && result->outcome.error == FS_NEEDS_SERVICE;
    if (n->request && !again && !is_returned) {
        ASSERT(result->verdict != SESSION_SETTLED); /* the mark never passed it */
        n->request->result_slot = slot;
        answer(c, n, decided_ns, result);
    }
    pthread_mutex_lock(&c->lock);
    bool was_full = !has_window_locked(c), had_heirs = c->heirs.count > 0;
    forget_locked(c, n);
    bool has_room_now = (was_full && has_window_locked(c)) || (had_heirs && c->heirs.count == 0);
    pthread_mutex_unlock(&c->lock);
    if (again) /* its former number is free by now: a repeated call would get it again */
        number_anew(c, n, again);
    else if (is_returned)
        return_request(c, n, &result->outcome);
    command_unref(&n->command);
    return has_ended || again || has_room_now;
}

/* ---- after a snapshot ---- */

/* Ends the request. The command keeps its place until the core has it decided (again). */
static void end_skipped(struct clients *c, struct numbered *n, const struct fs_outcome *outcome)
{
    pthread_mutex_lock(&c->lock);
    struct request *r = n->request;
    n->request = NULL;
    pthread_mutex_unlock(&c->lock);
    end(c, r, 0, outcome);
}

/* The request of @n gets a new number while the old one is still open. After a takeover, its call
 * must inherit only the new one. */
static void detach_call(struct clients *c, const struct numbered *n)
{
    pthread_mutex_lock(&c->lock);
    if (n->command.epoch == c->epoch)
        takeover_session_record(c->kept, c->epoch, n->command.sequence, 0);
    pthread_mutex_unlock(&c->lock);
}

/* 0 or -errno: then nothing happened, and the core has the command decided again. */
static int settle_skipped(struct clients *c, struct numbered *n, struct store_outcomes *o,
                          uint64_t *fenced)
{
    enum session_verdict verdict;
    struct fs_outcome outcome;
    int rc = store_outcome_of(o, n->command.epoch, n->command.sequence, &verdict, &outcome);
    if (rc < 0 || verdict == SESSION_NEW) /* its result will come */
        return rc;
    ASSERT(verdict != SESSION_SETTLED); /* the mark never passed it */
    struct request **again = verdict == SESSION_REPEATED ? list_for(c, n, &outcome) : &c->waiting;
    if (verdict != SESSION_REPEATED && n->command.epoch > *fenced)
        *fenced = n->command.epoch;
    if (again || outcome.error == FS_NEEDS_SERVICE)
        detach_call(c, n);
    if (again)
        number_anew(c, n, again);
    else if (outcome.error == FS_NEEDS_SERVICE)
        return_request(c, n, &outcome);
    else
        end_skipped(c, n, &outcome);
    return 0;
}

/* Lists the commands that wait for their results. */
static uint32_t list_open(struct clients *c, struct numbered *list[UNDECIDED_MAX])
{
    struct numbered *n;
    uint32_t count = 0;
    pthread_mutex_lock(&c->lock);
    DL_FOREACH(c->former, n)
    {
        if (n->request)
            list[count++] = n;
    }
    for (uint64_t sequence = c->low; sequence < c->sequence_next; sequence++) {
        n = c->open[sequence % SESSION_OPEN_MAX];
        if (n && n->request)
            list[count++] = n;
    }
    pthread_mutex_unlock(&c->lock);
    return count;
}

/* Nobody else takes something out meanwhile; what the loop adds is later than the snapshot. */
static int settle_all(struct clients *c, struct store_outcomes *o)
{
    struct numbered *list[UNDECIDED_MAX];
    uint64_t fenced = 0;
    uint32_t count = list_open(c, list);
    int rc = 0;
    for (uint32_t i = 0; rc == 0 && i < count; i++)
        rc = settle_skipped(c, list[i], o, &fenced);
    pthread_mutex_lock(&c->lock);
    note_fenced_locked(c, fenced);
    pthread_mutex_unlock(&c->lock);
    return rc;
}

static int read_outcomes(const struct clients *c, struct store *store, struct store_outcomes **out)
{
    struct store_reader *r;
    int rc = store_look(store, &r);
    if (rc < 0)
        return rc;
    rc = store_outcomes_read(r, c->node_id, out);
    store_look_end(r);
    return rc;
}

void clients_on_installed(struct clients *c, struct store *store)
{
    struct store_outcomes *o = NULL;
    int rc = read_outcomes(c, store, &o);
    if (rc == 0)
        rc = settle_all(c, o);
    store_outcomes_free(o);
    if (rc < 0)
        log_event(LOG_WARN, "event=outcomes_unread error=%d", rc);
    c->wake(c->wake_context);
}

bool clients_since(struct clients *c, const struct command *command, uint64_t *submitted_ns,
                   uint64_t *numbered_ns)
{
    pthread_mutex_lock(&c->lock);
    const struct numbered *n = find_locked(c, command->epoch, command->sequence);
    const struct request *r = n ? n->request : NULL;
    if (r) {
        *submitted_ns = r->submitted_ns;
        *numbered_ns = r->numbered_ns;
    }
    pthread_mutex_unlock(&c->lock);
    return r != NULL;
}

uint64_t clients_bytes(struct clients *c)
{
    pthread_mutex_lock(&c->lock);
    uint64_t bytes = c->bytes;
    pthread_mutex_unlock(&c->lock);
    return bytes;
}

/* The one that waits longest for its result; none: NULL. */
static struct numbered *take_numbered(struct clients *c)
{
    pthread_mutex_lock(&c->lock);
    struct numbered *n = c->former;
    if (!n && c->low < c->sequence_next)
        n = c->open[c->low % SESSION_OPEN_MAX];
    if (n)
        forget_locked(c, n);
    pthread_mutex_unlock(&c->lock);
    return n;
}

static struct request *take_any_full(struct clients *c)
{
    pthread_mutex_lock(&c->lock);
    struct request *r = c->full;
    if (r)
        take_out(r);
    pthread_mutex_unlock(&c->lock);
    return r;
}

void clients_fail(struct clients *c, int error)
{
    pthread_mutex_lock(&c->lock);
    c->closed = true;
    c->heirs = (struct inherited_commands){0};
    while (c->low < c->sequence_next && !c->open[c->low % SESSION_OPEN_MAX])
        c->low++;
    pthread_mutex_unlock(&c->lock);
    pthread_cond_broadcast(&c->room);
    struct request *r;
    while ((r = take_any_full(c)))
        end(c, r, error, NULL);
    clients_on_terms(c, &(struct claims){.count = 0});
    while ((r = take_waiting(c, true)))
        end(c, r, error, NULL);
    struct numbered *n;
    while ((n = take_numbered(c))) {
        if (n->request)
            end(c, n->request, error, NULL);
        command_unref(&n->command);
    }
}
