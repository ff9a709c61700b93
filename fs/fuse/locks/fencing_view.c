/* fs/fuse/locks/fencing_view.c: tracks this host's fences and revoked locks. */
#include "fs/fuse/locks/fencing_internal.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/level.h"
#include "base/lock_order.h"
#include "base/log.h"
#include "fs/fuse/locks/refused_handles.h"
#include "fs/store/read/lock_query.h"

struct fences fencing_own_fences(const struct frontend *f, const struct membership *m)
{
    uint32_t seat = membership_seat(m, f->config.node_id);
    return seat < MEMBERS_MAX ? m->members[seat].fences : (struct fences){0};
}

void fencing_follow_membership_locked(struct frontend *f)
{
    struct fence_state *s = &f->fencing;
    struct membership m;
    lock_order_assert_held(LOCK_FENCES);
    if (store_membership_version(f->config.store) == atomic_load(&s->version))
        return;
    store_membership(f->config.store, &m);
    s->own = fencing_own_fences(f, &m);
    atomic_store(&s->freed_epoch, s->own.freed_epoch);
    atomic_store(&s->is_any, fences_exist(&s->own));
    atomic_store(&s->version, m.version);
}

struct fence_state *fencing_follow_membership(struct frontend *f)
{
    struct fence_state *s = &f->fencing;
    if (store_membership_version(f->config.store) == atomic_load(&s->version))
        return s;
    LOCK_UNTIL_RETURN(s);
    fencing_follow_membership_locked(f);
    return s;
}

uint64_t fencing_freed_epoch(struct frontend *f)
{
    return atomic_load(&fencing_follow_membership(f)->freed_epoch);
}

uint64_t fencing_bind(struct frontend *f, uint64_t lock_epoch)
{
    bool survives = lock_epoch && lock_epoch > fencing_freed_epoch(f);
    return survives ? 0 : lock_epoch;
}

static void add_revoked(void *context, uint64_t ino, const struct lock *l, bool is_held)
{
    struct frontend *f = context;
    struct fence_state *s = &f->fencing;
    if (!is_held || l->node != f->config.node_id || !lock_is_fencing(l))
        return;
    bool is_ended = fencing_is_of_ended_mount(f, ino, l);
    if (is_ended && !fencing_may_have_ended_locks(f)) /* as after a rise of the feature level */
        atomic_fetch_add(&s->ended.news, 1);
    s->revoked = reallocarray(s->revoked, s->revoked_count + 1, sizeof *s->revoked);
    ASSERT(s->revoked);
    s->revoked[s->revoked_count++] =
        (struct revoked_lock){locked_key_of(ino, &l->as), lock_service(l),
                              l->as.flags & FS_LOCK_RELEASED ? l->as.id : UINT64_MAX, is_ended};
}

/* Reads the epoch and the revoked locks in one transaction. Within an epoch, the locks change only
 * together with the membership, or with a call of fencing_on_unlocked(). */
void fencing_follow_store_locked(struct frontend *f)
{
    struct fence_state *s = &f->fencing;
    struct store_reader *reader;
    uint64_t epoch = 0;
    fencing_follow_membership_locked(f);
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

uint64_t fencing_closed_by_locked(struct frontend *f, uint16_t service)
{
    struct fence_state *s = &f->fencing;
    uint64_t last = s->revoked_version ? 0 : UINT64_MAX;
    for (size_t i = 0; last != UINT64_MAX && i < s->revoked_count; i++) {
        const struct revoked_lock *l = &s->revoked[i];
        if (!fence_covers(service, l->service))
            continue;
        uint64_t close = l->is_ended || locked_has(f->locked, l->key)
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
    if (locked_is_closed_by(f->locked, ino, owner, handle))
        fencing_on_lock_closed(f, ino, call_number(f));
}

void fencing_on_lock_closed(struct frontend *f, uint64_t ino, uint64_t number)
{
    _Atomic uint64_t *latest = &f->fencing.closes[ino % FENCE_CLOSE_BUCKETS];
    uint64_t seen = atomic_load(latest);
    while (seen < number && !atomic_compare_exchange_weak(latest, &seen, number)) {
    }
}

void fencing_on_unlocked(struct frontend *f)
{
    atomic_store(&f->fencing.has_unlocked, true);
}

/* ---- descriptors that a bar refuses (fs/apply/apply_bar.h) ---- */

static void note_loss(void *frontend, uint64_t ino)
{
    struct frontend *f = frontend;
    atomic_store(&f->fencing.losses[ino % FENCE_LOSS_BUCKETS], atomic_load(f->handles));
}

void fencing_on_revoked(struct frontend *f, uint64_t ino)
{
    struct store_reader *reader;
    if (store_level(f->config.store) < LEVEL_LOST_LOCKS)
        return;
    if (ino) {
        note_loss(f, ino);
        (void)atomic_compare_exchange_strong(&f->fencing.barred[ino % FENCE_BAR_BUCKETS],
                                             &(uint64_t){ino}, 0); /* this is a new bar */
    } else if (store_look(f->config.store, &reader) == 0) {
        (void)store_barred_files(reader, f->config.node_id, note_loss, f);
        store_look_end(reader);
    }
}

bool fencing_precedes_loss(const struct frontend *f, uint64_t ino, uint64_t handle)
{
    return ino && handle &&
           HANDLE_NUMBER(handle) <= atomic_load(&f->fencing.losses[ino % FENCE_LOSS_BUCKETS]);
}

void fencing_on_barred(struct frontend *f, uint64_t ino)
{
    if (atomic_exchange(&f->fencing.barred[ino % FENCE_BAR_BUCKETS], ino) != ino)
        log_event(LOG_WARN, "event=file_barred ino=%lu", ino);
}

uint32_t frontend_find_barred(struct frontend *f, uint64_t *first_ino)
{
    uint32_t count = 0;
    for (size_t i = 0; i < FENCE_BAR_BUCKETS; i++) {
        struct store_reader *reader;
        const uint64_t ino = atomic_load(&f->fencing.barred[i]);
        if (ino == 0 || store_look(f->config.store, &reader) < 0)
            continue;
        if (store_is_barred(reader, f->config.node_id, ino) > 0 && count++ == 0)
            *first_ino = ino;
        store_look_end(reader);
    }
    return count;
}
