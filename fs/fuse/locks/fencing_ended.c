/* fs/fuse/locks/fencing_ended.c: releases the locks of ended mounts once their files are closed.
 *
 * A *round* reads these locks from the store, searches /proc on a thread of its own, and releases
 * each lock whose file no process has open. One round runs at a time. */
#include "fs/fuse/locks/fencing_internal.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/level.h"
#include "base/lock_order.h"
#include "base/log.h"
#include "fs/fuse/system/old_descriptors.h"
#include "fs/store/read/lock_query.h"

constexpr uint64_t ROUND_INTERVAL_NS = NS_PER_S; /* while no call waits for a round */

/* A lock that was revoked before its mount ended can lack FS_LOCK_ENDED: the command that sets the
 * flag may be late, and after a rejoin there is none. */
bool fencing_is_of_ended_mount(struct frontend *f, uint64_t ino, const struct lock *l)
{
    if (l->node != f->config.node_id ||
        (l->as.flags & (FS_LOCK_REVOKED | FS_LOCK_RELEASED)) != FS_LOCK_REVOKED)
        return false;
    return ((l->as.flags & FS_LOCK_ENDED) ||
            (HANDLE_NUMBER(l->as.handle) <= f->fencing.ended.last_handle &&
             store_level(f->config.store) >= LEVEL_LOST_LOCKS)) &&
           !locked_has(f->locked, locked_key_of(ino, &l->as));
}

void fencing_on_mount_ended(struct frontend *f)
{
    atomic_fetch_add(&f->fencing.ended.news, 1);
    fencing_on_unlocked(f);
}

bool fencing_may_have_ended_locks(const struct frontend *f)
{
    const struct ended_locks *e = &f->fencing.ended;
    return atomic_load(&e->news) != atomic_load(&e->settled_news) &&
           store_level(f->config.store) >= LEVEL_LOST_LOCKS;
}

/* ---- commands ---- */

/* The round ends after its thread and all its commands. */
static void end_step(struct frontend *f)
{
    struct ended_locks *e = &f->fencing.ended;
    const uint64_t began_ns = atomic_load(&e->began_ns);
    if (atomic_fetch_sub(&e->steps, 1) == 1)
        atomic_store(&e->searched_ns, began_ns);
}

struct drop {
    struct request request;
    struct frontend *frontend;
};

static void on_dropped(struct request *request, int error, const struct fs_outcome *outcome)
{
    (void)error, (void)outcome; /* the next round repeats a command that has failed */
    struct drop *drop = container_of(request, struct drop, request);
    fencing_on_unlocked(drop->frontend);
    end_step(drop->frontend);
    frontend_unref(drop->frontend);
    free(request->bytes);
    free(drop);
}

/* With the ID 0, all calls of this mount count as later than the release. */
static void submit_drop(struct frontend *f, uint64_t ino, uint64_t handle, uint32_t flags)
{
    const struct fs_command command = {
        .op = FS_LOCK_DROP, .ino = ino, .lock = {.handle = handle, .flags = flags}};
    struct drop *drop = malloc(sizeof *drop);
    ASSERT(drop);
    *drop = (struct drop){{.complete = on_dropped}, f};
    int rc = request_encode(&drop->request, &command);
    ASSERT(rc == 0);
    atomic_fetch_add(&f->fencing.ended.steps, 1);
    frontend_ref(f);
    f->config.backend.submit(f->config.backend.context, &drop->request);
}

/* ---- a round ---- */

struct round {
    struct frontend *frontend;
    struct old_file *files;
    size_t count;
    struct old_file unmarked; /* one of them whose record lacks FS_LOCK_ENDED, or zeros */
};

static void add_file(void *context, uint64_t ino, const struct lock *l, bool is_held)
{
    struct round *r = context;
    if (!is_held || !fencing_is_of_ended_mount(r->frontend, ino, l))
        return;
    const struct old_file file = {.ino = ino,
                                  .handle = l->as.handle,
                                  .locked_ns = l->time_ns,
                                  .device = l->device,
                                  .locker = (pid_t)l->as.pid,
                                  .service = lock_service(l)};
    if (!(l->as.flags & FS_LOCK_ENDED))
        r->unmarked = file;
    const struct old_file *last = r->count ? &r->files[r->count - 1] : nullptr;
    if (last && last->ino == ino && last->handle == file.handle && last->locker == file.locker &&
        last->service == file.service)
        return;
    r->files = reallocarray(r->files, r->count + 1, sizeof *r->files);
    ASSERT(r->files);
    r->files[r->count++] = file;
}

static int read_files(struct round *r)
{
    struct store_reader *reader;
    int rc = store_look(r->frontend->config.store, &reader);
    if (rc == 0) {
        rc = store_locks(reader, add_file, r);
        store_look_end(reader);
    }
    return rc;
}

/* Processes that share a descriptor can each have locks through it. The list is sorted by inode. */
static bool is_handle_open(const struct round *r, const struct old_file *closed)
{
    const struct old_file *file = closed;
    while (file > r->files && file[-1].ino == closed->ino)
        file--;
    for (; file < r->files + r->count && file->ino == closed->ino; file++) {
        if (file->holder && file->handle == closed->handle)
            return true;
    }
    return false;
}

static void report_holder(struct frontend *f, const struct old_file *held)
{
    struct fence_state *s = &f->fencing;
    LOCK_UNTIL_RETURN(s);
    if (held->holder && held->holder != s->ended.holder)
        log_event(LOG_INFO, "event=old_descriptor ino=%lu pid=%d", held->ino, (int)held->holder);
    s->ended.holder = held->holder;
    s->ended.held_ino = held->ino;
}

static void release_closed(const struct round *r)
{
    struct old_file held = {};
    for (const struct old_file *file = r->files; file < r->files + r->count; file++) {
        if (file->holder && !held.holder)
            held = *file;
        if (!file->holder && !is_handle_open(r, file))
            submit_drop(r->frontend, file->ino, file->handle, 0);
    }
    report_holder(r->frontend, &held);
    if (r->unmarked.ino) /* a daemon that takes over this mount would not recognize it */
        submit_drop(r->frontend, r->unmarked.ino, r->unmarked.handle, FS_LOCK_ENDED);
}

static void *run_round(void *frontend)
{
    struct frontend *f = frontend;
    struct ended_locks *e = &f->fencing.ended;
    const uint64_t news = atomic_load(&e->news);
    struct round r = {.frontend = f};
    int rc = read_files(&r);
    if (rc == 0 && r.count > 0)
        rc = old_descriptors_find(r.files, r.count, f->device_minor, &f->stopping);
    if (rc == 0)
        release_closed(&r);
    if (rc == 0 && r.count == 0)
        atomic_store(&e->settled_news, news);
    atomic_store(&e->searched_news, news);
    free(r.files);
    end_step(f);
    fencing_release_held(f);
    frontend_thread_ends(f);
    return nullptr;
}

void fencing_begin_round(struct frontend *f)
{
    struct ended_locks *e = &f->fencing.ended;
    uint32_t idle = 0;
    if (!atomic_compare_exchange_strong(&e->steps, &idle, 1))
        return;
    atomic_store(&e->began_ns, clock_now_ns());
    if (frontend_thread_start(f, run_round) < 0)
        atomic_store(&e->steps, 0);
}

void fencing_tick_ended(struct frontend *f)
{
    struct ended_locks *e = &f->fencing.ended;
    const uint64_t began_ns = atomic_load(&e->began_ns);
    if (atomic_load(&e->wanted_ns) > began_ns ||
        (fencing_may_have_ended_locks(f) &&
         (atomic_load(&e->news) != atomic_load(&e->searched_news) ||
          clock_now_ns() > began_ns + ROUND_INTERVAL_NS)))
        fencing_begin_round(f);
}

pid_t fencing_find_holder(struct frontend *f, uint64_t *ino)
{
    struct fence_state *s = &f->fencing;
    LOCK_UNTIL_RETURN(s);
    *ino = s->ended.held_ino;
    return s->ended.holder;
}

struct old_lock_search {
    const struct frontend *frontend;
    bool is_found;
};

/* Until the host's first command, the locks of a crashed mount are not even revoked. */
static void note_if_old(void *context, uint64_t ino, const struct lock *l, bool is_held)
{
    (void)ino;
    struct old_lock_search *search = context;
    const struct frontend *f = search->frontend;
    search->is_found |= is_held && l->node == f->config.node_id &&
                        !(l->as.flags & FS_LOCK_RELEASED) &&
                        HANDLE_NUMBER(l->as.handle) <= f->fencing.ended.last_handle;
}

bool frontend_has_old_locks(struct frontend *f)
{
    struct ended_locks *e = &f->fencing.ended;
    struct old_lock_search search = {.frontend = f};
    struct store_reader *reader;
    const bool is_current = atomic_load(&f->fencing.is_current);
    if (f->config.resumes || atomic_load(&e->has_no_old_locks) ||
        store_level(f->config.store) < LEVEL_LOST_LOCKS || store_look(f->config.store, &reader) < 0)
        return false;
    int rc = store_locks(reader, note_if_old, &search);
    store_look_end(reader);
    atomic_store(&e->has_no_old_locks, rc == 0 && is_current && !search.is_found);
    return search.is_found;
}
