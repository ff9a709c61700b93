#include "fs/fuse/ops/fencing.h"

#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/assert.h"
#include "base/debug_assert.h"
#include "base/level.h"
#include "base/lock_order.h"
#include "base/log.h"
#include "fs/fuse/ops/drain.h"
#include "fs/fuse/ops/frontend_closes.h"
#include "fs/fuse/ops/refused_handles.h"
#include "fs/fuse/system/service.h"
#include "fs/store/read/lock_query.h"

/* A held call can block the writeback that the end of its fence waits for. */
#define HOLD_NS_MAX (5 * NS_PER_S)

/* ---- this host's fences ---- */

static struct fences own_fences(const struct frontend *f, const struct membership *m)
{
    uint32_t seat = membership_seat(m, f->config.node_id);
    return seat < MEMBERS_MAX ? m->members[seat].fences : (struct fences){0};
}

static void follow_membership_locked(struct frontend *f)
{
    struct fence_state *s = &f->fencing;
    struct membership m;
    lock_order_assert_held(LOCK_FENCES);
    if (store_membership_version(f->config.store) == atomic_load(&s->version))
        return;
    store_membership(f->config.store, &m);
    s->own = own_fences(f, &m);
    atomic_store(&s->freed_epoch, s->own.freed_epoch);
    atomic_store(&s->is_supported, m.level >= LEVEL_SEVENTH);
    atomic_store(&s->has_releases, m.level >= LEVEL_ELEVENTH);
    atomic_store(&s->is_any, fences_exist(&s->own));
    atomic_store(&s->version, m.version);
}

static struct fence_state *follow_membership(struct frontend *f)
{
    struct fence_state *s = &f->fencing;
    if (store_membership_version(f->config.store) == atomic_load(&s->version))
        return s;
    LOCK_UNTIL_RETURN(s);
    follow_membership_locked(f);
    return s;
}

bool fencing_is_supported(struct frontend *f)
{
    return atomic_load(&follow_membership(f)->is_supported);
}

bool fencing_has_releases(struct frontend *f)
{
    return atomic_load(&follow_membership(f)->has_releases);
}

uint64_t fencing_freed_epoch(struct frontend *f)
{
    return atomic_load(&follow_membership(f)->freed_epoch);
}

uint64_t fencing_bind(struct frontend *f, uint64_t lock_epoch)
{
    bool survives = lock_epoch && fencing_is_supported(f) && lock_epoch > fencing_freed_epoch(f);
    return survives ? 0 : lock_epoch;
}

static void add_revoked(void *context, uint64_t ino, const struct lock *l, bool is_held)
{
    struct frontend *f = context;
    struct fence_state *s = &f->fencing;
    if (!is_held || l->node != f->config.node_id || !lock_is_fencing(l))
        return;
    s->revoked = reallocarray(s->revoked, s->revoked_count + 1, sizeof *s->revoked);
    ASSERT(s->revoked);
    s->revoked[s->revoked_count++] =
        (struct revoked_lock){locked_key_of(ino, &l->as), lock_service(l),
                              l->as.flags & FS_LOCK_RELEASED ? l->as.id : UINT64_MAX};
}

/* Reads the epoch and the revoked locks in one transaction. Within an epoch, the locks change only
 * together with the membership, or by an unlock of this mount. */
static void follow_store_locked(struct frontend *f)
{
    struct fence_state *s = &f->fencing;
    struct store_reader *reader;
    uint64_t epoch = 0;
    follow_membership_locked(f);
    uint64_t version = atomic_load(&s->version);
    if (atomic_exchange(&s->has_unlocked, false))
        s->revoked_version = 0;
    int rc = store_look(f->config.store, &reader);
    if (rc == 0) {
        rc = store_session_epoch(reader, f->config.node_id, &epoch);
        if (rc == 0 && (epoch == 0 || epoch != s->epoch || version != s->revoked_version)) {
            s->revoked_count = 0;
            rc = s->own.count ? store_locks(reader, add_revoked, f) : 0;
        }
        store_look_end(reader);
    }
    s->epoch = epoch;
    s->revoked_version = rc == 0 ? version : 0;
}

/* Returns the number of a call that came no earlier than the release of the last revoked lock of
 * the fence @service, or UINT64_MAX if the program may still rely on one of them. */
static uint64_t closed_by_locked(struct frontend *f, uint16_t service)
{
    struct fence_state *s = &f->fencing;
    uint64_t last = s->revoked_version ? 0 : UINT64_MAX;
    for (size_t i = 0; last != UINT64_MAX && i < s->revoked_count; i++) {
        const struct revoked_lock *l = &s->revoked[i];
        if (!fence_covers(service, l->service))
            continue;
        uint64_t close = locked_has(f->locked, l->key)
                             ? UINT64_MAX
                             : atomic_load(&s->closes[l->key.ino % FENCE_CLOSE_BUCKETS]);
        close = l->released_by < close ? l->released_by : close;
        last = close > last ? close : last;
    }
    return last;
}

void fencing_on_close(struct frontend *f, uint64_t ino, uint64_t owner, uint64_t handle)
{
    if (handle)
        refused_handles_remove(&f->fencing.refused_handles, handle, 0);
    if (!locked_is_closed_by(f->locked, ino, owner, handle))
        return;
    _Atomic uint64_t *latest = &f->fencing.closes[ino % FENCE_CLOSE_BUCKETS];
    uint64_t number = call_number(f), seen = atomic_load(latest);
    while (seen < number && !atomic_compare_exchange_weak(latest, &seen, number)) {
    }
}

void fencing_on_unlocked(struct frontend *f)
{
    atomic_store(&f->fencing.has_unlocked, true);
}

/* ---- services ---- */

static const struct service *locking_service(const struct call *c)
{
    struct worker *w = worker_self();
    uint64_t handle = c->u.lock.as.handle;
    struct locking_thread *known = &w->locking_threads[handle % ARRAY_COUNT(w->locking_threads)];
    if (known->handle != handle || known->thread != c->caller)
        *known = (struct locking_thread){
            handle, c->caller, service_of_thread(c->caller, c->frontend->config.service_rules)};
    return &known->service;
}

void fencing_name_owner(struct call *c)
{
    struct frontend *f = c->frontend;
    struct fs_lock *l = &c->u.lock.as;
    if (!fencing_is_supported(f))
        return;
    const struct service *owner = locking_service(c);
    bool fences_files = fencing_has_releases(f);
    bool may_be_for_client = fences_files && !(l->flags & FS_LOCK_FLOCK);
    enum lock_fence scope =
        lock_policy_scope(f->config.lock_policy, may_be_for_client ? owner->unit : "");
    bool is_file = scope == LOCK_FENCE_FILE || scope == LOCK_FENCE_DESCRIPTOR;
    /* SQLite and LMDB write other files under the lock of their shared memory. */
    if (c->u.lock.is_memorys)
        l->flags |= FS_LOCK_ONE_HOST;
    else if (is_file)
        l->flags |= FS_LOCK_NO_FENCE;
    if (scope != LOCK_FENCE_HOST && (fences_files || !(l->flags & FS_LOCK_NO_FENCE)))
        l->flags |= (uint32_t)owner->number << FS_LOCK_SERVICE_SHIFT;
    if (fences_files)
        memcpy(c->u.lock.unit, owner->unit, sizeof owner->unit);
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
    uint16_t service = service_of_thread(caller, c->frontend->config.service_rules).number;
    if (service != SERVICE_ANY)
        c->fence.service = service;
    command.has_service = c->fence.is_named = true;
    command.service = c->fence.service;
    atomic_store(&c->fence.named_service, command.service);
    rc = request_encode(&c->request, &command);
    ASSERT(rc == 0); /* the command cannot be submitted otherwise */
    free(bytes);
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
        if (c->fence.number <= closed_by_locked(f, fenced))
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
    pthread_mutex_lock(&s->lock);
    if (s->held && !atomic_load(&f->stopping))
        follow_store_locked(f);
    LL_FOREACH_SAFE2(s->held, c, next, later)
    {
        c->fence.are_closes_known |= c->fence.held_ns <= known_ns;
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
        call_submit(c);
    }
}

/* Returns false if no fence applies to @c, or if it is certain to be refused. */
static bool hold(struct frontend *f, struct call *c, uint64_t now_ns)
{
    struct fence_state *s = &f->fencing;
    LOCK_UNTIL_RETURN(s);
    follow_membership_locked(f);
    if (atomic_load(&f->stopping) || c->fence.number == 0 ||
        !fences_refuse(&s->own, c->fence.service))
        return false;
    c->fence.held_ns = now_ns;
    c->fence.are_closes_known = false;
    LL_APPEND2(s->held, c, later);
    request_set_wait(&c->request, WAIT_FENCE);
    return true;
}

static void submit_with_service(struct call *c)
{
    struct frontend *f = c->frontend;
    uint64_t now_ns = clock_now_ns();
    frontend_ref(f); /* another thread may end the call as soon as it is held */
    if (hold(f, c, now_ns))
        closes_await(f, 0, now_ns, release_held); /* a different worker may have read the close */
    else
        call_submit(c);
    frontend_unref(f);
}

void fencing_submit(struct call *c)
{
    if (!atomic_load(&follow_membership(c->frontend)->is_any)) {
        call_submit(c);
        return;
    }
    name_service(c);
    submit_with_service(c);
}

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
    const struct fences own = own_fences(c->frontend, &m);
    if (m.level >= LEVEL_ELEVENTH && fences_cover(&own, c->fence.service))
        refused_handles_add(&s->refused_handles, c->fence.handle, c->fence.service);
}

bool fencing_on_result(struct call *c, int error, const struct fs_outcome **outcome)
{
    static const struct fs_outcome refused = {.error = EIO};
    struct fence_state *s = &c->frontend->fencing;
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
    return false;
}

/* ---- commands; one is pending at a time ---- */

static void on_command_done(struct request *request, int error, const struct fs_outcome *outcome)
{
    (void)error, (void)outcome; /* the next tick sees the effect, or repeats the command */
    struct frontend *f = container_of(request, struct frontend, fencing.command);
    free(request->bytes);
    atomic_store(&f->fencing.is_command_pending, false);
    frontend_unref(f);
}

static void submit_command(struct frontend *f, const struct fs_command *command)
{
    struct fence_state *s = &f->fencing;
    DEBUG_ASSERT(!atomic_load(&s->is_command_pending));
    s->command = (struct request){.complete = on_command_done};
    if (request_encode(&s->command, command) < 0)
        return;
    atomic_store(&s->is_command_pending, true);
    frontend_ref(f);
    f->config.backend.submit(f->config.backend.context, &s->command);
}

/* ---- the end of a fence ---- */

static void begin_ending(struct frontend *f)
{
    struct fence_state *s = &f->fencing;
    struct fence_ending *e = &s->ending;
    pthread_mutex_lock(&s->lock);
    follow_store_locked(f);
    e->epoch = s->epoch;
    for (uint16_t i = 0; i < s->own.count; i++) {
        if (closed_by_locked(f, s->own.services[i]) != UINT64_MAX)
            (void)fences_add(&e->services, s->own.services[i]);
    }
    pthread_mutex_unlock(&s->lock);
    if (e->services.count > 0)
        drain_begin_services(f);
}

static void submit_end(struct frontend *f, const struct fence_ending *e)
{
    uint8_t bytes[sizeof e->services.services];
    struct writer w = writer_of(bytes, sizeof bytes);
    for (uint16_t i = 0; i < e->services.count; i++)
        write_u16(&w, e->services.services[i]);
    submit_command(f, &(struct fs_command){.op = FS_FENCE_END,
                                           .epoch = e->epoch,
                                           .data = bytes,
                                           .data_size = (uint32_t)w.size});
}

static void continue_ending(struct frontend *f)
{
    struct fence_ending *e = &f->fencing.ending;
    if (!drain_has_ended_services(f))
        return;
    submit_end(f, e);
    e->services = (struct fences){0};
}

/* ---- the mount ---- */

static void on_current(struct request *request, int error, struct store_reader *reader)
{
    (void)reader;
    struct frontend *f = container_of(request, struct frontend, fencing.first_read);
    struct membership m;
    if (error == 0) {
        store_membership(f->config.store, &m);
        if (!own_fences(f, &m).needs_mount)
            atomic_store(&f->fencing.is_new_mount, false);
        atomic_store(&f->fencing.is_current, true);
    }
    frontend_unref(f);
}

void fencing_begin(struct frontend *f)
{
    struct fence_state *s = &f->fencing;
    if (f->config.resumes)
        return;
    atomic_store(&s->is_new_mount, true);
    s->first_read.run = on_current;
    frontend_ref(f);
    f->config.backend.wait(f->config.backend.context, &s->first_read, WAIT_READ_INDEX);
}

/* A store that lags can still have a fence that has ended. After a takeover, the mount also knows
 * its open locks and its cached files only once may_grant is set. */
static bool is_current(const struct frontend *f)
{
    return atomic_load(f->config.resumes ? &f->caches.may_grant : &f->fencing.is_current);
}

/* Returns true if `paxfs fence` has just stopped the mount. */
static bool follow_host_fence(struct frontend *f, const struct fences *own)
{
    struct fence_state *s = &f->fencing;
    if (!own->needs_mount)
        atomic_store(&s->is_new_mount, false);
    bool stops = own->is_host_fenced || (own->needs_mount && !atomic_load(&s->is_new_mount));
    bool was_stopped = atomic_exchange(&s->is_stopped, stops);
    if (stops && !was_stopped)
        log_event(LOG_WARN, "event=host_fenced");
    return stops && !was_stopped;
}

bool fencing_tick(struct frontend *f)
{
    struct fence_state *s = &f->fencing;
    release_held(f, 0, 0);
    if (!is_current(f))
        return false;
    pthread_mutex_lock(&s->lock);
    follow_membership_locked(f);
    bool has_locks = atomic_load(&s->is_supported) && (s->own.count || !locked_is_empty(f->locked));
    if (has_locks)
        follow_store_locked(f);
    const struct fences own = s->own;
    bool is_expired = has_locks && s->revoked_version && s->epoch == 0;
    pthread_mutex_unlock(&s->lock);
    bool has_stopped = follow_host_fence(f, &own);
    drain_tick(f);
    if (atomic_load(&s->is_command_pending))
        return has_stopped;
    if (atomic_load(&s->is_new_mount))
        submit_command(f, &(struct fs_command){.op = FS_MOUNTED});
    else if (is_expired) /* any command reopens the session, which protects its locks again */
        submit_command(f, &(struct fs_command){.op = FS_FORGET});
    else if (s->ending.services.count > 0)
        continue_ending(f);
    else if (own.count > 0)
        begin_ending(f);
    return has_stopped;
}

void fencing_stop(struct frontend *f)
{
    release_held(f, 0, 0);
}

void fencing_deinit(struct fence_state *s)
{
    ASSERT(!s->held);
    free(s->revoked);
    free(s->refused_handles.list);
    pthread_mutex_destroy(&s->refused_handles.lock);
    pthread_mutex_destroy(&s->lock);
}
