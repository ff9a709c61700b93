#include "fs/fuse/sqlite/locks.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/assert.h"
#include "fs/fuse/sqlite/format.h"
#include "fs/fuse/sqlite/frames.h"
#include "fs/store/read/lock_query.h"

enum { DEADLOCK_STEPS_MAX = 10 }; /* as on Linux */

static bool is_exclusive(const struct fs_lock *l)
{
    return l->flags & FS_LOCK_EXCLUSIVE;
}

static struct local_locks as_local(const struct fs_lock *l)
{
    uint8_t mask = sqlite_lock_mask(l);
    return (struct local_locks){l->owner, l->pid, mask, is_exclusive(l) ? mask : 0};
}

/* @l shows that its owner has the database open (fs/fuse/locks/host_memory.h). */
static bool is_open_lock(const struct frontend *f, const struct lock *l)
{
    return l->node == f->config.node_id && l->as.start == SQLITE_OPEN_BYTE &&
           (l->as.flags & (FS_LOCK_ONE_HOST | FS_LOCK_BROKEN)) == FS_LOCK_ONE_HOST;
}

/* ---- write transactions ---- */

static bool is_write_lock(const struct fs_lock *l)
{
    return is_exclusive(l) && l->start == SQLITE_WRITE_BYTE && l->end == SQLITE_WRITE_BYTE;
}

static bool covers(const struct fs_lock *l, uint64_t byte)
{
    return l->start <= byte && byte <= l->end;
}

static void find_wal(fuse_req_t fuse, uint64_t ino, const struct fs_lock *open_lock)
{
    struct frontend *f = fuse_req_userdata(fuse);
    const struct locked_key key = locked_key_of(ino, open_lock);
    uint64_t wal = locked_get_log(f->locked, key);
    if (wal == 0 && f->sqlite.is_shared_memory(&worker_self()->look, fuse_req_ctx(fuse)->pid, ino,
                                               open_lock, &wal))
        locked_set_log(f->locked, key, wal);
}

/* @named is a lock of the writer that names its service. */
static void begin_transaction(struct frontend *f, uint64_t ino, const struct fs_lock *named)
{
    const struct locked_key key = locked_key_of(ino, named);
    uint64_t wal = locked_get_log(f->locked, key);
    if (wal)
        sqlite_frames_begin(f, key, (uint16_t)(named->flags >> FS_LOCK_SERVICE_SHIFT), wal);
}

/* ---- local grants ---- */

/* An owner's own lock counts too, so that it never has a byte both locally and in the store. */
static bool interferes(const struct fs_lock *replicated, const struct fs_lock *asked)
{
    return (sqlite_lock_mask(replicated) & sqlite_lock_mask(asked)) &&
           (is_exclusive(replicated) || is_exclusive(asked) || replicated->owner == asked->owner);
}

/* No replicated request in progress interferes with @lock, as long as *@admitted stays current. */
static bool calls_permit(struct frontend *f, uint64_t ino, const struct fs_lock *lock,
                         uint64_t *admitted)
{
    LOCK_UNTIL_RETURN(&f->calls);
    const struct call *lists[] = {f->calls.waiting, f->calls.queued};
    for (size_t i = 0; i < ARRAY_COUNT(lists); i++)
        for (const struct call *c = lists[i]; c; c = c->next)
            if (c->is_lock && c->u.lock.ino == ino && interferes(&c->u.lock.as, lock))
                return false;
    *admitted = f->sqlite.admitted;
    return true;
}

struct survey {
    const struct frontend *frontend;
    const struct fs_lock *asked;
    struct fs_lock open_lock; /* of the same owner; handle 0: it has none */
    bool has_obstacle;
};

static void survey_lock(void *context, uint64_t ino, const struct lock *l, bool is_held)
{
    (void)ino;
    struct survey *s = context;
    if (is_held && is_open_lock(s->frontend, l) && l->as.owner == s->asked->owner &&
        !(l->as.flags & FS_LOCK_SILENT))
        s->open_lock = l->as;
    s->has_obstacle |= !(l->as.flags & FS_LOCK_BROKEN) && interferes(&l->as, s->asked);
}

/* SQLite trusts its own cache once it has the lock, so this must be a linearizable read. */
static bool store_permits(struct frontend *f, uint64_t ino, struct survey *s)
{
    const struct frontend_backend *backend = &f->config.backend;
    struct look *look = &worker_self()->look;
    if (backend->count_read) /* a distant host gets a lease only while it reads */
        backend->count_read(backend->context);
    bool has_lease = backend->read_may_begin(backend->context);
    if (look_begin(look) < 0)
        return false;
    int rc = store_file_locks(look->both, ino, survey_lock, s);
    bool is_current = has_lease && look_is_current(look, backend, ino) &&
                      store_read_slot(look->store) >= atomic_load(&f->sqlite.expiry_slot);
    look_end(look);
    return rc == 0 && is_current && s->open_lock.handle == s->asked->handle && !s->has_obstacle;
}

static bool take(struct frontend *f, uint64_t ino, const struct fs_lock *lock, uint64_t admitted)
{
    LOCK_UNTIL_RETURN(&f->calls);
    if (f->sqlite.admitted != admitted || f->calls.abandoned > 0)
        return false;
    return locked_take_local(f->locked, locked_key_of(ino, lock), as_local(lock));
}

/* The previous daemon has ended between take() and its reply. A replicated request could fail, and
 * would leave a lock that its owner does not know of. */
static bool was_granted(struct frontend *f, uint64_t ino, const struct fs_lock *lock)
{
    const struct frontend_backend *backend = &f->config.backend;
    struct local_locks own = locked_get_local(f->locked, locked_key_of(ino, lock));
    struct local_locks asked = as_local(lock);
    return (own.held & asked.held) == asked.held &&
           (own.exclusive & asked.held) == asked.exclusive &&
           !backend->has_heir(backend->context, call_number(f));
}

/* A replicated request leaves the lists only after the store has its lock, so the lists are checked
 * first. A resent request may be in the log already. */
bool sqlite_locks_grant(fuse_req_t fuse, uint64_t ino, const struct fs_lock *lock)
{
    struct frontend *f = fuse_req_userdata(fuse);
    struct survey survey = {.frontend = f, .asked = lock};
    uint64_t admitted;
    /* The close that frees an OFD lock is reported late, and only a replicated request awaits it.
     */
    if (!sqlite_is_transaction_lock(lock) || (lock->flags & FS_LOCK_OPEN_FILE) ||
        !locked_is_settled(f->locked, locked_key_of(ino, lock)))
        return false;
    if (worker_self()->asked.is_repeat) {
        bool is_held = was_granted(f, ino, lock);
        if (is_held)
            fuse_reply_err(fuse, 0);
        return is_held;
    }
    bool is_permitted = calls_permit(f, ino, lock, &admitted) && store_permits(f, ino, &survey);
    if (is_write_lock(lock) && survey.open_lock.handle) /* for a replicated grant too */
        find_wal(fuse, ino, &survey.open_lock);
    if (!is_permitted || doubts_find(f->caches.doubts, ino, nullptr) ||
        !take(f, ino, lock, admitted))
        return false;
    if (is_write_lock(lock))
        begin_transaction(f, ino, &survey.open_lock);
    fuse_reply_err(fuse, 0);
    sqlite_locks_wake(f); /* a shared lock may have replaced an exclusive one */
    return true;
}

bool sqlite_locks_release(struct frontend *f, uint64_t ino, const struct fs_lock *unlock)
{
    bool awaits_frames = false;
    if (!sqlite_is_transaction_lock(unlock))
        sqlite_frames_on_close(f, ino, unlock->owner);
    else if (covers(unlock, SQLITE_WRITE_BYTE))
        awaits_frames = sqlite_frames_end(f, ino, unlock->owner);
    if (covers(unlock, SQLITE_OPEN_BYTE) && unlock->handle)
        locked_set_log(f->locked, locked_key_of(ino, unlock), 0);
    uint8_t mask = sqlite_lock_mask(unlock);
    uint8_t freed = locked_free_local(f->locked, ino, unlock->owner, mask);
    if (freed)
        sqlite_locks_wake(f);
    return freed == mask && sqlite_is_transaction_lock(unlock) && !awaits_frames;
}

/* This thread may hold locks of the node, so any waiting requests continue at the next tick. */
void sqlite_locks_on_granted(struct frontend *f, uint64_t ino, const struct fs_lock *lock)
{
    (void)locked_free_local(f->locked, ino, lock->owner, sqlite_lock_mask(lock));
    if (is_write_lock(lock))
        begin_transaction(f, ino, lock);
}

/* ---- opening a database ---- */

/* SQLite rebuilds FILE-shm only if F_GETLK finds no open lock. If it has found another host's, its
 * request must fail even if that lock has just ended, because a failed host leaves an outdated
 * index. SQLite then starts again. The entry holds such a late owner between its two calls.
 *
 * The tests that a previous daemon has answered are unknown. The owner of an inherited descriptor
 * therefore counts as late until it has an entry. */
struct opener {
    struct opener *next;
    uint64_t handle, owner;
    bool is_late;
};

static bool is_inherited(const struct frontend *f, uint64_t handle)
{
    return HANDLE_NUMBER(handle) <= f->sqlite.inherited_handle;
}

/* Sets whether the owner of @lock is late. Returns the previous value, or @presumed without one. */
static bool exchange_late(struct frontend *f, const struct fs_lock *lock, bool is_late,
                          bool presumed)
{
    LOCK_UNTIL_RETURN(&f->calls);
    struct opener *o = f->sqlite.openers;
    while (o && (o->handle != lock->handle || o->owner != lock->owner))
        o = o->next;
    bool was_late = o ? o->is_late : presumed;
    if (o) {
        o->is_late = is_late;
    } else if (is_late || is_inherited(f, lock->handle)) {
        o = malloc(sizeof *o);
        ASSERT(o); /* without the entry, commits could be lost */
        *o = (struct opener){.handle = lock->handle, .owner = lock->owner, .is_late = is_late};
        LL_PREPEND(f->sqlite.openers, o);
    }
    return was_late;
}

/* The lock of a retired descriptor is about to end, and its index is in other pages. */
static void note_test(struct frontend *f, uint64_t ino, const struct fs_lock *asked,
                      const struct lock *found)
{
    bool is_late = found->node == f->config.node_id
                       ? locked_is_retired(f->locked, ino, found->as.handle)
                       : found->as.flags & FS_LOCK_ONE_HOST;
    (void)exchange_late(f, asked, is_late, false);
}

/* A descriptor that already has a lock has rebuilt the index, or has been admitted. */
static bool must_test_again(const struct call *c)
{
    struct frontend *f = c->frontend;
    const struct fs_lock *lock = &c->u.lock.as;
    if (!c->u.lock.is_memorys || lock->start != SQLITE_OPEN_BYTE)
        return false;
    bool presumed = is_inherited(f, lock->handle) &&
                    locked_look(f->locked, c->u.lock.ino, lock->handle).epoch == 0;
    return exchange_late(f, lock, false, presumed) &&
           !(lock->flags & FS_LOCK_WAIT); /* SQLite does not wait for this lock */
}

static void forget_openers(struct frontend *f, uint64_t handle)
{
    LOCK_UNTIL_RETURN(&f->calls);
    for (struct opener **at = &f->sqlite.openers, *o; (o = *at);) {
        if (o->handle == handle) {
            *at = o->next;
            free(o);
        } else {
            at = &o->next;
        }
    }
}

void sqlite_locks_on_release(struct frontend *f, uint64_t ino, uint64_t handle)
{
    forget_openers(f, handle);
    sqlite_frames_on_release(f, ino, handle);
}

void sqlite_locks_deinit(struct frontend *f)
{
    for (struct opener *o; (o = f->sqlite.openers); free(o))
        f->sqlite.openers = o->next;
}

/* ---- replicated requests ---- */

/* Returns the owner of a local lock that is in the way of @c, or 0. */
static uint64_t blocker_of(const struct call *c)
{
    return locked_find_local(c->frontend->locked, c->u.lock.ino, as_local(&c->u.lock.as)).owner;
}

static bool would_deadlock_locked(const struct call *c)
{
    const struct call *next = c;
    for (int i = 0; next && i < DEADLOCK_STEPS_MAX; i++) {
        uint64_t blocker = blocker_of(next);
        if (blocker == c->u.lock.as.owner)
            return true;
        LL_SEARCH_SCALAR2(c->frontend->sqlite.delayed, next, u.lock.as.owner, blocker, later);
    }
    return false;
}

/* Returns 0 if @c can be submitted, EINPROGRESS if it must wait, or the errno of its reply. */
static int decide_locked(struct call *c)
{
    struct frontend *f = c->frontend;
    if (!c->list || atomic_load(&f->stopping))
        return EIO;
    if (blocker_of(c)) {
        if (!(c->u.lock.as.flags & FS_LOCK_WAIT))
            return EAGAIN;
        if (!c->u.lock.awaits_local && would_deadlock_locked(c))
            return EDEADLK;
        if (!c->u.lock.awaits_local)
            call_move_locked(c, &f->calls.queued);
        c->u.lock.awaits_local = true;
        request_set_wait(&c->request, WAIT_LOCK);
        return atomic_load(&c->interrupted) ? EINTR : EINPROGRESS;
    }
    if (c->u.lock.awaits_local)
        call_move_locked(c, &f->calls.waiting);
    c->u.lock.awaits_local = false;
    /* A local unlock does not wait for the writes of a killed process, so the next lock must. */
    if (f->calls.abandoned == 0 || !sqlite_is_transaction_lock(&c->u.lock.as))
        return 0;
    request_set_wait(&c->request, WAIT_ABANDONED);
    return EINPROGRESS;
}

static void refuse(struct call *c, int error)
{
    locked_answer(c->frontend->locked, locked_key_of(c->u.lock.ino, &c->u.lock.as), 0);
    call_complete(c, error);
}

bool sqlite_locks_admit(struct call *c)
{
    struct frontend *f = c->frontend;
    const struct frontend_backend *backend = &f->config.backend;
    if (c->u.lock.is_repeat && backend->has_heir(backend->context, c->request.call))
        return true;
    if (must_test_again(c)) {
        refuse(c, EAGAIN);
        return false;
    }
    if (sqlite_lock_mask(&c->u.lock.as) == 0)
        return true;
    pthread_mutex_lock(&f->calls.lock);
    f->sqlite.admitted++;
    int verdict = decide_locked(c);
    if (verdict == EINPROGRESS)
        LL_APPEND2(f->sqlite.delayed, c, later);
    pthread_mutex_unlock(&f->calls.lock);
    if (verdict != 0 && verdict != EINPROGRESS)
        refuse(c, verdict);
    return verdict == 0;
}

static struct call *take_decided(struct frontend *f, int *verdict)
{
    LOCK_UNTIL_RETURN(&f->calls);
    for (struct call **at = &f->sqlite.delayed, *c; (c = *at); at = &c->later) {
        *verdict = decide_locked(c);
        if (*verdict == EINPROGRESS)
            continue;
        *at = c->later;
        c->later = NULL;
        return c;
    }
    return NULL;
}

void sqlite_locks_wake(struct frontend *f)
{
    int verdict;
    for (struct call *c; (c = take_decided(f, &verdict));) {
        if (verdict == 0)
            f->sqlite.submit(c);
        else
            refuse(c, verdict);
    }
}

/* ---- reports ---- */

/* Removes the first range of one type from @local, and describes it in @l. False: it has none. */
static bool take_range(struct local_locks *local, struct fs_lock *l)
{
    if (local->held == 0)
        return false;
    unsigned first = (unsigned)__builtin_ctz(local->held);
    bool is_write = local->exclusive >> first & 1;
    unsigned same = local->held & (uint8_t)(is_write ? local->exclusive : ~local->exclusive);
    l->start = SQLITE_WRITE_BYTE + first;
    l->end = l->start + (unsigned)__builtin_ctz(~(same >> first)) - 1;
    l->flags = (l->flags & FS_LOCK_SILENT) | (is_write ? FS_LOCK_EXCLUSIVE : 0);
    l->owner = local->owner;
    l->pid = local->pid;
    local->held &= (uint8_t)~sqlite_lock_mask(l);
    return true;
}

void sqlite_locks_find(struct frontend *f, uint64_t ino, const struct fs_lock *asked,
                       struct lock *found)
{
    if (asked->start == SQLITE_OPEN_BYTE)
        note_test(f, ino, asked, found);
    struct local_locks other = locked_find_local(f->locked, ino, as_local(asked));
    struct lock l = {.node = f->config.node_id};
    while (take_range(&other, &l.as))
        if (interferes(&l.as, asked) && (found->node == 0 || l.as.start < found->as.start))
            *found = l;
}

void frontend_list_local_locks(struct frontend *f, uint64_t ino, const struct lock *stored,
                               frontend_lock_fn *each, void *context)
{
    if (!is_open_lock(f, stored))
        return;
    struct local_locks own = locked_get_local(f->locked, locked_key_of(ino, &stored->as));
    for (struct lock l = *stored; take_range(&own, &l.as);)
        each(context, ino, &l, true);
}

/* False: there is no request with that @index. */
static bool describe_delayed(struct frontend *f, size_t index, uint64_t *ino, struct lock *l)
{
    LOCK_UNTIL_RETURN(&f->calls);
    const struct call *c = f->sqlite.delayed;
    while (c && index-- > 0)
        c = c->later;
    if (!c)
        return false;
    *ino = c->u.lock.ino;
    *l = (struct lock){.as = c->u.lock.as,
                       .node = f->config.node_id,
                       .time_ns = clock_wall_ns() - (clock_now_ns() - c->since_ns)};
    memcpy(l->unit, c->u.lock.unit, sizeof l->unit);
    return true;
}

void frontend_list_local_waits(struct frontend *f, frontend_lock_fn *each, void *context)
{
    uint64_t ino;
    struct lock l;
    for (size_t i = 0; describe_delayed(f, i, &ino, &l); i++)
        each(context, ino, &l, false);
}
