/* fs/fuse/locks/fencing_calls.c: names the service of a call, and holds it while a fence ends. */
#include "fs/fuse/locks/fencing_internal.h"

#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/level.h"
#include "base/lock_order.h"
#include "fs/fuse/locks/database_guard.h"
#include "fs/fuse/locks/frontend_closes.h"
#include "fs/fuse/locks/refused_handles.h"
#include "fs/fuse/system/service.h"

/* A held call can block the writeback that the end of its fence waits for. */
#define HOLD_NS_MAX (5 * NS_PER_S)
/* A thread can move to another service. Its early writes must then name the new one. */
#define SERVICE_KNOWN_NS (100 * NS_PER_MS)

/* ---- services ---- */

static const struct service *service_of_user(const struct frontend *f, pid_t thread,
                                             uint64_t handle)
{
    struct worker *w = worker_self();
    struct locking_thread *known = &w->locking_threads[handle % ARRAY_COUNT(w->locking_threads)];
    uint64_t now_ns = clock_now_ns();
    if (known->handle != handle || known->thread != thread ||
        ((f->config.is_relaxed || f->config.is_buffered) &&
         now_ns >= known->since_ns + SERVICE_KNOWN_NS))
        *known = (struct locking_thread){handle, thread, now_ns, service_of_thread(thread)};
    return &known->service;
}

uint16_t fencing_service_of(const struct frontend *f, pid_t thread, uint64_t handle)
{
    uint16_t service =
        handle ? service_of_user(f, thread, handle)->number : service_of_thread(thread).number;
    return service != SERVICE_ANY ? service : (uint16_t)(handle >> HANDLE_NUMBER_BITS);
}

void fencing_name_owner(struct call *c)
{
    struct frontend *f = c->frontend;
    struct fs_lock *l = &c->u.lock.as;
    const struct service *owner = service_of_user(f, c->caller, l->handle);
    bool may_be_for_client = !(l->flags & FS_LOCK_FLOCK);
    enum lock_fence scope =
        lock_policy_scope(f->config.lock_policy, may_be_for_client ? owner->unit : "");
    bool is_file = scope == LOCK_FENCE_FILE || scope == LOCK_FENCE_DESCRIPTOR;
    /* SQLite and LMDB write other files under the lock of their shared memory. */
    if (c->u.lock.is_memorys)
        l->flags |= FS_LOCK_ONE_HOST;
    else if (is_file && !HANDLE_IS_PID_LOCK(l->handle)) /* it stands for a whole database */
        l->flags |= FS_LOCK_NO_FENCE;
    if (scope != LOCK_FENCE_HOST)
        l->flags |= (uint32_t)owner->number << FS_LOCK_SERVICE_SHIFT;
    memcpy(c->u.lock.unit, owner->unit, sizeof owner->unit);
}

static bool precedes_loss(const struct call *c)
{
    return !c->is_lock && fencing_precedes_loss(c->frontend, c->u.change.ino, c->fence.handle);
}

/* A change by an unidentified caller, such as a loop device, belongs to the opener of its handle.
 * An identified caller takes precedence, because descriptors are passed between services. */
static void name_service(struct call *c)
{
    struct fs_command command;
    uint8_t *bytes = c->request.bytes;
    int rc = fs_command_decode(bytes, c->request.size, &command);
    ASSERT(rc == 0);
    pid_t caller = c->fence.is_writeback ? 0 : c->caller;
    uint16_t service = service_of_thread(caller).number;
    if (service != SERVICE_ANY)
        c->fence.service = service;
    command.has_service = c->fence.is_named = true;
    command.service = c->fence.service;
    if (precedes_loss(c))
        command.through = c->fence.handle;
    atomic_store(&c->fence.named_service, command.service);
    rc = request_encode(&c->request, &command);
    ASSERT(rc == 0); /* the command cannot be submitted otherwise */
    free(bytes);
}

/* The node keeps the bytes of a command that fails. */
static void submit_named(struct call *c)
{
    if (c->fence.number && store_level(c->frontend->config.store) >= LEVEL_LOST_LOCKS) {
        c->fence.bytes = malloc(c->request.size);
        ASSERT(c->fence.bytes);
        memcpy(c->fence.bytes, c->request.bytes, c->request.size);
    }
    call_submit(c);
}

/* ---- held calls ---- */

/* Returns true if every fence that would refuse @c is about to end, and @c began after its cause
 * was gone. */
static bool awaits_end_locked(struct frontend *f, const struct call *c)
{
    const struct fence_state *s = &f->fencing;
    if (s->own.is_host_fenced || s->own.needs_mount)
        return !s->own.is_host_fenced && atomic_load(&s->is_new_mount);
    bool awaits = false;
    for (uint16_t i = 0; i < s->own.count; i++) {
        uint16_t fenced = s->own.services[i];
        if (c->fence.service != SERVICE_ANY && !fence_covers(fenced, c->fence.service))
            continue;
        if (c->fence.number <= fencing_closed_by_locked(f, fenced))
            return false;
        awaits = true;
    }
    return awaits;
}

static bool stays_held_locked(struct frontend *f, struct call *c, uint64_t now_ns)
{
    if (atomic_load(&f->stopping) || !atomic_load(&c->is_claimable) ||
        now_ns > c->fence.held_ns + HOLD_NS_MAX)
        return false;
    if (!c->fence.are_closes_known)
        return true;
    bool awaits = awaits_end_locked(f, c);
    atomic_store(&c->fence.awaits_end, awaits);
    return awaits;
}

/* Submits the held calls that need not wait any longer. All closes are known that came before the
 * calls which were held up to the time @known_ns. */
static void release_held(struct frontend *f, uint64_t ino, uint64_t known_ns)
{
    (void)ino;
    struct fence_state *s = &f->fencing;
    struct call *released = NULL, *c, *next;
    uint64_t now_ns = clock_now_ns();
    /* Read before the store, which then has the releases of that round. */
    const uint64_t searched_ns = atomic_load(&s->ended.searched_ns);
    pthread_mutex_lock(&s->lock);
    if (s->held && !atomic_load(&f->stopping))
        fencing_follow_store_locked(f);
    LL_FOREACH_SAFE2(s->held, c, next, later)
    {
        c->fence.are_closes_known |=
            c->fence.held_ns <= (c->fence.ended_news ? searched_ns : known_ns);
        if (stays_held_locked(f, c, now_ns))
            continue;
        LL_DELETE2(s->held, c, later);
        LL_APPEND2(released, c, later);
    }
    pthread_mutex_unlock(&s->lock);
    LL_FOREACH_SAFE2(released, c, next, later)
    {
        c->later = NULL;
        c->request.skips_room_wait = true;
        atomic_store(&c->fence.awaits_end, false);
        submit_named(c);
    }
}

void fencing_release_held(struct frontend *f)
{
    release_held(f, 0, 0);
}

/* Returns false if no fence applies to @c, or if it is certain to be refused. */
static bool hold(struct frontend *f, struct call *c, uint64_t now_ns)
{
    struct fence_state *s = &f->fencing;
    LOCK_UNTIL_RETURN(s);
    fencing_follow_membership_locked(f);
    if (atomic_load(&f->stopping) || c->fence.number == 0 ||
        !fences_refuse(&s->own, c->fence.service))
        return false;
    c->fence.held_ns = now_ns;
    c->fence.ended_news = 0;
    c->fence.are_closes_known = false;
    LL_APPEND2(s->held, c, later);
    request_set_wait(&c->request, WAIT_FENCE);
    return true;
}

static void submit_with_service(struct call *c)
{
    struct frontend *f = c->frontend;
    uint64_t now_ns = clock_now_ns();
    c->fence.settled_news = atomic_load(&f->fencing.ended.settled_news);
    frontend_ref(f); /* another thread may end the call as soon as it is held */
    if (hold(f, c, now_ns))
        closes_await(f, 0, now_ns, release_held); /* a different worker may have read the close */
    else
        submit_named(c);
    frontend_unref(f);
}

/* The refusal of @c may be due to a lock of an ended mount whose file is closed by now. Returns
 * true if @c is held until a round has found that out. It is then submitted again, as @bytes.
 *
 * Such a lock may have been released, and the next round may have found none, between the refusal
 * and its result. So any lock counts that was possible since the submission. */
static bool hold_for_round(struct call *c, uint8_t *bytes)
{
    struct frontend *f = c->frontend;
    struct fence_state *s = &f->fencing;
    LOCK_UNTIL_RETURN(s);
    const uint64_t news = atomic_load(&s->ended.news);
    if (c->fence.settled_news == news || c->fence.ended_news == news || atomic_load(&f->stopping) ||
        !atomic_load(&c->is_claimable))
        return false;
    c->request.bytes = bytes;
    c->fence.ended_news = news;
    c->fence.held_ns = clock_now_ns();
    c->fence.are_closes_known = false;
    atomic_store(&s->ended.wanted_ns, c->fence.held_ns);
    LL_APPEND2(s->held, c, later);
    request_set_wait(&c->request, WAIT_FENCE);
    return true;
}

void fencing_submit(struct call *c)
{
    if (!c->is_lock && database_guard_refuses_change(c)) {
        c->request.complete(&c->request, -EIO, NULL);
        return;
    }
    if (!atomic_load(&fencing_follow_membership(c->frontend)->is_any) && !precedes_loss(c)) {
        call_submit(c);
        return;
    }
    name_service(c);
    submit_with_service(c);
}

/* ---- results ---- */

static bool was_file_fenced(const struct call *c, const struct fs_outcome *outcome)
{
    uint16_t fenced = (uint16_t)(outcome->from - FS_FENCED_SERVICE);
    return outcome->from != 0 &&
           (c->fence.service == SERVICE_ANY || fence_covers(fenced, c->fence.service));
}

/* Not for a fence of the whole host or of one file, which also stops unrelated programs. */
static void note_refusal(const struct call *c)
{
    struct fence_state *s = &c->frontend->fencing;
    struct membership m;
    atomic_fetch_add(&s->refused_count, 1);
    if (c->fence.handle == 0 || c->fence.service == SERVICE_ANY)
        return;
    store_membership(c->frontend->config.store, &m);
    const struct fences own = fencing_own_fences(c->frontend, &m);
    if (fences_cover(&own, c->fence.service))
        refused_handles_add(&s->refused_handles, c->fence.handle, c->fence.service);
}

bool fencing_on_result(struct call *c, int error, const struct fs_outcome **outcome)
{
    static const struct fs_outcome refused = {.error = EIO};
    struct frontend *f = c->frontend;
    struct fence_state *s = &f->fencing;
    uint8_t *bytes = c->fence.bytes;
    c->fence.bytes = nullptr;
    if (bytes && error == 0 && (*outcome)->error == EIO && !c->request.bytes) {
        frontend_ref(f); /* another thread may end the call as soon as it is held */
        bool is_held = hold_for_round(c, bytes);
        if (is_held)
            fencing_begin_round(f);
        frontend_unref(f);
        if (is_held)
            return true;
    }
    free(bytes);
    if (error < 0)
        return false;
    if ((*outcome)->error == FS_NEEDS_SERVICE) {
        name_service(c);
        if (!was_file_fenced(c, *outcome)) {
            c->request.skips_room_wait = true;
            submit_with_service(c);
            return true;
        }
        *outcome = &refused;
    }
    if ((*outcome)->error == 0 && atomic_load(&s->is_new_mount)) /* the host was not fenced */
        atomic_store(&s->is_new_mount, false);
    if ((*outcome)->error == EIO && c->fence.is_named)
        note_refusal(c);
    if ((*outcome)->error == EIO && (*outcome)->from)
        fencing_on_barred(f, (*outcome)->from);
    return false;
}
