#include "node/engine/reads.h"

#include <errno.h>

#include <utlist.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/lock_order.h"
#include "fs/fuse/cache/kcache.h"
#include "fs/store/read/claim_query.h"
#include "node/engine/clock_pause.h"

#define LEND_SPARE_NS (30 * NS_PER_MS) /* before leave to read ends, all that is lent is over */
#define LEND_NS_MIN   (20 * NS_PER_MS) /* less is not worth it */

/* Every request ends here. */
static void run(struct reads *r, struct request *request, int error, struct store_reader *reader)
{
    bool holds_changes = request->holds_changes;
    request->run(request, error, reader);
    if (holds_changes && atomic_fetch_sub(&r->holding_changes, 1) == 1)
        r->wake(r->wake_context);
}

static void *reader_main(void *argument)
{
    struct reads *r = argument;
    struct store_reader *reader = NULL;
    int error = store_reader_new(r->store, &reader);
    struct queue_item *item;
    while ((item = queue_take_one_wait(&r->ready))) {
        struct request *request = container_of(item, struct request, item);
        int rc = error ? error : store_read_begin(reader);
        run(r, request, rc, rc ? NULL : reader);
        if (rc == 0)
            store_read_end(reader);
    }
    if (reader)
        store_reader_free(reader);
    return NULL;
}

int reads_init(struct reads *r, struct store *store, struct pending *pending,
               void (*wake)(void *context), void *context)
{
    *r = (struct reads){.store = store, .pending = pending};
    r->wake = wake;
    r->wake_context = context;
    pthread_mutex_init(&r->lock, NULL);
    lock_order_set(&r->lock, LOCK_READS);
    queue_init(&r->ready, SIZE_MAX, SIZE_MAX); /* bounded by the callers that wait */
    for (int i = 0; i < READER_THREADS; i++) {
        int rc = pthread_create(&r->threads[i], NULL, reader_main, r);
        if (rc)
            return -rc;
        pthread_setname_np(r->threads[i], "reader");
    }
    return 0;
}

/* ---- leave to read here ---- */

/* True at this moment: then *@slot goes with it. A stint that is the same before and after lasted
 * meanwhile, if its time has not run out since. A hand-over ends the stint before the message
 * leaves that lets another decide. */
static bool leave_lasts(struct read_leave *l, uint64_t *slot)
{
    uint64_t stint = atomic_load(&l->stint);
    if (stint == 0)
        return false;
    *slot = atomic_load(&l->slot);
    uint64_t until_ns = atomic_load(&l->until_ns);
    uint64_t now_ns = clock_now_ns();
    return now_ns < until_ns && !clock_pause_is_doubted(now_ns) && atomic_load(&l->stint) == stint;
}

/* @goes_on: whoever sees some of it old and some new sees nothing that never was. */
static void leave_publish(struct read_leave *l, uint64_t slot, uint64_t until_ns, bool goes_on)
{
    bool was_given = atomic_load_explicit(&l->stint, memory_order_relaxed) != 0;
    if (was_given && (until_ns == 0 || !goes_on))
        atomic_store(&l->stint, 0);
    if (until_ns == 0)
        return;
    atomic_store(&l->slot, slot);
    atomic_store(&l->until_ns, until_ns);
    if (!was_given || !goes_on)
        atomic_store(&l->stint, ++l->stints);
}

void reads_publish(struct reads *r, const struct paxos_view *view)
{
    uint64_t last = view->delegated > view->decided ? view->delegated : view->decided;
    /* A stopping leader may hand over when it can no longer invalidate the kernel's caches. */
    leave_publish(&r->leading, last, view->is_stopping ? 0 : view->serving_until_ns, true);
    /* A lease that ended and began between two views may have a higher bound: which must not be
     * missed beside the new end. */
    const struct read_leave *held = &r->holding;
    bool is_renewed =
        view->lease.bound <= atomic_load_explicit(&held->slot, memory_order_relaxed) &&
        view->lease.until_ns >= atomic_load_explicit(&held->until_ns, memory_order_relaxed);
    leave_publish(&r->holding, view->lease.bound, view->lease.until_ns, is_renewed);
}

void reads_withhold(struct reads *r, bool is_withheld)
{
    if (r->is_withheld != is_withheld) /* spares the workers' caches */
        r->is_withheld = is_withheld;
}

bool reads_may_begin(struct reads *r)
{
    uint64_t slot;
    if (r->is_withheld)
        return false;
    if (leave_lasts(&r->leading, &slot))
        return true;
    return leave_lasts(&r->holding, &slot) && store_applied(r->store) >= slot;
}

/* Until when leave to read lasts as it stands; 0: there is none. */
static uint64_t leave_until_ns(struct reads *r)
{
    uint64_t until_ns = 0;
    struct read_leave *leaves[] = {&r->leading, &r->holding};
    for (size_t i = 0; i < ARRAY_COUNT(leaves); i++) {
        uint64_t slot, ns = atomic_load(&leaves[i]->until_ns);
        if (ns > until_ns && leave_lasts(leaves[i], &slot))
            until_ns = ns;
    }
    return until_ns;
}

/* Noted before the verdict on what is read: who ends the leave after that finds it. */
uint64_t reads_lend_ns(struct reads *r)
{
    uint64_t now_ns = clock_now_ns(), until_ns = leave_until_ns(r);
    if (until_ns < now_ns + LEND_NS_MIN + LEND_SPARE_NS)
        return 0;
    uint64_t left_ns = until_ns - now_ns - LEND_SPARE_NS;
    uint64_t lend_ns = left_ns < KCACHE_TIMEOUT_NS ? left_ns : KCACHE_TIMEOUT_NS;
    uint64_t lent_ns = atomic_load(&r->lent_until_ns);
    while (lent_ns < now_ns + lend_ns &&
           !atomic_compare_exchange_weak(&r->lent_until_ns, &lent_ns, now_ns + lend_ns)) {
    }
    return lend_ns;
}

/* A leave that is renewed never comes so close to its end. The kernel counts from when the asking
 * process runs again, which may be late: so it is told even where all should be over by itself. */
bool reads_must_recall(struct reads *r)
{
    uint64_t lent_ns = atomic_load_explicit(&r->lent_until_ns, memory_order_relaxed);
    uint64_t until_ns = leave_until_ns(r);
    if (lent_ns == 0 || until_ns >= clock_now_ns() + LEND_SPARE_NS)
        return false;
    atomic_store(&r->lent_until_ns, 0);
    return true;
}

static enum pending_verdict verdict_of_leader(struct reads *r, struct store_reader *reader,
                                              const struct read_set *set, uint64_t decided)
{
    bool is_current = store_read_slot(reader) >= decided;
    if (is_current && !set->is_lent)
        return PENDING_CLEAR;
    enum pending_verdict verdict = pending_check(r->pending, reader, set);
    if (is_current && verdict == PENDING_TOUCHED)
        return PENDING_PASSING;
    return verdict == PENDING_CLEAR && !leave_lasts(&r->leading, &decided) ? PENDING_TOUCHED
                                                                           : verdict;
}

static enum pending_verdict verdict_of_holder(struct reads *r, struct store_reader *reader,
                                              const struct read_set *set, uint64_t bound)
{
    if (store_read_slot(reader) < bound)
        return store_applied(r->store) >= bound ? PENDING_RENEW : PENDING_TOUCHED;
    enum pending_verdict verdict = pending_check(r->pending, reader, set);
    bool lasts = leave_lasts(&r->holding, &bound) && store_read_slot(reader) >= bound;
    return verdict == PENDING_CLEAR && !lasts ? PENDING_TOUCHED : verdict;
}

enum pending_verdict reads_verdict(struct reads *r, struct store_reader *reader,
                                   const struct read_set *set)
{
    uint64_t slot;
    if (leave_lasts(&r->leading, &slot))
        return verdict_of_leader(r, reader, set, slot);
    if (leave_lasts(&r->holding, &slot))
        return verdict_of_holder(r, reader, set, slot);
    return PENDING_TOUCHED;
}

/* ---- what is claimed ---- */

void reads_claim_as(struct reads *r, uint64_t node, bool (*may_read_own)(void *context),
                    void *context)
{
    r->node = node;
    r->may_read_own = may_read_own;
    r->own_context = context;
}

/* Take out of @terms those for which no read has to wait. Returns how many are left. */
static uint32_t leave_those_in_the_way(const struct reads *r, struct claims *terms)
{
    uint32_t left = 0;
    for (uint32_t i = 0; i < terms->count; i++) {
        struct host_term *t = &terms->terms[i];
        if (!t->is_over && t->node == r->node)
            t->is_over = r->may_read_own(r->own_context);
        left += !t->is_over;
    }
    return left;
}

bool reads_is_claimed(struct reads *r, struct store_reader *reader, const struct read_set *set,
                      struct claimed *by)
{
    struct claims terms;
    if (!store_may_be_claimed(reader))
        return false;
    int rc = store_claims(reader, &terms);
    if (rc == 0 && leave_those_in_the_way(r, &terms) > 0)
        rc = store_is_claimed(reader, &terms, set, by);
    if (rc < 0)
        *by = (struct claimed){.term = 0};
    return rc != 0;
}

/* ---- reads that wait ---- */

static void append(struct request **list, struct request *request)
{
    DL_APPEND(*list, request);
    request->list = list;
}

static void wait_in(struct reads *r, struct request *request, enum wait_reason reason)
{
    append(&r->waiting[reason], request);
    request_set_wait(request, reason);
}

static void take_out(struct request *request)
{
    DL_DELETE(*request->list, request);
    request->list = NULL;
    request_set_wait(request, WAIT_NONE);
}

void reads_enqueue(struct reads *r, struct request *request, enum wait_reason reason)
{
    ASSERT(reason >= WAIT_READ_INDEX && reason <= WAIT_CONFIRMATION);
    if (reason == WAIT_CONFIRMATION) {
        request->holds_changes = true;
        atomic_fetch_add(&r->holding_changes, 1);
    }
    pthread_mutex_lock(&r->lock);
    int error = request->cancelled ? -ECANCELED : r->closed ? -EIO : 0;
    /* Each claim may need the end of a different generation. */
    bool is_first = !r->waiting[reason] || reason == WAIT_CLAIM;
    if (error == 0)
        wait_in(r, request, reason);
    pthread_mutex_unlock(&r->lock);
    if (error)
        run(r, request, error, NULL);
    else if (is_first)
        r->wake(r->wake_context);
}

void reads_submit(struct reads *r, struct request *request)
{
    reads_enqueue(r, request, WAIT_READ_INDEX);
}

void reads_run_soon(struct reads *r, struct request *request)
{
    pthread_mutex_lock(&r->lock);
    int error = r->closed ? -EIO : queue_push(&r->ready, &request->item, 0);
    pthread_mutex_unlock(&r->lock);
    if (error)
        run(r, request, error, NULL);
}

bool reads_hold_changes(struct reads *r)
{
    return atomic_load(&r->holding_changes) > 0;
}

void reads_on_confirmed(struct reads *r)
{
    struct request *request;
    pthread_mutex_lock(&r->lock);
    while (!r->closed && (request = r->waiting[WAIT_CONFIRMATION])) {
        take_out(request);
        int rc = queue_push(&r->ready, &request->item, 0);
        ASSERT(rc == 0); /* it is closed after `closed` is set */
    }
    pthread_mutex_unlock(&r->lock);
}

void reads_on_mended(struct reads *r)
{
    pthread_mutex_lock(&r->lock);
    bool any = r->waiting[WAIT_REPAIR] != NULL;
    struct request *request;
    while ((request = r->waiting[WAIT_REPAIR])) {
        take_out(request);
        wait_in(r, request, WAIT_READ_INDEX);
    }
    pthread_mutex_unlock(&r->lock);
    if (any)
        r->wake(r->wake_context);
}

void reads_cancel(struct reads *r, struct request *request)
{
    pthread_mutex_lock(&r->lock);
    bool waits = request->list != NULL;
    if (waits)
        take_out(request);
    request->cancelled = true;
    pthread_mutex_unlock(&r->lock);
    if (waits)
        run(r, request, -ECANCELED, NULL);
}

uint64_t reads_gather(struct reads *r)
{
    pthread_mutex_lock(&r->lock);
    uint64_t number = r->waiting[WAIT_READ_INDEX] ? ++r->number : 0;
    struct request *request;
    while ((request = r->waiting[WAIT_READ_INDEX])) {
        take_out(request);
        request->read = number;
        wait_in(r, request, WAIT_LEADER);
    }
    pthread_mutex_unlock(&r->lock);
    return number;
}

static void make_ready(struct reads *r, struct request *request)
{
    if (queue_push(&r->ready, &request->item, 0) < 0)
        run(r, request, -EIO, NULL);
}

/* The first of @list if its number is at most @limit; it is taken out. */
static struct request *take_up_to(struct reads *r, struct request **list, uint64_t limit)
{
    pthread_mutex_lock(&r->lock);
    struct request *request = *list && (*list)->read <= limit ? *list : NULL;
    if (request)
        take_out(request);
    pthread_mutex_unlock(&r->lock);
    return request;
}

/* Those that are kept out once more meanwhile wait for the next time. */
void reads_let_go(struct reads *r)
{
    struct request *go = NULL, *request;
    pthread_mutex_lock(&r->lock);
    while ((request = r->waiting[WAIT_DIRECTORY])) {
        take_out(request);
        append(&go, request);
    }
    pthread_mutex_unlock(&r->lock);
    while ((request = take_up_to(r, &go, UINT64_MAX)))
        make_ready(r, request);
}

bool reads_wait_for_terms(struct reads *r)
{
    pthread_mutex_lock(&r->lock);
    bool wait = r->waiting[WAIT_CLAIM] != NULL;
    pthread_mutex_unlock(&r->lock);
    return wait;
}

void reads_on_terms(struct reads *r, struct claims *terms)
{
    struct request *go = NULL, *request, *next;
    (void)leave_those_in_the_way(r, terms);
    pthread_mutex_lock(&r->lock);
    DL_FOREACH_SAFE(r->waiting[WAIT_CLAIM], request, next)
    {
        if (claims_find(terms, request->claimed.term))
            continue;
        take_out(request);
        append(&go, request);
    }
    pthread_mutex_unlock(&r->lock);
    while ((request = take_up_to(r, &go, UINT64_MAX)))
        make_ready(r, request);
}

uint32_t reads_wait_for(struct reads *r, uint64_t term, uint64_t *dir)
{
    uint32_t count = 0;
    const struct request *request;
    pthread_mutex_lock(&r->lock);
    DL_FOREACH(r->waiting[WAIT_CLAIM], request)
    {
        if (request->claimed.term == term && count++ == 0)
            *dir = request->claimed.dir;
    }
    pthread_mutex_unlock(&r->lock);
    return count;
}

/* Moves a read into the next list under one lock: in between it could not be cancelled. */
static bool index_one(struct reads *r, uint64_t number, uint64_t slot, uint64_t applied)
{
    pthread_mutex_lock(&r->lock);
    struct request *first = r->waiting[WAIT_LEADER];
    struct request *request = first && first->read <= number ? first : NULL;
    bool ready = slot <= applied && !r->waiting[WAIT_APPLY] && !r->is_withheld;
    if (request && r->is_withheld) {
        take_out(request);
        wait_in(r, request, WAIT_READ_INDEX);
    } else if (request) {
        take_out(request);
        request->read = slot; /* from now on: the slot */
        atomic_store(&request->wait.slot, slot);
        if (!ready)
            wait_in(r, request, WAIT_APPLY);
    }
    pthread_mutex_unlock(&r->lock);
    if (request && ready)
        make_ready(r, request);
    return request != NULL;
}

void reads_on_index(struct reads *r, uint64_t number, uint64_t slot, uint64_t applied)
{
    while (index_one(r, number, slot, applied)) {
    }
}

bool reads_wait_for_store(struct reads *r)
{
    pthread_mutex_lock(&r->lock);
    bool wait = r->waiting[WAIT_APPLY] != NULL;
    pthread_mutex_unlock(&r->lock);
    return wait;
}

bool reads_need_store(struct reads *r)
{
    pthread_mutex_lock(&r->lock);
    bool any = r->waiting[WAIT_APPLY] || r->waiting[WAIT_DIRECTORY] || r->waiting[WAIT_CLAIM] ||
               r->waiting[WAIT_REPAIR];
    pthread_mutex_unlock(&r->lock);
    return any;
}

void reads_on_applied(struct reads *r, uint64_t applied)
{
    struct request *request;
    while ((request = take_up_to(r, &r->waiting[WAIT_APPLY], applied)))
        make_ready(r, request);
}

static void fail_all(struct reads *r, struct request **list, int error)
{
    struct request *request;
    while ((request = take_up_to(r, list, UINT64_MAX)))
        run(r, request, error, NULL);
}

void reads_stop(struct reads *r, int error)
{
    reads_publish(r, &(struct paxos_view){.decided = 0});
    pthread_mutex_lock(&r->lock);
    r->closed = true;
    pthread_mutex_unlock(&r->lock);
    queue_close(&r->ready);
    for (int i = 0; i < READER_THREADS; i++)
        pthread_join(r->threads[i], NULL);
    for (size_t reason = 0; reason < WAIT_READ_REASONS; reason++)
        fail_all(r, &r->waiting[reason], error);
    queue_deinit(&r->ready);
}
