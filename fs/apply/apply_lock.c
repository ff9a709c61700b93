#include <errno.h>
#include <string.h>

#include "base/assert.h"
#include "base/debug_assert.h"
#include "base/level.h"
#include "fs/apply/apply.h"
#include "fs/apply/apply_bar.h"
#include "fs/lost_locks.h"
#include "fs/store/locks.h"
#include "fs/store/members.h"
#include "fs/store/sessions.h"
#include "migrate/old_rules.h"

/* Locks ahead of the log (fs/store/claims.h): who else held something of the file, or waited for
 * it, could unlock or give up in any slot, and change what a command does. So they are changed
 * ahead only while all are this host's, and nobody waits. That stays so: a term refuses the locks
 * of others. Only the host's own session may end meanwhile, which frees locks. */

static bool has_lost_locks(const struct apply *a)
{
    return a->s->membership.level >= LEVEL_LOST_LOCKS;
}

/* The lock of the command, asked for in this slot. */
static struct lock asked(const struct apply *a)
{
    struct lock l = {.as = a->c->lock, .node = a->author, .slot = a->slot, .time_ns = a->time_ns};
    l.device = has_lost_locks(a) ? a->c->device : 0;
    if (a->c->name_size)
        memcpy(l.unit, a->c->name, a->c->name_size);
    return l;
}

static bool has_releases(const struct apply *a)
{
    return !old_rule_applies(a->s->membership.level, OLD_NO_LOCK_RELEASE);
}

/* Load the table of the command's file. In their slots unlocks do not look at claims: nobody is
 * answered by them. */
static int load(struct apply *a, struct lock_table **t)
{
    struct inode inode;
    int rc = a->term || a->c->op == FS_LOCK ? apply_inode(a, a->c->ino, &inode) : 0;
    if (rc == 0)
        rc = locks_load(a->s, a->c->ino, t);
    /* The mount learns from the store that a revoked lock is released. */
    if (rc == 0 && a->s->over && has_releases(a) && lock_table_has_revoked(*t, a->author))
        return ERESTART;
    return rc == 0 && a->term && !lock_table_is_alone(*t, a->author) ? ERESTART : rc;
}

/* ENOLCK. Others may have filled the room since a lock was granted ahead: that is let in. */
static int check_room(const struct apply *a)
{
    bool is_old = old_rule_applies(a->s->membership.level, OLD_LOCK_LIMITS);
    uint32_t file_max = is_old ? OLD_LOCKS_PER_INODE_MAX : LOCKS_PER_INODE_MAX;
    uint32_t max = is_old ? OLD_LOCKS_MAX : LOCKS_MAX;
    if (!a->term)
        return locks_check_room(a->s, file_max, max);
    int rc = locks_check_room(a->s, file_max, a->s->over ? max / 2 : UINT32_MAX);
    return rc == ENOLCK ? ERESTART : rc;
}

/* Fences the owners of the locks that were just revoked. */
static int fence_owners(struct apply *a, uint64_t ino, struct lock_table *t)
{
    struct membership *m = &a->s->membership;
    bool is_changed = false;
    uint64_t ended = 0;
    const struct lock *told = NULL;
    for (uint32_t i = 0; i < t->held_count; i++) {
        struct lock *l = &t->held[i];
        if (!(l->as.flags & FS_LOCK_REVOKED) || !(l->as.flags & FS_LOCK_SILENT))
            continue;
        l->as.flags &= ~(uint32_t)FS_LOCK_SILENT;
        if (has_lost_locks(a) && (l->as.flags & FS_LOCK_EXCLUSIVE) &&
            !(l->as.flags & FS_LOCK_RELEASED))
            l->as.flags |= FS_LOCK_BARS;
        if (l->as.flags & FS_LOCK_ENDED)
            ended = l->node;
        else if (!told || told->node != l->node || told->as.handle != l->as.handle)
            apply_emit(a, (struct fs_change){.kind = FS_LOCK_TAKEN_AWAY,
                                             .ino = ino,
                                             .nonce = l->as.handle,
                                             .node = l->node,
                                             .is_revoked = true});
        told = l;
        uint32_t seat = membership_seat(m, l->node);
        if (seat < MEMBERS_MAX && lock_is_fencing(l)) {
            /* The write buffer checks fences, so none may begin within a claim generation. The
             * exception is explained in docs/internals/locks.md, "Ended mounts". */
            DEBUG_ASSERT((l->as.flags & FS_LOCK_ENDED) || !claims_find_host(a->s->claims, l->node));
            is_changed |= fences_add(&m->members[seat].fences, lock_service(l));
            a->has_fenced = true;
        }
    }
    if (ended)
        apply_emit(a, (struct fs_change){.kind = FS_LOCK_TAKEN_AWAY, .ino = ino, .node = ended});
    m->version += is_changed;
    return is_changed ? members_put(a->s) : 0;
}

/* Grant each waiting lock that has nothing in its way any more, then store the table. */
static int grant_and_store(struct apply *a, uint64_t ino, struct lock_table *t)
{
    struct lock granted;
    while (lock_table_grant(t, a->slot, a->time_ns, &granted)) { /* each time one waits no more */
        lost_locks_on_grant(t, &granted);
        apply_emit(a, (struct fs_change){.kind = FS_LOCK_GIVEN,
                                         .ino = ino,
                                         .nonce = granted.as.id,
                                         .node = granted.node});
    }
    int rc = fence_owners(a, ino, t);
    if (rc == 0)
        rc = apply_prune_bars(a, ino, t);
    lock_table_prune(t);
    if (has_lost_locks(a))
        lost_locks_uncount(t);
    return rc ? rc : locks_store(a->s, ino);
}

static int finish(struct apply *a, uint64_t ino, struct lock_table *t)
{
    if (has_lost_locks(a)) {
        lost_locks_uncount(t);
        lost_locks_make_room(t);
    }
    int rc = check_room(a); /* before anybody is told: grants take no more */
    return rc ? rc : grant_and_store(a, ino, t);
}

static int answer(struct apply *a, enum fs_lock_verdict verdict)
{
    a->outcome->verdict = verdict;
    if (a->s->over) {
        int rc = sessions_read_epoch(a->s, a->s->txn, a->author, &a->outcome->epoch);
        return rc == 0 && a->outcome->epoch == 0 ? ERESTART : rc;
    }
    const struct session *session = session_find(a->s->sessions, a->author);
    ASSERT(session != NULL); /* it was judged */
    a->outcome->epoch = session->epoch;
    return 0;
}

static bool is_waiting(const struct lock_table *t, const struct lock *l)
{
    for (uint32_t i = 0; i < t->wait_count; i++)
        if (t->waits[i].node == l->node && t->waits[i].as.id == l->as.id)
            return true;
    return false;
}

/* A holder of a flock that asks for another kind of it first gives back what it has, as on Linux:
 * else two that share it, and each want it alone, would wait for ever. */
static void give_back(struct lock_table *t, const struct lock *l)
{
    for (uint32_t i = 0; i < t->held_count; i++) {
        const struct lock *held = &t->held[i];
        if (!lock_is_same_owner(held, l) ||
            (held->as.flags & FS_LOCK_EXCLUSIVE) == (l->as.flags & FS_LOCK_EXCLUSIVE))
            continue;
        lock_table_unlock(t, l);
        return;
    }
}

/* Programs repeat a flock to test it, which must not reset its age. Call after give_back(). */
static void keep_time(const struct lock_table *t, struct lock *l)
{
    for (uint32_t i = 0; i < t->held_count; i++)
        if (lock_is_same_owner(&t->held[i], l))
            l->time_ns = t->held[i].time_ns;
}

static void ask_host_of(struct apply *a, const struct lock *holder)
{
    apply_emit(a,
               (struct fs_change){.kind = FS_LOCK_DOUBTED, .ino = a->c->ino, .node = holder->node});
}

/* Refuse @l, which is not to wait, unless the holder may have closed the file: ask its host. */
static int try_lock(struct apply *a, struct lock_table *t, const struct lock *l,
                    enum fs_lock_verdict *verdict)
{
    const struct lock *holder = lock_table_conflict(t, l);
    *verdict = FS_LOCK_REFUSED;
    if (!lock_is_try(l) || !lock_may_be_closed(holder))
        return 0;
    lock_table_wait(t, l);
    int rc = check_room(a);
    if (rc) {
        lock_table_cancel(t, l->node, l->as.id);
        return rc < 0 ? rc : 0;
    }
    ask_host_of(a, holder);
    *verdict = FS_LOCK_QUEUED;
    return 0;
}

static int wait_for_lock(struct apply *a, struct lock_table *t, const struct lock *l,
                         enum fs_lock_verdict *verdict)
{
    *verdict = FS_LOCK_QUEUED;
    int rc = locks_check_deadlock(a->s, l);
    if (rc == 0)
        lock_table_wait(t, l);
    return rc;
}

/* Refuse @l where that changes nothing: it is answered, and not sent to the log. */
static int refuse_ahead(struct apply *a, struct lock_table *t, const struct lock *l,
                        enum fs_lock_verdict *verdict)
{
    *verdict = FS_LOCK_REFUSED;
    bool is_change = (l->as.flags & (FS_LOCK_WAIT | FS_LOCK_FLOCK)) ||
                     lock_may_be_closed(lock_table_conflict(t, l));
    return is_change || !a->s->over ? ERESTART : 0;
}

int apply_lock(struct apply *a)
{
    struct lock_table *t;
    struct lock l = asked(a);
    uint64_t ino = a->c->ino;
    int rc = load(a, &t);
    if (rc)
        return rc;
    if (lock_table_is_broken(t, l.node, l.as.handle) ||
        (has_releases(a) && lock_table_awaits_release(t, &l)))
        return EIO;
    if (is_waiting(t, &l))
        return answer(a, FS_LOCK_QUEUED);
    if (l.as.flags & FS_LOCK_FLOCK)
        give_back(t, &l);
    if ((l.as.flags & FS_LOCK_FLOCK) &&
        !old_rule_applies(a->s->membership.level, OLD_FLOCK_GETS_NEW_TIME))
        keep_time(t, &l);
    enum fs_lock_verdict verdict = FS_LOCK_GRANTED;
    if (lock_table_take(t, &l)) {
        lost_locks_on_grant(t, &l);
    } else {
        if (a->term)
            rc = refuse_ahead(a, t, &l, &verdict);
        else
            rc = (l.as.flags & FS_LOCK_WAIT ? wait_for_lock : try_lock)(a, t, &l, &verdict);
        if (rc)
            return rc;
    }
    rc = finish(a, ino, t);
    return rc ? rc : answer(a, verdict);
}

int apply_unlock(struct apply *a)
{
    struct lock_table *t;
    struct lock l = asked(a);
    int rc = load(a, &t);
    if (rc)
        return rc;
    lock_table_unlock(t, &l);
    if (has_releases(a))
        lock_table_release(t, &l);
    rc = finish(a, a->c->ino, t);
    if (rc)
        return rc;
    return answer(a, lock_table_has(t, l.node, l.as.handle) ? 0 : FS_LOCK_NOTHING_LEFT);
}

int apply_lock_leave(struct apply *a)
{
    struct lock_table *t;
    struct lock l = asked(a);
    int rc = load(a, &t);
    if (rc)
        return rc;
    l.as.start = 0;
    l.as.end = LOCK_END_MAX;
    if (has_releases(a))
        lock_table_release(t, &l);
    lock_table_leave(t, &l);
    return finish(a, a->c->ino, t);
}

int apply_lock_drop(struct apply *a)
{
    struct lock_table *t;
    int rc = load(a, &t);
    if (rc || a->c->lock.handle == 0)
        return rc;
    if (a->c->lock.flags & FS_LOCK_ENDED) {
        if (a->term) /* it can add a fence */
            return ERESTART;
        lost_locks_end_mount(t, a->author, a->c->lock.handle);
    } else if (has_releases(a)) {
        lock_table_release_handle(t, a->author, a->c->lock.handle, a->c->lock.id);
    }
    lock_table_drop(t, a->author, a->c->lock.handle);
    return finish(a, a->c->ino, t);
}

int apply_lock_cancel(struct apply *a)
{
    struct lock_table *t;
    int rc = locks_load(a->s, a->c->ino, &t);
    if (rc || !lock_table_cancel(t, a->author, a->c->lock.id))
        return rc;
    rc = finish(a, a->c->ino, t);
    return rc ? rc : answer(a, FS_LOCK_CANCELLED);
}

/* True: at some moment since @l was asked for, another owner did hold what it tries to get. */
static bool is_refused(const struct apply *a, const struct lock *l, const struct lock *holder)
{
    return holder->node == a->author || holder->slot > l->slot || !lock_may_be_closed(holder);
}

int apply_lock_stands(struct apply *a)
{
    struct lock_table *t;
    int rc = locks_load(a->s, a->c->ino, &t);
    if (rc)
        return rc;
    for (uint32_t i = t->wait_count; i-- > 0;) {
        const struct lock l = t->waits[i], *holder = lock_table_conflict(t, &l);
        if (!lock_is_try(&l) || l.slot > a->c->slot || !holder)
            continue;
        if (!is_refused(a, &l, holder)) {
            ask_host_of(a, holder);
            continue;
        }
        lock_table_cancel(t, l.node, l.as.id);
        apply_emit(a,
                   (struct fs_change){
                       .kind = FS_LOCK_DENIED, .ino = a->c->ino, .nonce = l.as.id, .node = l.node});
    }
    return finish(a, a->c->ino, t);
}

static void tell_broken(struct apply *a, const struct lock_table *t, uint64_t node)
{
    for (uint32_t i = 0; i < t->held_count; i++) {
        const struct lock *l = &t->held[i];
        if ((l->as.flags & (FS_LOCK_BROKEN | FS_LOCK_REVOKED)) == FS_LOCK_BROKEN &&
            (node == 0 || l->node == node))
            apply_emit(a, (struct fs_change){.kind = FS_LOCK_TAKEN_AWAY,
                                             .ino = a->c->ino,
                                             .nonce = l->as.handle,
                                             .node = l->node});
    }
}

int apply_lock_break(struct apply *a)
{
    struct inode inode;
    struct lock_table *t;
    /* Whoever has claimed the file may have changed it ahead, through the handle of a lock: so an
     * operator's command waits for any host's term. */
    struct apply operators = *a;
    operators.author = 0;
    int rc = apply_inode(&operators, a->c->ino, &inode);
    if (rc == 0 || rc == ESTALE)
        rc = locks_load(a->s, a->c->ino, &t);
    if (rc)
        return rc;
    a->outcome->offset = lock_table_break(t, a->c->node);
    lost_locks_lift_bars(t, a->c->node);
    tell_broken(a, t, a->c->node);
    return finish(a, a->c->ino, t);
}

int apply_check_handle(struct apply *a)
{
    struct lock_table *t;
    int rc = locks_load(a->s, a->c->ino, &t);
    if (rc)
        return rc;
    return lock_table_is_broken(t, a->author, a->c->through) ? EIO : 0;
}

int apply_locks_change(struct apply *a, uint64_t node, lock_change_fn *change, uint64_t argument)
{
    uint64_t ino = 0;
    int rc;
    while ((rc = locks_next(a->s, node, &ino)) == 0) {
        struct lock_table *t;
        rc = locks_load(a->s, ino, &t);
        if (rc == 0) {
            change(t, node, argument);
            rc = grant_and_store(a, ino, t); /* the locks of a host that returns need no room */
        }
        if (rc)
            return rc;
        ino++;
    }
    return rc == -ENOENT ? 0 : rc;
}
