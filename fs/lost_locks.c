#include "fs/lost_locks.h"

#include <sys/param.h>

#include "consensus/state/fences.h"

/* Apply fences the owner of such a record in the same slot. */
constexpr uint32_t JUST_REVOKED = FS_LOCK_BROKEN | FS_LOCK_REVOKED | FS_LOCK_SILENT;

static bool has(const struct lock *l, uint32_t flags)
{
    return l->as.flags & flags;
}

static void clear(struct lock *l, uint32_t flags)
{
    l->as.flags &= ~flags;
}

/* ---- ended mounts ---- */

void lost_locks_end_mount(struct lock_table *t, uint64_t node, uint64_t handle)
{
    for (struct lock *l = t->held; l < t->held + t->held_count; l++) {
        if (l->node != node || (handle != 0 && l->as.handle != handle))
            continue;
        if (has(l, FS_LOCK_RELEASED)) {
            clear(l, FS_LOCK_BARS);
            l->as.id = 0; /* every call of the next mount is later than the release */
        } else if (!has(l, FS_LOCK_ENDED)) {
            clear(l, FS_LOCK_NO_FENCE);
            l->as.flags |= JUST_REVOKED | FS_LOCK_ENDED;
        }
    }
    lock_table_drop(t, node, handle); /* only the waiting requests are left to it */
}

bool lost_locks_keep_fence(const struct lock_table *t, uint64_t node, uint16_t service)
{
    for (const struct lock *l = t->held; l < t->held + t->held_count; l++) {
        if (l->node == node && has(l, FS_LOCK_ENDED) && !has(l, FS_LOCK_RELEASED) &&
            fence_covers(service, lock_service(l)))
            return true;
    }
    return false;
}

/* ---- bars ---- */

static bool is_valid(const struct lock *l)
{
    return !has(l, FS_LOCK_SILENT | FS_LOCK_BROKEN);
}

/* A shared lock from before the loss does not count, because QEMU holds such locks itself. */
static bool passes_bars(const struct lock_table *t, uint64_t node, uint16_t service)
{
    for (const struct lock *l = t->held; l < t->held + t->held_count; l++) {
        if (l->node == node && is_valid(l) && has(l, FS_LOCK_EXCLUSIVE | FS_LOCK_PASSES_BARS) &&
            fence_covers(lock_service(l), service))
            return true;
    }
    return false;
}

static bool is_held_elsewhere(const struct lock_table *t, uint64_t node)
{
    for (const struct lock *l = t->held; l < t->held + t->held_count; l++) {
        if (l->node != node && !has(l, FS_LOCK_BROKEN))
            return true;
    }
    return false;
}

/* The owner's own service knows of the loss once it has released the lock. */
enum lock_bar lost_locks_find_bar(const struct lock_table *t, uint64_t node,
                                  const uint16_t *service)
{
    bool has_released = false, has_unreleased = false;
    for (const struct lock *l = t->held; l < t->held + t->held_count; l++) {
        if (l->node != node || !has(l, FS_LOCK_BARS))
            continue;
        has_unreleased |= !has(l, FS_LOCK_RELEASED);
        has_released |= has(l, FS_LOCK_RELEASED) && (!service || *service != lock_service(l));
    }
    if (!(has_unreleased || has_released) || (service && passes_bars(t, node, *service)))
        return LOCK_BAR_NONE;
    if (has_unreleased)
        return LOCK_BAR_UNRELEASED;
    return is_held_elsewhere(t, node) ? LOCK_BAR_SUCCESSOR : LOCK_BAR_IDLE;
}

bool lost_locks_have_bar(const struct lock_table *t)
{
    for (const struct lock *l = t->held; l < t->held + t->held_count; l++) {
        if (has(l, FS_LOCK_BARS))
            return true;
    }
    return false;
}

void lost_locks_lift_bars(struct lock_table *t, uint64_t node)
{
    for (struct lock *l = t->held; l < t->held + t->held_count; l++) {
        if (node == 0 || l->node == node)
            clear(l, FS_LOCK_BARS);
    }
}

/* Another host holds a lock that conflicts with the lost lock @bar. */
static bool is_taken_over(const struct lock_table *t, const struct lock *bar)
{
    struct lock wanted = *bar;
    clear(&wanted, FS_LOCK_BROKEN);
    for (const struct lock *l = t->held; l < t->held + t->held_count; l++) {
        if (l->node != bar->node && lock_conflicts(l, &wanted))
            return true;
    }
    return false;
}

/* A lock on other bytes, or of the other kind, does not end the tenure of the successor. */
void lost_locks_on_grant(struct lock_table *t, const struct lock *granted)
{
    if (has(granted, FS_LOCK_PROBE))
        return;
    bool has_bar = false, stays = !has(granted, FS_LOCK_EXCLUSIVE);
    for (const struct lock *l = t->held; l < t->held + t->held_count; l++) {
        if (l->node != granted->node || !has(l, FS_LOCK_BARS))
            continue;
        has_bar = true;
        stays = stays || is_taken_over(t, l);
    }
    if (has_bar && stays)
        t->held[t->held_count - 1].as.flags |= FS_LOCK_PASSES_BARS; /* the record of @granted */
    else if (has_bar)
        lost_locks_lift_bars(t, granted->node);
}

/* ---- limits ---- */

void lost_locks_uncount(struct lock_table *t)
{
    for (struct lock *l = t->held; l < t->held + t->held_count; l++) {
        if (is_valid(l)) {
            clear(l, FS_LOCK_UNCOUNTED);
        } else {
            clear(l, FS_LOCK_PASSES_BARS);
            l->as.flags |= FS_LOCK_UNCOUNTED;
        }
    }
}

static bool can_merge(const struct lock *a, const struct lock *b)
{
    constexpr uint32_t may_differ = FS_LOCK_EXCLUSIVE | FS_LOCK_SILENT | FS_LOCK_BARS;
    return lock_is_same_owner(a, b) && a->as.handle == b->as.handle &&
           ((a->as.flags ^ b->as.flags) & ~may_differ) == 0;
}

/* The result covers the gaps too, so it is never released before both locks would have been. */
static void merge(struct lock *into, const struct lock *l)
{
    into->as.start = MIN(into->as.start, l->as.start);
    into->as.end = MAX(into->as.end, l->as.end);
    into->as.id = MAX(into->as.id, l->as.id);
    into->as.flags |= l->as.flags;
    into->slot = MAX(into->slot, l->slot);
}

/* A hash table keeps the time linear if nothing can be merged. */
static void merge_lost(struct lock_table *t)
{
    enum { PLACE_BITS = 14, PLACES = 1 << PLACE_BITS };
    static_assert(PLACES > ARRAY_COUNT(t->held), "a place stays free");
    uint16_t places[PLACES] = {}; /* 1 plus the index of a record that is kept */
    uint32_t kept = 0;
    for (uint32_t i = 0; i < t->held_count; i++) {
        const struct lock l = t->held[i];
        if (has(&l, FS_LOCK_BROKEN)) {
            const uint64_t key = (l.as.handle << 20) ^ l.as.owner;
            uint64_t at = key * UINT64_C(0x9e3779b97f4a7c15) >> (64 - PLACE_BITS);
            while (places[at] && !can_merge(&t->held[places[at] - 1], &l))
                at = (at + 1) % PLACES;
            if (places[at]) {
                merge(&t->held[places[at] - 1], &l);
                continue;
            }
            places[at] = (uint16_t)(kept + 1);
        }
        t->held[kept++] = l;
    }
    t->held_count = kept;
}

void lost_locks_make_room(struct lock_table *t)
{
    if (lock_table_size(t) > LOCK_RECORDS_MAX)
        merge_lost(t);
    if (lock_table_size(t) <= LOCK_RECORDS_MAX)
        return;
    for (struct lock *l = t->held; l < t->held + t->held_count; l++) {
        if (has(l, FS_LOCK_SILENT))
            l->as.flags |= JUST_REVOKED;
    }
    merge_lost(t);
}
