#include "fs/fuse/tables/locked.h"

#include <errno.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdlib.h>

#include <utlist.h>

#include "base/assert.h"
#include "base/scoped_lock.h"

enum { BUCKETS = 4093 }; /* a prime, so that inode numbers with any stride spread */

/* The owner in an entry by which all handles up to its own fail (locked_retire()). The kernel never
 * uses this number. */
#define EVERYBODY UINT64_MAX

struct entry {
    struct entry *prev, *next;
    struct entry *next_pid_lock;
    uint32_t asking;          /* requests under way */
    uint64_t lost_at;         /* `revocations` at the last one; UINT64_MAX: broken by an operator */
    uint64_t log;             /* see locked_get_log() */
    struct takeover_lock *is; /* in memory that is kept, or `own` */
    struct takeover_lock own;
};

struct locked {
    pthread_mutex_t lock;
    struct entry *buckets[BUCKETS]; /* by inode number */
    struct entry *pid_locks;        /* linked by next_pid_lock */
    size_t next_taken;              /* the bucket at which locked_take() continues */
    _Atomic uint32_t count;         /* of entries: mostly 0, and then nobody takes the lock */
    _Atomic uint32_t retired_count; /* of entries of EVERYBODY */
    _Atomic bool has_notices;       /* false: no entry is relied on */
    uint64_t ended;                 /* the sessions up to this one have */
    _Atomic uint64_t revocations;   /* counts the calls of locked_break() */
    struct takeover_mount *kept;    /* NULL: nobody comes after this daemon */
};

struct locked *locked_new(struct takeover_mount *kept)
{
    struct locked *l = calloc(1, sizeof *l);
    if (!l)
        return NULL;
    l->kept = kept;
    pthread_mutex_init(&l->lock, NULL);
    return l;
}

/* ---- entries; the lock is held ---- */

static struct entry *skip_to(struct entry *e, uint64_t ino)
{
    while (e && e->is->ino != ino)
        e = e->next;
    return e;
}

static struct entry *first_of(struct locked *l, uint64_t ino)
{
    return skip_to(l->buckets[ino % BUCKETS], ino);
}

/* The next entry of the same file. */
static struct entry *next_of(const struct entry *e)
{
    return skip_to(e->next, e->is->ino);
}

static struct entry *find_entry(struct locked *l, struct locked_key key)
{
    struct entry *e = first_of(l, key.ino);
    while (e && (e->is->owner != key.owner || e->is->handle != key.handle))
        e = next_of(e);
    return e;
}

static void link_entry(struct locked *l, struct entry *e)
{
    DL_APPEND(l->buckets[e->is->ino % BUCKETS], e);
    if (HANDLE_IS_PID_LOCK(e->is->handle))
        LL_PREPEND2(l->pid_locks, e, next_pid_lock);
    atomic_fetch_add(&l->count, 1);
    atomic_fetch_add(&l->retired_count, e->is->owner == EVERYBODY);
    if (e->is->notice == LOCK_NOTICED)
        atomic_store(&l->has_notices, true);
}

static void remove_entry(struct locked *l, struct entry *e)
{
    DL_DELETE(l->buckets[e->is->ino % BUCKETS], e);
    if (HANDLE_IS_PID_LOCK(e->is->handle))
        LL_DELETE2(l->pid_locks, e, next_pid_lock);
    atomic_fetch_sub(&l->retired_count, e->is->owner == EVERYBODY);
    e->is->local = 0;
    atomic_store(&e->is->ino, 0);
    atomic_store(&e->is->is_taken, false);
    free(e);
    atomic_fetch_sub(&l->count, 1);
}

/* A free place in what is kept. A former frontend that hangs may still give some back. NULL: there
 * is none. */
static struct takeover_lock *take_place(struct takeover_mount *kept, uint64_t handle)
{
    for (size_t i = 0; i < KEPT_LOCKS_MAX; i++) { /* handles count up: mostly the first is free */
        struct takeover_lock *is = &kept->locks[(handle + i) % KEPT_LOCKS_MAX];
        bool is_taken = false;
        if (atomic_compare_exchange_strong(&is->is_taken, &is_taken, true))
            return is;
    }
    return NULL;
}

static struct entry *add_entry(struct locked *l, struct locked_key key)
{
    struct entry *e = calloc(1, sizeof *e);
    if (!e)
        return NULL;
    e->is = l->kept ? take_place(l->kept, key.handle) : &e->own;
    if (!e->is) {
        free(e);
        return NULL;
    }
    e->is->owner = key.owner;
    e->is->handle = key.handle;
    e->is->epoch = 0;
    e->is->local = 0;
    e->is->is_told = e->is->is_lost = false;
    e->is->notice = LOCK_UNNOTICED;
    atomic_store(&e->is->ino, key.ino);
    link_entry(l, e);
    return e;
}

/* ---- locks ---- */

struct locked_key locked_key_of(uint64_t ino, const struct fs_lock *l)
{
    if (l->flags & FS_LOCK_PROBE) /* holds nothing, so it has no entry */
        return (struct locked_key){0};
    return (struct locked_key){ino, l->flags & FS_LOCK_FLOCK ? 0 : l->owner, l->handle};
}

bool locked_is_empty(struct locked *l)
{
    return atomic_load(&l->count) == 0;
}

bool locked_is_closed_by(struct locked *l, uint64_t ino, uint64_t owner, uint64_t handle)
{
    if (locked_is_empty(l))
        return false;
    LOCK_UNTIL_RETURN(l);
    for (const struct entry *e = first_of(l, ino); e; e = next_of(e))
        if (owner ? e->is->owner == owner : e->is->handle == handle)
            return true;
    return false;
}

int locked_ask(struct locked *l, struct locked_key key)
{
    LOCK_UNTIL_RETURN(l);
    struct entry *e = find_entry(l, key);
    if (!e)
        e = add_entry(l, key);
    if (e)
        e->asking++;
    return e ? 0 : -ENOMEM;
}

void locked_answer(struct locked *l, struct locked_key key, uint64_t epoch)
{
    LOCK_UNTIL_RETURN(l);
    struct entry *e = find_entry(l, key);
    if (!e) /* it was closed meanwhile */
        return;
    e->asking -= e->asking > 0;
    if (e->is->epoch == 0)
        e->is->epoch = epoch;
    e->is->is_lost |= epoch != 0 && epoch <= l->ended;
    if (e->is->epoch == 0 && e->asking == 0)
        remove_entry(l, e);
}

void locked_tell(struct locked *l, struct locked_key key)
{
    LOCK_UNTIL_RETURN(l);
    struct entry *e = find_entry(l, key);
    if (e)
        e->is->is_told = true;
}

bool locked_is_told(struct locked *l, struct locked_key key)
{
    LOCK_UNTIL_RETURN(l);
    /* Locks of a process count through any handle, a flock (owner 0) through this one. */
    for (const struct entry *e = first_of(l, key.ino); e; e = next_of(e))
        if (e->is->owner == key.owner && (key.owner || e->is->handle == key.handle) &&
            e->is->is_told)
            return true;
    return false;
}

bool locked_is_only_request(struct locked *l, struct locked_key key)
{
    uint32_t asking = 0;
    LOCK_UNTIL_RETURN(l);
    for (const struct entry *e = first_of(l, key.ino); e; e = next_of(e)) {
        if (e->is->owner != key.owner)
            continue;
        if (e->is->epoch != 0)
            return false;
        asking += e->asking;
    }
    return asking == 1;
}

bool locked_has(struct locked *l, struct locked_key key)
{
    LOCK_UNTIL_RETURN(l);
    return find_entry(l, key) != NULL;
}

void locked_nothing_left(struct locked *l, uint64_t ino, uint64_t handle)
{
    LOCK_UNTIL_RETURN(l);
    for (const struct entry *e = first_of(l, ino); e; e = next_of(e))
        if (e->is->handle == handle && e->asking > 0)
            return;
    for (struct entry *e = first_of(l, ino), *next; e; e = next) {
        next = next_of(e);
        if (e->is->handle == handle && !e->is->is_lost && !e->is->local)
            remove_entry(l, e);
    }
}

bool locked_has_valid(struct locked *l, uint64_t ino)
{
    LOCK_UNTIL_RETURN(l);
    for (const struct entry *e = first_of(l, ino); e; e = next_of(e))
        if (e->is->epoch && !e->is->is_lost && e->is->owner != EVERYBODY)
            return true;
    return false;
}

bool locked_has_owner(struct locked *l, uint64_t ino, uint64_t owner)
{
    LOCK_UNTIL_RETURN(l);
    for (const struct entry *e = first_of(l, ino); e; e = next_of(e))
        if (e->is->owner == owner)
            return true;
    return false;
}

/* Remove the entries of @owner or, where that is 0, of @handle. False: there were none. */
static bool forget(struct locked *l, uint64_t ino, uint64_t owner, uint64_t handle)
{
    if (atomic_load(&l->count) == 0)
        return false;
    LOCK_UNTIL_RETURN(l);
    bool had = false;
    for (struct entry *e = first_of(l, ino), *next; e; e = next) {
        next = next_of(e);
        if (e->is->owner == EVERYBODY || (owner ? e->is->owner != owner : e->is->handle != handle))
            continue;
        had = true;
        /* A lock that another thread asks for comes after this close, and is to be closed too. */
        if (!owner || e->asking == 0)
            remove_entry(l, e);
    }
    return had;
}

bool locked_leave(struct locked *l, uint64_t ino, uint64_t owner)
{
    return owner != 0 && forget(l, ino, owner, 0);
}

bool locked_drop(struct locked *l, uint64_t ino, uint64_t handle)
{
    return forget(l, ino, 0, handle);
}

bool locked_take(struct locked *l, struct locked_key *key)
{
    LOCK_UNTIL_RETURN(l);
    if (atomic_load(&l->count) == 0)
        return false;
    while (!l->buckets[l->next_taken])
        l->next_taken = (l->next_taken + 1) % BUCKETS;
    struct entry *e = l->buckets[l->next_taken];
    *key = (struct locked_key){e->is->ino, e->is->owner, e->is->handle};
    remove_entry(l, e);
    return true;
}

void locked_free(struct locked *l)
{
    struct locked_key key;
    if (!l)
        return;
    while (locked_take(l, &key)) {
    }
    pthread_mutex_destroy(&l->lock);
    free(l);
}

/* ---- local locks ---- */

static struct local_locks local_of(const struct entry *e)
{
    if (!e || e->is->is_lost)
        return (struct local_locks){0};
    uint16_t masks = e->is->local;
    return (struct local_locks){e->is->owner, e->is->local_pid, (uint8_t)masks,
                                (uint8_t)(masks >> 8)};
}

static uint16_t pack_masks(uint8_t held, uint8_t exclusive)
{
    return (uint16_t)(exclusive << 8 | held);
}

static struct local_locks find_local(struct locked *l, uint64_t ino, struct local_locks asked)
{
    for (const struct entry *e = first_of(l, ino); e; e = next_of(e)) {
        struct local_locks other = local_of(e);
        if (other.owner != asked.owner &&
            ((other.held & asked.exclusive) || (other.exclusive & asked.held)))
            return other;
    }
    return (struct local_locks){0};
}

bool locked_is_settled(struct locked *l, struct locked_key key)
{
    LOCK_UNTIL_RETURN(l);
    const struct entry *e = find_entry(l, key);
    return e && e->is->is_told && e->asking == 0;
}

bool locked_take_local(struct locked *l, struct locked_key key, struct local_locks asked)
{
    LOCK_UNTIL_RETURN(l);
    struct entry *own = find_entry(l, key);
    if (!own || own->is->is_lost || find_local(l, key.ino, asked).held)
        return false;
    uint16_t others = (uint16_t)~pack_masks(asked.held, asked.held);
    own->is->local_pid = asked.pid;
    own->is->local = (own->is->local & others) | pack_masks(asked.held, asked.exclusive);
    for (struct entry *e = first_of(l, key.ino); e; e = next_of(e))
        if (e != own && e->is->owner == key.owner)
            e->is->local &= others;
    return true;
}

uint8_t locked_free_local(struct locked *l, uint64_t ino, uint64_t owner, uint8_t mask)
{
    uint8_t freed = 0;
    if (mask == 0 || locked_is_empty(l))
        return 0;
    LOCK_UNTIL_RETURN(l);
    for (struct entry *e = first_of(l, ino); e; e = next_of(e))
        if (e->is->owner == owner)
            freed |= (uint8_t)atomic_fetch_and(&e->is->local, (uint16_t)~pack_masks(mask, mask));
    return freed & mask;
}

struct local_locks locked_find_local(struct locked *l, uint64_t ino, struct local_locks asked)
{
    LOCK_UNTIL_RETURN(l);
    return find_local(l, ino, asked);
}

struct local_locks locked_get_local(struct locked *l, struct locked_key key)
{
    LOCK_UNTIL_RETURN(l);
    return local_of(find_entry(l, key));
}

uint64_t locked_get_log(struct locked *l, struct locked_key key)
{
    LOCK_UNTIL_RETURN(l);
    const struct entry *e = find_entry(l, key);
    return e ? e->log : 0;
}

void locked_set_log(struct locked *l, struct locked_key key, uint64_t log)
{
    LOCK_UNTIL_RETURN(l);
    struct entry *e = find_entry(l, key);
    if (e)
        e->log = log;
}

/* ---- PID locks ---- */

bool locked_has_pid_lock(struct locked *l, uint64_t dir)
{
    LOCK_UNTIL_RETURN(l);
    const struct entry *e = l->pid_locks;
    while (e && dir && e->is->ino != dir)
        e = e->next_pid_lock;
    return e != NULL;
}

size_t locked_list_pid_locks(struct locked *l, uint64_t dir, struct locked_key **keys)
{
    size_t count = 0;
    *keys = NULL;
    LOCK_UNTIL_RETURN(l);
    for (const struct entry *e = l->pid_locks; e; e = e->next_pid_lock) {
        if (e->is->epoch == 0 || (dir && e->is->ino != dir))
            continue;
        *keys = reallocarray(*keys, count + 1, sizeof **keys);
        ASSERT(*keys);
        (*keys)[count++] = (struct locked_key){e->is->ino, e->is->owner, e->is->handle};
    }
    return count;
}

/* ---- fences ---- */

struct locked_fence locked_look(struct locked *l, uint64_t ino, uint64_t handle)
{
    struct locked_fence fence = {0};
    if (atomic_load(&l->count) == 0)
        return fence;
    LOCK_UNTIL_RETURN(l);
    for (const struct entry *e = first_of(l, ino); e; e = next_of(e)) {
        const struct takeover_lock *is = e->is;
        fence.is_lost |= is->owner == EVERYBODY && handle != 0 && HANDLE_NUMBER(handle) <= is->handle;
        if (is->owner == EVERYBODY || is->handle != handle)
            continue;
        fence.is_locked = true;
        fence.is_lost |= is->is_lost;
        if (is->epoch && (fence.epoch == 0 || is->epoch < fence.epoch))
            fence.epoch = is->epoch;
    }
    return fence;
}

void locked_lose(struct locked *l, uint64_t epoch)
{
    LOCK_UNTIL_RETURN(l);
    if (epoch != UINT64_MAX && epoch > l->ended)
        l->ended = epoch;
    for (size_t i = 0; i < BUCKETS; i++)
        for (struct entry *e = l->buckets[i]; e; e = e->next)
            e->is->is_lost |= e->is->epoch != 0 && e->is->epoch <= epoch;
}

void locked_break(struct locked *l, uint64_t ino, uint64_t handle, uint32_t flags)
{
    LOCK_UNTIL_RETURN(l);
    uint64_t count = atomic_fetch_add(&l->revocations, 1) + 1;
    for (struct entry *e = first_of(l, ino); e; e = next_of(e)) {
        if (e->is->handle != handle)
            continue;
        e->is->is_lost = true;
        e->is->local = 0;
        if (e->lost_at != UINT64_MAX && !(flags & FS_LOCK_RELEASED))
            e->lost_at = flags & FS_LOCK_REVOKED ? count : UINT64_MAX;
    }
}

uint64_t locked_revocations(struct locked *l)
{
    return atomic_load(&l->revocations);
}

void locked_renew(struct locked *l, struct locked_key key, uint64_t revocations)
{
    LOCK_UNTIL_RETURN(l);
    for (struct entry *e = first_of(l, key.ino); e; e = next_of(e)) {
        bool is_own = e->is->handle == key.handle || (key.owner && e->is->owner == key.owner);
        if (e->is->is_lost && is_own && e->lost_at <= revocations && e->is->epoch > l->ended) {
            e->is->is_lost = false;
            e->is->notice = LOCK_UNNOTICED;
        }
    }
}

/* ---- lost databases ---- */

static struct entry *find_retirement(struct locked *l, uint64_t ino)
{
    struct entry *e = first_of(l, ino);
    while (e && e->is->owner != EVERYBODY)
        e = next_of(e);
    return e;
}

void locked_retire(struct locked *l, uint64_t ino, uint64_t last_handle)
{
    LOCK_UNTIL_RETURN(l);
    struct entry *e = find_retirement(l, ino);
    const struct locked_key key = {ino, EVERYBODY, last_handle};
    if (!e)
        e = add_entry(l, key);
    if (!e) { /* there is no room for the next daemon */
        e = calloc(1, sizeof *e);
        ASSERT(e);
        e->own = (struct takeover_lock){.ino = ino, .owner = EVERYBODY};
        e->is = &e->own;
        link_entry(l, e);
    }
    e->is->handle = last_handle;
    e->is->is_told = e->is->is_lost = true;
    e->is->epoch = 1; /* locked_restore() omits an entry without one */
    for (e = first_of(l, ino); e; e = next_of(e))
        e->is->local = 0;
}

bool locked_is_retired(struct locked *l, uint64_t ino, uint64_t handle)
{
    if (atomic_load(&l->retired_count) == 0)
        return false;
    LOCK_UNTIL_RETURN(l);
    const struct entry *e = find_retirement(l, ino);
    return e && HANDLE_NUMBER(handle) <= e->is->handle;
}

void locked_end_retirement(struct locked *l, uint64_t ino, uint64_t last_handle)
{
    if (atomic_load(&l->retired_count) == 0)
        return;
    LOCK_UNTIL_RETURN(l);
    struct entry *e = find_retirement(l, ino);
    if (e && e->is->handle <= last_handle)
        remove_entry(l, e);
}

bool locked_awaits_notice(struct locked *l, struct locked_key key)
{
    LOCK_UNTIL_RETURN(l);
    const struct entry *e = find_entry(l, key);
    return e && !(e->is->is_lost && e->is->notice != LOCK_UNNOTICED);
}

void locked_notice(struct locked *l, struct locked_key key, uint32_t pid, uint8_t parts)
{
    LOCK_UNTIL_RETURN(l);
    struct entry *e = find_entry(l, key);
    if (!e)
        return;
    if (!e->is->is_lost)
        e->lost_at = atomic_fetch_add(&l->revocations, 1) + 1;
    atomic_store(&l->has_notices, true);
    e->is->lost_pid = pid;
    e->is->relied_on = parts;
    e->is->is_lost = true;
    e->is->notice = LOCK_NOTICED;
}

static bool is_relied_on(const struct entry *e)
{
    return e->is->is_lost && e->is->notice == LOCK_NOTICED && e->is->relied_on;
}

void locked_give_up(struct locked *l, uint64_t ino, uint64_t owner, uint8_t parts)
{
    if (!atomic_load(&l->has_notices))
        return;
    LOCK_UNTIL_RETURN(l);
    for (struct entry *e = first_of(l, ino); e; e = next_of(e))
        if (e->is->owner == owner)
            e->is->relied_on &= (uint8_t)~parts;
}

bool locked_relies_on_lost(struct locked *l, uint64_t ino, const struct fs_lock *lock)
{
    if (!atomic_load(&l->has_notices))
        return false;
    LOCK_UNTIL_RETURN(l);
    for (const struct entry *e = first_of(l, ino); e; e = next_of(e))
        if (e->is->owner == lock->owner && is_relied_on(e))
            return true;
    return false;
}

/* Also clears `has_notices`, so that this search ends with the last lost lock. */
static bool has_any_lost_process(struct locked *l, bool (*has_thread)(pid_t, pid_t), pid_t thread)
{
    bool has_notices = false;
    for (size_t i = 0; i < BUCKETS; i++) {
        for (const struct entry *e = l->buckets[i]; e; e = e->next) {
            if (is_relied_on(e) && has_thread((pid_t)e->is->lost_pid, thread))
                return true;
            has_notices |= is_relied_on(e);
        }
    }
    atomic_store(&l->has_notices, has_notices);
    return false;
}

bool locked_has_lost_process(struct locked *l, uint64_t ino, bool (*has_thread)(pid_t, pid_t),
                             pid_t thread)
{
    if (!atomic_load(&l->has_notices))
        return false;
    LOCK_UNTIL_RETURN(l);
    if (ino == 0)
        return has_any_lost_process(l, has_thread, thread);
    for (const struct entry *e = first_of(l, ino); e; e = next_of(e))
        if (is_relied_on(e) && has_thread((pid_t)e->is->lost_pid, thread))
            return true;
    return false;
}

/* ---- of a former daemon ---- */

int locked_restore(struct locked *l)
{
    for (size_t i = 0; i < KEPT_LOCKS_MAX; i++) {
        struct takeover_lock *is = &l->kept->locks[i];
        /* A PID lock never has the flag, so a daemon that could not end it gives it back. */
        bool is_told = is->is_told || HANDLE_IS_PID_LOCK(is->handle);
        if (is->ino == 0 || !is_told || is->epoch == 0) {
            /* Whoever still waits for its first lock asks again. */
            atomic_store(&is->ino, 0);
            atomic_store(&is->is_taken, false);
            continue;
        }
        struct entry *e = calloc(1, sizeof *e);
        if (!e)
            return -ENOMEM;
        e->is = is;
        link_entry(l, e);
    }
    return 0;
}
