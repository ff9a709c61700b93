/* fs/fuse/locks/fencing.c: ends fences, and stops the mount of a fenced host. */
#include "fs/fuse/locks/fencing.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/debug_assert.h"
#include "base/lock_order.h"
#include "base/log.h"
#include "fs/fuse/locks/drain.h"
#include "fs/fuse/locks/fencing_internal.h"
#include "fs/fuse/locks/frontend_lock.h"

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
    fencing_follow_store_locked(f);
    e->epoch = s->epoch;
    for (uint16_t i = 0; i < s->own.count; i++) {
        if (fencing_closed_by_locked(f, s->own.services[i]) != UINT64_MAX)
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

static void *end_dead_locks(void *frontend)
{
    locks_end_dead(frontend);
    frontend_thread_ends(frontend);
    return NULL;
}

static void on_current(struct request *request, int error, struct store_reader *reader)
{
    (void)reader;
    struct frontend *f = container_of(request, struct frontend, fencing.first_read);
    struct membership m;
    if (error == 0) {
        store_membership(f->config.store, &m);
        if (!fencing_own_fences(f, &m).needs_mount)
            atomic_store(&f->fencing.is_new_mount, false);
        atomic_store(&f->fencing.is_current, true);
        (void)frontend_thread_start(f, end_dead_locks);
    }
    frontend_unref(f);
}

void fencing_begin(struct frontend *f)
{
    struct fence_state *s = &f->fencing;
    fencing_on_mount_ended(f);
    if (f->config.resumes) {
        fencing_on_revoked(f, 0);
        return;
    }
    s->ended.last_handle = atomic_load(f->handles);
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

static bool stops_mount(const struct fences *own, bool is_new_mount)
{
    return own->is_host_fenced || (own->needs_mount && !is_new_mount);
}

bool fencing_is_mount_fenced(struct frontend *f)
{
    struct membership m;
    if (!is_current(f))
        return false;
    /* Read before the membership, because the flag is cleared after `needs_mount`. */
    bool is_new_mount = atomic_load(&f->fencing.is_new_mount);
    store_membership(f->config.store, &m);
    const struct fences own = fencing_own_fences(f, &m);
    return stops_mount(&own, is_new_mount);
}

/* Returns true if `paxfs fence` has just stopped the mount. */
static bool follow_host_fence(struct frontend *f, const struct fences *own)
{
    struct fence_state *s = &f->fencing;
    if (!own->needs_mount)
        atomic_store(&s->is_new_mount, false);
    bool stops = stops_mount(own, atomic_load(&s->is_new_mount));
    bool was_stopped = atomic_exchange(&s->is_stopped, stops);
    if (stops && !was_stopped)
        log_event(LOG_WARN, "event=host_fenced");
    return stops && !was_stopped;
}

bool fencing_tick(struct frontend *f)
{
    struct fence_state *s = &f->fencing;
    fencing_release_held(f);
    fencing_tick_ended(f);
    if (!is_current(f))
        return false;
    pthread_mutex_lock(&s->lock);
    fencing_follow_membership_locked(f);
    bool has_locks = s->own.count || !locked_is_empty(f->locked);
    if (has_locks)
        fencing_follow_store_locked(f);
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
    fencing_release_held(f);
}

void fencing_deinit(struct fence_state *s)
{
    ASSERT(!s->held);
    free(s->revoked);
    free(s->refused_handles.list);
    pthread_mutex_destroy(&s->refused_handles.lock);
    pthread_mutex_destroy(&s->lock);
}
