#include "fs/fuse/frontend.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/utsname.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/limits.h"
#include "base/lock_order.h"
#include "base/log.h"
#include "base/wait.h"
#include "fs/fuse/access_times.h"
#include "fs/fuse/ops/changed_bytes.h"
#include "fs/fuse/frontend_call.h"
#include "fs/fuse/locks/fencing.h"
#include "fs/fuse/locks/frontend_closes.h"
#include "fs/fuse/frontend_device.h"
#include "fs/fuse/frontend_internal.h"
#include "fs/fuse/frontend_cache.h"
#include "fs/fuse/locks/frontend_lock.h"
#include "fs/fuse/frontend_ops.h"
#include "fs/fuse/locks/host_memory.h"
#include "fs/fuse/locks/lock_yield.h"
#include "fs/fuse/locks/lost_databases.h"
#include "fs/fuse/locks/pid_locks.h"
#include "fs/fuse/ops/append.h"
#include "fs/fuse/ops/rights.h"
#include "fs/fuse/ops/shared_pages.h"
#include "fs/fuse/settle.h"
#include "fs/fuse/frontend_pseudo.h"
#include "fs/fuse/session/takeover_resume.h"
#include "fs/fuse/session/dispatch.h"
#include "fs/fuse/session/fallback.h"
#include "fs/fuse/session/library.h"
#include "fs/fuse/session/outage.h"
#include "fs/fuse/session/overdue.h"
#include "fs/fuse/sqlite/frames.h"
#include "fs/fuse/sqlite/locks.h"
#include "fs/fuse/sqlite/turns.h"
#include "fs/fuse/tables/page_bases.h"

#define STOP_WAIT_MS 1000 /* for threads that hang in the kernel or in the node */
#define CALL_BITS    48   /* of the kernel's numbers for the calls of one mount */
#define STOP_WAKE_MS 10   /* between two wake-ups of a worker that reads the device */

/* ---- life ---- */

static void frontend_free(struct frontend *f)
{
    ASSERT(!f->calls.waiting && !f->calls.queued && !f->calls.unlocks);
    if (f->locked)
        locks_end(f);
    locked_free(f->locked);
    sqlite_locks_deinit(f);
    sqlite_turns_deinit(f);
    sqlite_frames_free(f->sqlite.frames);
    pseudo_free_texts(&f->pseudo);
    notify_free(f->inodes.notify);
    work_pool_free(f->caches.dropper.pool);
    queue_deinit(&f->caches.dropper.resumes);
    queue_deinit(&f->pid_locks.tasks);
    if (f->session)
        fuse_session_destroy(f->session);
    lookups_free(f->caches.lookups);
    kcache_free(f->caches.names);
    settle_deinit(f);
    access_times_deinit(f);
    closes_deinit(&f->closes);
    fencing_deinit(&f->fencing);
    uring_guard_deinit(&f->uring_guard);
    open_files_free(f->open_files);
    page_bases_free(f->caches.bases);
    overlaps_deinit(&f->caches.overlaps);
    lost_pages_deinit(&f->lost_pages);
    if (!f->session) /* otherwise the session has closed it */
        close(f->config.fuse_fd);
    pthread_mutex_destroy(&f->served.lock);
    pthread_mutex_destroy(&f->calls.lock);
    pthread_mutex_destroy(&f->lock_queue.lock);
    pthread_mutex_destroy(&f->database_names.lock);
    pthread_mutex_destroy(&f->replay.lock);
    pthread_mutex_destroy(&f->pseudo.lock);
    pthread_mutex_destroy(&f->threads.lock);
    pthread_cond_destroy(&f->threads.ended);
    pthread_cond_destroy(&f->threads.resumed);
    free((char *)f->config.mountpoint);
    free(f);
}

/* ---- session ---- */

static void on_releasedir(fuse_req_t fuse, fuse_ino_t ino, struct fuse_file_info *dir)
{
    (void)ino, (void)dir;
    fuse_reply_err(fuse, 0);
}

static int session_new(struct frontend *f)
{
    struct fuse_lowlevel_ops *ops = &f->handlers;
    frontend_read_ops(ops);
    frontend_readdir_ops(ops);
    frontend_xattr_ops(ops);
    frontend_change_ops(ops);
    frontend_sync_ops(ops);
    frontend_lock_ops(ops);
    ops->releasedir = on_releasedir;
    ops->retrieve_reply = kernel_on_retrieved;
    ops->access = dispatch_diverted;
    return library_begin(f);
}

/* ---- threads ---- */

static void worker_end(struct worker *w)
{
    struct frontend *f = w->frontend;
    free(w->buffer.mem);
    look_deinit(&w->look);
    pthread_mutex_lock(&f->threads.lock);
    w->ended = true;
    pthread_mutex_unlock(&f->threads.lock);
    frontend_thread_ends(f);
}

/* The descriptor gives no more requests: umount, abort, or something worse. */
static void tell_unmounted(struct frontend *f, int error)
{
    if (atomic_load(&f->stopping) || atomic_exchange(&f->unmounted, true))
        return;
    log_event(LOG_INFO, "event=unmounted error=%d", error);
    f->config.backend.unmounted(f->config.backend.context);
}

static void *worker_main(void *context)
{
    struct worker *w = context;
    struct frontend *f = w->frontend;
    int rc = -EINTR;
    worker_begin(w);
    if (w == &f->workers[0] && f->config.resumes)
        resume_repeats(w);
    worker_park(w);
    while (!atomic_load(&f->stopping) && (rc > 0 || rc == -EINTR || rc == -EAGAIN)) {
        if (atomic_load(&f->threads.is_paused))
            worker_park(w);
        rc = dispatch_next(w);
        if (rc > 0 && w != &f->workers[0] && linger_stand_by(&f->linger))
            continue;
        if (rc > 0 && requests_have_replied()) /* else the node needs the processor, for that call */
            (void)linger_at(&f->linger, f->config.fuse_fd);
    }
    tell_unmounted(f, rc);
    worker_end(w);
    return NULL;
}

static int worker_start(struct frontend *f, struct worker *w)
{
    w->frontend = f;
    int rc = look_init(&w->look, f->config.store, f->config.layer);
    if (rc < 0)
        return rc;
    (void)frontend_thread_begins(f);
    rc = -pthread_create(&w->thread, NULL, worker_main, w);
    if (rc < 0)
        worker_end(w);
    return rc;
}

static void *notify_main(void *context)
{
    struct frontend *f = context;
    frontend_thread_leave_files(f);
    notify_run(f->inodes.notify, f->session);
    frontend_thread_ends(f);
    return NULL;
}

static int start_threads(struct frontend *f)
{
    int rc = frontend_thread_start(f, notify_main);
    if (rc == 0)
        rc = dropper_start(f);
    if (rc == 0)
        rc = pid_locks_start(f);
    if (rc == 0)
        frontend_threads_await_files(f, 2);
    for (; rc == 0 && f->worker_count < f->config.workers; f->worker_count += rc == 0)
        rc = worker_start(f, &f->workers[f->worker_count]);
    return rc;
}

/* Calls, and open files, have numbers of their own: the cluster knows locks by them. */
static void begin_numbers(struct frontend *f)
{
    static _Atomic uint64_t own_mounts, own_handles; /* where no other daemon follows */
    struct takeover_mount *kept = f->config.kept;
    _Atomic uint64_t *mounts = kept ? &kept->mounts : &own_mounts;
    f->handles = kept ? &kept->handles : &own_handles;
    if (!f->config.resumes)
        atomic_fetch_add(mounts, 1);
    f->sqlite.inherited_handle = atomic_load(f->handles);
    /* Revoked locks outlive a reboot, and their handles must not be taken for new ones. */
    if (atomic_load(f->handles) == 0)
        atomic_store(f->handles, HANDLE_NUMBER(clock_wall_ns() / 1000) / 2);
    f->calls_from = atomic_load(mounts) << CALL_BITS;
}

/* Takes over what the last daemon knew of the mount. 0 or -errno. */
static int resume(struct frontend *f)
{
    int rc = locked_restore(f->locked);
    if (rc == 0)
        rc = resume_session(f);
    if (rc != 0)
        return rc;
    f->mount = inode_refs_resume(f->config.inodes, f->config.kept);
    /* Until the dentries that the previous daemon granted have expired. */
    kcache_block_all(f->caches.names, f->config.vacated_ns ? f->config.vacated_ns : clock_now_ns());
    unlocks_hold(&f->calls); /* what was under way must not come after the lock that guarded it */
    atomic_store(&f->calls.has_heirs, true);
    locks_follow_losses(f);
    return 0;
}

int frontend_start(const struct frontend_config *config, struct frontend **out)
{
    ASSERT(config->workers > 0);
    struct frontend *f = calloc(1, sizeof(*f) + config->workers * sizeof(f->workers[0]));
    if (!f) {
        close(config->fuse_fd);
        return -ENOMEM;
    }
    f->config = *config;
    f->kernel.kept = config->kept ? &config->kept->init : NULL;
    f->kernel.uring_probe = config->uring_probe;
    struct utsname system;
    f->kernel.forgets_names =
        uname(&system) == 0 && name_probe_allows_caching(config->name_probe, system.release);
    f->inodes.refs = config->inodes;
    f->config.mountpoint = strdup(config->mountpoint);
    f->locked = locked_new(config->kept);
    f->sqlite.submit = fencing_submit;
    f->sqlite.on_result = fencing_on_result;
    f->sqlite.is_shared_memory = host_memory_is_asked;
    f->sqlite.frames = sqlite_frames_new(config, sqlite_locks_wake);
    atomic_init(&f->refs, 1);
    f->free = frontend_free;
    pthread_mutex_init(&f->snapshot_use.lock, NULL);
    pthread_mutex_init(&f->access_times.lock, NULL);
    pthread_mutex_init(&f->served.lock, NULL);
    pthread_mutex_init(&f->calls.lock, NULL);
    pthread_mutex_init(&f->closes.lock, NULL);
    lock_order_set(&f->closes.lock, LOCK_CLOSES);
    pthread_mutex_init(&f->fencing.refused_handles.lock, NULL);
    pthread_mutex_init(&f->fencing.lock, NULL);
    lock_order_set(&f->fencing.lock, LOCK_FENCES);
    pthread_mutex_init(&f->lock_queue.lock, NULL);
    pthread_mutex_init(&f->database_names.lock, NULL);
    pthread_mutex_init(&f->replay.lock, NULL);
    f->replay.wake_fd = -1;
    pthread_mutex_init(&f->pseudo.lock, NULL);
    f->pseudo.started_ns = clock_wall_ns();
    pthread_mutex_init(&f->threads.lock, NULL);
    wait_init(&f->threads.ended);
    wait_init(&f->threads.resumed);
    f->caches.dropper.pool = work_pool_new();
    queue_init(&f->caches.dropper.resumes, SIZE_MAX, SIZE_MAX); /* bounded by the calls that wait */
    queue_init(&f->pid_locks.tasks, SIZE_MAX, SIZE_MAX);
    f->threads.has_repeats = config->resumes;
    if (config->kept && !config->resumes) /* a failed takeover may have left it set */
        atomic_store(&config->kept->is_quiet, false);
    begin_numbers(f);

    f->inodes.notify = notify_new();
    f->caches.lookups = lookups_new();
    f->caches.renamed_dirs.kernel = &f->inodes;
    pthread_mutex_init(&f->caches.renamed_dirs.lock, NULL);
    f->caches.names = kcache_new();
    f->inodes.has_aliases = config->resumes;
    f->caches.may_grant = !config->resumes;
    uring_guard_init(&f->uring_guard);
    f->open_files = open_files_new(config->open_files, config->resumes);
    overlaps_init(&f->caches.overlaps, config->resumes);
    f->caches.dropper.await_queue = shared_pages_await_queue;

    bool has_all = settle_init(f) && f->config.mountpoint && f->open_files && f->caches.lookups && f->caches.names &&
                   f->locked && f->inodes.notify && f->caches.dropper.pool &&
                   f->sqlite.frames;
    has_all &= changed_bytes_init(f);
    has_all &= lost_pages_init(&f->lost_pages, config->lost_pages, config->resumes) == 0;
    int rc = has_all ? 0 : -ENOMEM;
    if (rc == 0 && config->resumes)
        f->device_minor = config->kept->device_minor;
    else if (rc == 0)
        rc = device_minor(f->config.mountpoint, &f->device_minor);
    if (rc == 0 && config->kept)
        config->kept->device_minor = f->device_minor;
    if (rc == 0)
        rc = session_new(f);
    if (rc == 0 && config->resumes)
        rc = resume(f);
    else if (rc == 0)
        f->mount = inode_refs_begin(config->inodes, config->kept);
    if (rc < 0) {
        frontend_unref(f);
        return rc;
    }
    fencing_begin(f);
    fallback_begin(f);
    /* Signals are for the thread that waits for them, not for these; but for the one that a thread
     * brings upon itself, by reading what the disk does not give (fs/store/lmdb/fault.h). */
    sigset_t all, before;
    sigfillset(&all);
    sigdelset(&all, SIGBUS);
    sigdelset(&all, SIGSEGV); /* its handler notes the crash for the next daemon */
    pthread_sigmask(SIG_SETMASK, &all, &before);
    rc = start_threads(f);
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (rc < 0) {
        frontend_stop(f);
        return rc;
    }
    *out = f;
    return 0;
}

/* True when all have ended. If the connection could not be aborted, a notification may wait for a
 * lock whose owner waits for a reply. Its thread cannot be killed and keeps the connection open, so
 * requests must be answered until it has ended. */
static bool end_threads(struct frontend *f)
{
    for (int waited_ms = 0; waited_ms < STOP_WAIT_MS; waited_ms += STOP_WAKE_MS) {
        for (uint32_t i = 0; i < f->worker_count; i++)
            worker_wake(&f->workers[i]);
        struct timespec until = wait_deadline(STOP_WAKE_MS * NS_PER_MS);
        device_fail_requests(f->config.fuse_fd, STOP_WAKE_MS);
        int rc = 0;
        pthread_mutex_lock(&f->threads.lock);
        while (f->threads.count > 0 && rc == 0)
            rc = wait_until(&f->threads.ended, &f->threads.lock, &until);
        bool ended = f->threads.count == 0;
        pthread_mutex_unlock(&f->threads.lock);
        if (ended)
            return true;
    }
    return false;
}

bool frontend_has_news(const struct frontend *f)
{
    return doubts_are_active(f->caches.doubts) || notify_is_busy(f->inodes.notify);
}

bool frontend_has_ended(const struct frontend *f)
{
    return atomic_load(&f->unmounted);
}

bool frontend_is_mounted(const struct frontend *f)
{
    uint32_t minor;
    return device_is_connected(f->config.fuse_fd) &&
           device_minor(f->config.mountpoint, &minor) == 0 && minor == f->device_minor;
}

/* While the kernel has the session the device's minor is ours. Afterwards it may be that of the
 * next mount, even at the same place. */
static void end_session(struct frontend *f)
{
    if (!device_is_connected(f->config.fuse_fd))
        return;
    device_detach(f->config.mountpoint, f->device_minor);
    device_abort(f->device_minor);
}

/* The workers are parked. An open request need not be in a list: a thread removes its call before
 * it replies, or before it makes the request wait again. */
static enum frontend_pause judge_calls(struct frontend *f)
{
    LOCK_UNTIL_RETURN(&f->calls);
    uint32_t queued = 0;
    for (const struct call *c = f->calls.queued; c; c = c->next)
        queued++;
    /* The pause holds the notification that would unblock a directory. Waiting for the block to
     * expire gains nothing if the kernel can resend, because the next daemon blocks it again. */
    for (const struct call *c = f->calls.waiting; c && frontend_can_repeat(f); c = c->next)
        queued += c->awaits_gate;
    if (atomic_load(&f->open_requests) > queued)
        return FRONTEND_ANSWERS;
    return queued > 0 ? FRONTEND_WAITS : FRONTEND_QUIET;
}

enum frontend_pause frontend_pause(struct frontend *f, bool on)
{
    /* A notice may wait for a call that no worker has read yet, and its thread outlives SIGKILL. */
    bool is_told = notify_hold(f->inodes.notify, on);
    if (on && (!is_told || atomic_load(&f->caches.dropper.count) > 0) &&
        !atomic_load(&f->threads.is_paused))
        return FRONTEND_ANSWERS;
    atomic_store(&f->threads.is_paused, on);
    if (on)
        settle_on_pause(f);
    bool are_parked = workers_park(f);
    enum frontend_pause pause = are_parked ? judge_calls(f) : FRONTEND_ANSWERS;
    if (f->config.kept) /* at the end of a pause workers go on, be it that all are still parked */
        atomic_store(&f->config.kept->is_quiet, on && pause == FRONTEND_QUIET);
    return pause;
}

bool frontend_can_repeat(const struct frontend *f)
{
    return f->kernel.can_repeat;
}

bool frontend_stop(struct frontend *f)
{
    atomic_store(&f->stopping, true);
    replay_state_wake(&f->replay);
    calls_fail(&f->calls, 0, 0);
    lock_yield_tick(f);
    sqlite_locks_wake(f);
    sqlite_turns_tick(f);
    sqlite_frames_stop(f);
    fencing_stop(f);
    outage_stop(f);
    notify_stop(f->inodes.notify);
    work_pool_close(f->caches.dropper.pool);
    queue_close(&f->pid_locks.tasks);
    end_session(f);
    bool all_ended = end_threads(f);
    if (!all_ended)
        log_event(LOG_WARN, "event=frontend_threads_left connection=%u", f->device_minor);
    for (uint32_t i = 0; i < f->worker_count; i++) {
        if (all_ended)
            pthread_join(f->workers[i].thread, NULL);
        else /* one that hangs keeps its reference to @f */
            pthread_detach(f->workers[i].thread);
    }
    access_times_stop(f);
    /* Requests that the node still has keep @f alive, but not the mount. */
    (void)device_blind(f->config.fuse_fd);
    inode_refs_end(f->config.inodes, f->mount);
    frontend_unref(f);
    return all_ended;
}

/* ---- from the node ---- */

void frontend_before_foreign_change(struct frontend *f, const struct fs_change *change)
{
    if (change->is_moved_dir) {
        /* A lookup can find the new name before frontend_on_change() runs, and must know of the
         * move (fs/fuse/ops/node_ids.h). That function records the move again, because a lookup of
         * the old name can have cleared the record meanwhile. */
        inode_refs_moved(f->config.inodes, change->ino, change->parent);
        return;
    }
    settle_on_change(f, change, false);
    if (change->kind == FS_RIGHTS_SET) {
        rights_on_change(change->ino);
        return;
    }
    /* Also if the kernel does not hold it: a reply with the old size may be under way. */
    doubted_sizes_add(&f->doubted_sizes, change->ino);
    changed_bytes_before_change(f, change);
}

void frontend_before_install(struct frontend *f)
{
    settle_all(f, false);
    doubted_sizes_set_limit(&f->doubted_sizes, UINT64_MAX);
}

void frontend_on_change(struct frontend *f, const struct fs_change *change)
{
    /* News to our own kernel. The rest it did itself. */
    bool is_foreign = change->author != f->config.node_id || f->caches.is_unawaited;
    switch (change->kind) {
    case FS_ENTRY_GONE:
        kcache_on_removed(f->caches.names, change->slot);
        if (is_foreign && change->is_moved_dir)
            inode_refs_moved(f->config.inodes, change->ino, change->parent);
        /* A local change removes the dentry under only one node ID of the directory. */
        if (!is_foreign && !inode_refs_has_alias(f->config.inodes, change->parent))
            return;
        kernel_remove_name(&f->inodes, change);
        if (change->is_renamed_dir)
            renamed_dirs_add(&f->caches.renamed_dirs, change);
        return;
    case FS_RIGHTS_SET:
    case FS_DATA:
        if (is_foreign)
            settle_on_change(f, change, true);
        return;
    case FS_MTIME_SET: /* the kernel would take its cached listing for current */
        if (is_foreign && S_ISDIR(change->attr.mode) && inode_refs_holds(f->config.inodes, change->ino))
            (void)notify_inode(f->inodes.notify, inode_refs_node(f->config.inodes, change->ino));
        return;
    case FS_ORPHANED:
        lost_databases_on_orphaned(f, change->ino);
        return;
    case FS_ADOPTED:
    case FS_DIGEST:
        return;
    case FS_LOCK_DOUBTED:
        if (!pid_locks_on_doubt(f, change))
            locks_on_change(f, change);
        return;
    case FS_LOCK_GIVEN:
    case FS_LOCK_DENIED:
    case FS_LOCKS_LOST:
    case FS_LOCK_TAKEN_AWAY:
        locks_on_change(f, change);
        return;
    }
}

void frontend_on_stopped(struct frontend *f)
{
    calls_fail(&f->calls, 0, 0);
    frontend_recall(f);
    frontend_on_installed(f);
    locks_settle(f); /* an unlock may be among the lost changes */
}

void frontend_on_installed(struct frontend *f)
{
    atomic_fetch_add(&f->caches.installs,
                     1); /* before the list, which a sweep may not have filled yet */
    kcache_block_all(f->caches.names, clock_now_ns()); /* which names are others nobody tells */
    settle_all(f, true);
    doubts_on_announced(f->caches.doubts, store_applied(f->config.store));
    locks_on_installed(f);
    append_on_installed(f);
    uint64_t *inos;
    size_t count;
    if (inode_refs_list(f->config.inodes, &inos, &count) < 0) {
        log_event(LOG_WARN, "event=notices_dropped why=no_memory");
        return;
    }
    for (size_t i = 0; i < count; i++)
        if (notify_inode(f->inodes.notify, inode_refs_node(f->config.inodes, inos[i])) < 0)
            log_event(LOG_WARN, "event=notice_dropped ino=%lu", inos[i]);
    free(inos);
}

void frontend_tick(struct frontend *f, uint64_t now_ns)
{
    /* This host, or its daemon, stood still: the kernel may have begun to count late. */
    if (f->caches.last_tick_ns && now_ns - f->caches.last_tick_ns > KCACHE_TIMEOUT_NS)
        frontend_recall(f);
    f->caches.last_tick_ns = now_ns;
    frontend_cache_wake(f);
    doubts_tick(f->caches.doubts, now_ns);
    fallback_tick(f, now_ns);
    overdue_tick(f, now_ns);
    if (f->config.timeo_ns > 0)
        calls_fail(&f->calls, now_ns, f->config.timeo_ns);
    if (atomic_load(&f->calls.has_heirs) &&
        !f->config.backend.has_heirs(f->config.backend.context)) {
        atomic_store(&f->calls.has_heirs, false);
        unlocks_let_go(&f->calls);
    }
    calls_interrupt(&f->calls, now_ns);
    locks_interrupt(f);
    lock_yield_tick(f);
    sqlite_locks_wake(f);
    sqlite_turns_tick(f);
    pid_locks_tick(f);
    closes_tick(f);
    access_times_tick(f, now_ns);
    changed_bytes_tick(f, now_ns);
    if (fencing_tick(f))
        frontend_on_stopped(f);
}

void frontend_used_snapshots(struct frontend *f, struct pin_set *set)
{
    snapshot_use_collect(&f->snapshot_use, clock_now_ns(), set);
}

void frontend_view(struct frontend *f, struct frontend_view *view)
{
    *view = (struct frontend_view){.inodes_known = inode_refs_count(f->config.inodes),
                                   .requests = atomic_load(&f->requests),
                                   .notify_queued = notify_count(f->inodes.notify)};
    view->fence_refusals = atomic_load(&f->fencing.refused_count);
    view->old_holder = fencing_find_holder(f, &view->old_ino);
    view->is_fenced = atomic_load(&f->fencing.is_stopped) || fencing_is_mount_fenced(f);
    view->has_fallen_back = has_fallen_back(f);
    view->is_taken_over = f->config.resumes;
    view->kernel.is_known = atomic_load(&f->kernel.has_reply);
    if (view->kernel.is_known) {
        view->kernel.caches_names = f->kernel.forgets_names;
        view->kernel.has_probed_names = f->config.name_probe != NAME_PROBE_UNKNOWN;
        view->kernel.can_repeat = f->kernel.can_repeat;
        view->kernel.maps_direct = f->kernel.maps_direct;
    }
    calls_view(&f->calls, view);
}
