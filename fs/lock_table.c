#include "fs/lock_table.h"

#include <string.h>

#include "base/assert.h"
#include "base/debug_assert.h"
#include "consensus/state/fences.h"

/* ---- two locks ---- */

static bool is_flock(const struct lock *l)
{
    return l->as.flags & FS_LOCK_FLOCK;
}

static bool is_exclusive(const struct lock *l)
{
    return l->as.flags & FS_LOCK_EXCLUSIVE;
}

static bool is_broken(const struct lock *l)
{
    return l->as.flags & FS_LOCK_BROKEN;
}

static bool is_silent(const struct lock *l)
{
    return l->as.flags & FS_LOCK_SILENT;
}

static bool is_released(const struct lock *l)
{
    return l->as.flags & FS_LOCK_RELEASED;
}

static bool awaits_release(const struct lock *l)
{
    return (l->as.flags & FS_LOCK_REVOKED) && !is_released(l);
}

/* No descriptor of the current mount has such a lock. Commands of the ended mount can still follow
 * from an inherited write buffer, and must have the outcomes that they had there. */
static bool is_ended(const struct lock *l)
{
    return l->as.flags & FS_LOCK_ENDED;
}

static void revoke_lock(struct lock *l)
{
    l->as.flags |= FS_LOCK_BROKEN | FS_LOCK_REVOKED | FS_LOCK_SILENT;
}

uint16_t lock_service(const struct lock *l)
{
    return (uint16_t)(l->as.flags >> FS_LOCK_SERVICE_SHIFT);
}

bool lock_is_fencing(const struct lock *l)
{
    return (l->as.flags & (FS_LOCK_REVOKED | FS_LOCK_NO_FENCE)) == FS_LOCK_REVOKED;
}

bool lock_is_spent(const struct lock *l)
{
    return is_released(l) && !lock_is_fencing(l);
}

static bool survives_close(const struct lock *l)
{
    return lock_is_fencing(l) || is_released(l);
}

static bool overlaps(const struct lock *a, const struct lock *b)
{
    return a->as.start <= b->as.end && b->as.start <= a->as.end;
}

bool lock_is_same_owner(const struct lock *a, const struct lock *b)
{
    if (a->node != b->node || is_flock(a) != is_flock(b))
        return false;
    return is_flock(a) ? a->as.handle == b->as.handle : a->as.owner == b->as.owner;
}

bool lock_conflicts(const struct lock *a, const struct lock *b)
{
    return is_flock(a) == is_flock(b) && (is_exclusive(a) || is_exclusive(b)) && overlaps(a, b) &&
           !is_broken(a) && !is_broken(b) && !lock_is_same_owner(a, b);
}

bool lock_may_be_closed(const struct lock *l)
{
    return l->as.flags & (FS_LOCK_FLOCK | FS_LOCK_OPEN_FILE);
}

bool lock_is_try(const struct lock *l)
{
    return (l->as.flags & (FS_LOCK_TRY | FS_LOCK_WAIT)) == FS_LOCK_TRY;
}

/* ---- what is held ---- */

static void remove_at(struct lock *list, uint32_t *count, uint32_t index)
{
    ASSERT(index < *count);
    --*count;
    memmove(&list[index], &list[index + 1], (*count - index) * sizeof list[0]);
}

static void add_held(struct lock_table *t, const struct lock *l)
{
    ASSERT(t->held_count < sizeof t->held / sizeof t->held[0]);
    ASSERT(l->as.start <= l->as.end);
    t->held[t->held_count++] = *l;
}

uint32_t lock_table_size(const struct lock_table *t)
{
    return t->held_count + LOCK_WAIT_COST * t->wait_count;
}

uint32_t lock_table_cost(const struct lock_table *t)
{
    uint32_t cost = lock_table_size(t);
    for (uint32_t i = 0; i < t->held_count; i++)
        cost -= (t->held[i].as.flags & FS_LOCK_UNCOUNTED) != 0;
    return cost;
}

const struct lock *lock_table_conflict(const struct lock_table *t, const struct lock *l)
{
    for (uint32_t i = 0; i < t->held_count; i++)
        if (!is_silent(&t->held[i]) && lock_conflicts(&t->held[i], l))
            return &t->held[i];
    return NULL;
}

/* The locks of one owner never overlap each other, so at most one of them is split in two. */
void lock_table_unlock(struct lock_table *t, const struct lock *l)
{
    uint32_t i = 0, count = t->held_count;
    while (i < count) {
        struct lock left = t->held[i], right = left;
        if (!lock_is_same_owner(&left, l) || !overlaps(&left, l) || is_broken(&left) ||
            left.as.id > l->as.id) {
            i++;
            continue;
        }
        remove_at(t->held, &t->held_count, i);
        count--;
        if (left.as.start < l->as.start) {
            left.as.end = l->as.start - 1;
            add_held(t, &left);
        }
        if (right.as.end > l->as.end) {
            right.as.start = l->as.end + 1;
            add_held(t, &right);
        }
    }
}

/* Two locks of one owner, through one handle, could be one if they touch. */
static bool touches(const struct lock *a, const struct lock *b)
{
    return lock_is_same_owner(a, b) && is_exclusive(a) == is_exclusive(b) && !is_broken(a) &&
           a->as.handle == b->as.handle &&
           (a->as.end + 1 == b->as.start || b->as.end + 1 == a->as.start);
}

/* One lock has one id: an unlock that was asked for between the two would free too much, or, as it
 * is here, too little. So they stay apart until that costs too much. */
static void join(struct lock_table *t, struct lock *l)
{
    if (t->held_count < LOCKS_APART_MAX)
        return;
    uint32_t i = 0;
    while (i < t->held_count) {
        const struct lock *other = &t->held[i];
        if (!touches(other, l)) {
            i++;
            continue;
        }
        if (other->as.start < l->as.start)
            l->as.start = other->as.start;
        else
            l->as.end = other->as.end;
        if (other->as.id > l->as.id)
            l->as.id = other->as.id;
        remove_at(t->held, &t->held_count, i);
    }
}

static void revoke_conflicts(struct lock_table *t, const struct lock *l)
{
    struct lock wanted = *l;
    if (l->as.flags & FS_LOCK_ONE_HOST)
        wanted.as.flags |= FS_LOCK_EXCLUSIVE;
    for (uint32_t i = 0; i < t->held_count; i++)
        if (is_silent(&t->held[i]) && lock_conflicts(&t->held[i], &wanted))
            revoke_lock(&t->held[i]);
}

/* Hold @l in place of all that its owner held of that range, whatever the ids. */
static void hold(struct lock_table *t, const struct lock *l)
{
    revoke_conflicts(t, l);
    if (l->as.flags & FS_LOCK_PROBE)
        return;
    struct lock whole = *l;
    whole.as.id = UINT64_MAX;
    lock_table_unlock(t, &whole);
    whole.as.id = l->as.id;
    whole.as.flags &= ~(uint32_t)(FS_LOCK_WAIT | FS_LOCK_TRY);
    join(t, &whole);
    for (uint32_t i = 0; i < t->held_count; i++) /* each silent lock in the way is revoked */
        DEBUG_ASSERT(!lock_conflicts(&t->held[i], l));
    add_held(t, &whole);
}

/* ---- who waits ---- */

bool lock_table_take(struct lock_table *t, const struct lock *l)
{
    if (lock_table_conflict(t, l))
        return false;
    hold(t, l);
    return true;
}

void lock_table_wait(struct lock_table *t, const struct lock *l)
{
    ASSERT(t->wait_count < sizeof t->waits / sizeof t->waits[0]);
    t->waits[t->wait_count++] = *l;
}

bool lock_table_cancel(struct lock_table *t, uint64_t node, uint64_t id)
{
    for (uint32_t i = 0; i < t->wait_count; i++) {
        if (t->waits[i].node != node || t->waits[i].as.id != id)
            continue;
        remove_at(t->waits, &t->wait_count, i);
        return true;
    }
    return false;
}

void lock_table_leave(struct lock_table *t, const struct lock *l)
{
    for (uint32_t i = t->held_count; i-- > 0;)
        if (lock_is_same_owner(&t->held[i], l) && t->held[i].as.id <= l->as.id &&
            !survives_close(&t->held[i]))
            remove_at(t->held, &t->held_count, i);
}

static void drop_from(struct lock *list, uint32_t *count, uint64_t node, uint64_t handle)
{
    for (uint32_t i = *count; i-- > 0;)
        if (list[i].node == node && (handle == 0 || list[i].as.handle == handle) &&
            !survives_close(&list[i]))
            remove_at(list, count, i);
}

void lock_table_drop(struct lock_table *t, uint64_t node, uint64_t handle)
{
    drop_from(t->held, &t->held_count, node, handle);
    drop_from(t->waits, &t->wait_count, node, handle);
}

static bool is_in(const struct lock *list, uint32_t count, uint64_t node, uint64_t handle)
{
    for (uint32_t i = 0; i < count; i++)
        if (list[i].node == node && list[i].as.handle == handle && !lock_is_spent(&list[i]))
            return true;
    return false;
}

bool lock_table_has(const struct lock_table *t, uint64_t node, uint64_t handle)
{
    return is_in(t->held, t->held_count, node, handle) ||
           is_in(t->waits, t->wait_count, node, handle);
}

uint32_t lock_table_break(struct lock_table *t, uint64_t node)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < t->held_count; i++) {
        struct lock *l = &t->held[i];
        if (is_broken(l) || (node != 0 && l->node != node))
            continue;
        l->as.flags = (l->as.flags | FS_LOCK_BROKEN) & ~(uint32_t)FS_LOCK_SILENT;
        count++;
    }
    return count;
}

bool lock_table_is_alone(const struct lock_table *t, uint64_t node)
{
    for (uint32_t i = 0; i < t->held_count; i++)
        if (t->held[i].node != node && !(t->held[i].as.flags & FS_LOCK_REVOKED))
            return false;
    return t->wait_count == 0;
}

bool lock_table_is_broken(const struct lock_table *t, uint64_t node, uint64_t handle)
{
    for (uint32_t i = 0; i < t->held_count; i++) {
        const struct lock *l = &t->held[i];
        if (is_broken(l) && l->node == node && l->as.handle == handle && !lock_is_spent(l) &&
            !is_ended(l))
            return true;
    }
    return false;
}

bool lock_table_grant(struct lock_table *t, uint64_t slot, uint64_t time_ns, struct lock *granted)
{
    for (uint32_t i = 0; i < t->wait_count; i++) {
        if (lock_table_conflict(t, &t->waits[i]))
            continue;
        *granted = t->waits[i];
        granted->slot = slot;
        granted->time_ns = time_ns;
        remove_at(t->waits, &t->wait_count, i);
        hold(t, granted);
        return true;
    }
    return false;
}

/* ---- locks of expired sessions ---- */

void lock_table_set_silent(struct lock_table *t, uint64_t node, bool silent)
{
    if (silent)
        drop_from(t->waits, &t->wait_count, node, 0);
    for (uint32_t i = 0; i < t->held_count; i++) {
        struct lock *l = &t->held[i];
        if (l->node == node && !is_broken(l))
            l->as.flags = (l->as.flags & ~(uint32_t)FS_LOCK_SILENT) | (silent ? FS_LOCK_SILENT : 0);
    }
}

void lock_table_revoke(struct lock_table *t, uint64_t node, uint16_t service)
{
    for (uint32_t i = 0; i < t->held_count; i++) {
        struct lock *l = &t->held[i];
        /* A stored lock with FS_LOCK_NO_FENCE may name no service. */
        bool has_service = !(l->as.flags & FS_LOCK_NO_FENCE) || lock_service(l) != SERVICE_ANY;
        if (l->node == node && is_silent(l) && has_service &&
            fence_covers(service, lock_service(l)))
            revoke_lock(l);
    }
}

void lock_table_end_fence(struct lock_table *t, uint64_t node, uint16_t service)
{
    for (uint32_t i = t->held_count; i-- > 0;) {
        const struct lock *l = &t->held[i];
        if (l->node == node && lock_is_fencing(l) && fence_covers(service, lock_service(l)))
            remove_at(t->held, &t->held_count, i);
    }
}

void lock_table_forget(struct lock_table *t, uint64_t node)
{
    drop_from(t->waits, &t->wait_count, node, 0);
    for (uint32_t i = t->held_count; i-- > 0;)
        if (t->held[i].node == node)
            remove_at(t->held, &t->held_count, i);
}

void lock_table_move(struct lock_table *t, uint64_t former, uint64_t node)
{
    drop_from(t->waits, &t->wait_count, former, 0);
    for (uint32_t i = 0; i < t->held_count; i++) {
        struct lock *l = &t->held[i];
        if (l->node != former)
            continue;
        l->node = node;
        if (!is_broken(l))
            revoke_lock(l);
    }
}

/* ---- released locks ---- */

static void release(struct lock *l, uint64_t id)
{
    l->as.flags |= FS_LOCK_RELEASED;
    l->as.id = id;
    if (is_ended(l)) /* the descriptors of the other services have ended too */
        l->as.flags &= ~(uint32_t)FS_LOCK_BARS;
}

void lock_table_release(struct lock_table *t, const struct lock *l)
{
    for (uint32_t i = t->held_count; i-- > 0;) {
        struct lock *lost = &t->held[i], right = *lost;
        if (!awaits_release(lost) || !lock_is_same_owner(lost, l) || !overlaps(lost, l) ||
            lost->as.id > l->as.id || is_ended(lost))
            continue;
        bool keeps_left = lost->as.start < l->as.start, keeps_right = lost->as.end > l->as.end;
        right.as.start = l->as.end + 1;
        if (!keeps_left && !keeps_right) {
            release(lost, l->as.id);
        } else if (!keeps_left) {
            *lost = right;
        } else if (!keeps_right || t->held_count < LOCKS_PER_INODE_MAX) { /* else it stays whole */
            lost->as.end = l->as.start - 1;
            if (keeps_right)
                add_held(t, &right);
        }
    }
}

void lock_table_release_handle(struct lock_table *t, uint64_t node, uint64_t handle, uint64_t id)
{
    for (uint32_t i = 0; i < t->held_count; i++) {
        struct lock *l = &t->held[i];
        if (awaits_release(l) && l->node == node && l->as.handle == handle)
            release(l, id);
    }
}

void lock_table_spend(struct lock_table *t, uint64_t node, uint16_t service)
{
    for (uint32_t i = 0; i < t->held_count; i++) {
        struct lock *l = &t->held[i];
        if (l->node == node && lock_is_fencing(l) && fence_covers(service, lock_service(l)))
            l->as.flags |= FS_LOCK_RELEASED | FS_LOCK_NO_FENCE;
    }
}

bool lock_table_has_successor(const struct lock_table *t, uint64_t node, uint16_t service)
{
    bool has_lost = false, is_held = false;
    for (uint32_t i = 0; i < t->held_count; i++) {
        const struct lock *l = &t->held[i];
        has_lost |= l->node == node && (l->as.flags & FS_LOCK_REVOKED) && lock_service(l) == service;
        is_held |= l->node != node && !is_broken(l);
    }
    return has_lost && is_held;
}

static bool excludes_hosts(const struct lock *l)
{
    return l->as.flags & (FS_LOCK_EXCLUSIVE | FS_LOCK_ONE_HOST);
}

/* Unlike a revocation, the end of a mount does not show that another host wants the lock. */
static bool has_rival(const struct lock_table *t, const struct lock *ended)
{
    for (uint32_t i = 0; i < t->held_count; i++) {
        const struct lock *l = &t->held[i];
        if (l->node != ended->node && !is_broken(l) && (excludes_hosts(ended) || is_exclusive(l)))
            return true;
    }
    return false;
}

static bool protects_as_much(const struct lock *l, const struct lock *spent)
{
    return l->node == spent->node && lock_is_spent(l) && lock_service(l) == lock_service(spent) &&
           !((l->as.flags ^ spent->as.flags) & (FS_LOCK_BARS | FS_LOCK_ENDED)) &&
           (!is_ended(l) || excludes_hosts(l) == excludes_hosts(spent));
}

static bool is_needed(const struct lock_table *t, uint32_t index)
{
    const struct lock *spent = &t->held[index];
    for (uint32_t i = 0; i < t->held_count; i++)
        if (i != index && protects_as_much(&t->held[i], spent))
            return false;
    if (is_ended(spent))
        return has_rival(t, spent);
    return (spent->as.flags & FS_LOCK_BARS) ||
           lock_table_has_successor(t, spent->node, lock_service(spent));
}

void lock_table_prune(struct lock_table *t)
{
    for (uint32_t i = t->held_count; i-- > 0;)
        if (lock_is_spent(&t->held[i]) && !is_needed(t, i))
            remove_at(t->held, &t->held_count, i);
}

bool lock_table_awaits_release(const struct lock_table *t, const struct lock *l)
{
    for (uint32_t i = 0; i < t->held_count; i++)
        if (awaits_release(&t->held[i]) && !is_ended(&t->held[i]) &&
            lock_is_same_owner(&t->held[i], l))
            return true;
    return false;
}

bool lock_table_has_revoked(const struct lock_table *t, uint64_t node)
{
    for (uint32_t i = 0; i < t->held_count; i++)
        if (t->held[i].node == node && (t->held[i].as.flags & FS_LOCK_REVOKED))
            return true;
    return false;
}

bool lock_table_find_file_fence(const struct lock_table *t, uint64_t node, uint16_t *service)
{
    bool is_found = false;
    for (uint32_t i = 0; i < t->held_count; i++) {
        const struct lock *l = &t->held[i];
        if (l->node != node || !awaits_release(l) || lock_is_fencing(l))
            continue;
        *service = is_found && *service != lock_service(l) ? SERVICE_ANY : lock_service(l);
        is_found = true;
    }
    return is_found;
}

/* A spent record can remain for its bar alone. */
static bool protects_names(const struct lock_table *t, const struct lock *released)
{
    return !lock_is_spent(released) || !(released->as.flags & FS_LOCK_BARS) ||
           lock_table_has_successor(t, released->node, lock_service(released));
}

bool lock_table_refuses(const struct lock_table *t, uint64_t node, uint16_t service,
                        bool removes_name)
{
    for (uint32_t i = 0; i < t->held_count; i++) {
        const struct lock *l = &t->held[i];
        if (l->node != node || !(service == SERVICE_ANY || fence_covers(lock_service(l), service)))
            continue;
        if (awaits_release(l) || (is_released(l) && removes_name && protects_names(t, l)))
            return true;
    }
    return false;
}
