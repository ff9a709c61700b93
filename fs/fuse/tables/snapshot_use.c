#include "fs/fuse/tables/snapshot_use.h"

#include "base/limits.h"

#define LINGER_NS (5 * NS_PER_S)

void snapshot_use_note(struct snapshot_use *use, uint64_t slot, int opens, uint64_t now_ns)
{
    if (slot == 0)
        return;
    pthread_mutex_lock(&use->lock);
    uint32_t i = 0;
    while (i < use->count && use->snapshots[i].slot != slot)
        i++;
    if (i == use->count && i < ARRAY_COUNT(use->snapshots))
        use->snapshots[use->count++] = (struct used_snapshot){.slot = slot};
    if (i < use->count) { /* a full table pins all snapshots anyway */
        struct used_snapshot *used = &use->snapshots[i];
        used->time_ns = now_ns;
        if (used->opens + opens >= 0) /* a previous daemon may have opened the file */
            used->opens += opens;
    }
    pthread_mutex_unlock(&use->lock);
}

void snapshot_use_collect(struct snapshot_use *use, uint64_t now_ns, struct pin_set *set)
{
    pthread_mutex_lock(&use->lock);
    if (use->count == ARRAY_COUNT(use->snapshots))
        pin_set_add(set, PIN_ALL);
    for (uint32_t i = use->count; i-- > 0;) {
        const struct used_snapshot *used = &use->snapshots[i];
        if (used->opens > 0 || now_ns < used->time_ns + LINGER_NS)
            pin_set_add(set, used->slot);
        else
            use->snapshots[i] = use->snapshots[--use->count];
    }
    pthread_mutex_unlock(&use->lock);
}
