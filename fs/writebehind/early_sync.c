#include "fs/writebehind/early_sync.h"

static bool includes(struct barrier_position outer, struct barrier_position inner)
{
    return outer.generation == inner.generation && outer.number >= inner.number;
}

bool early_sync_is_paused(const struct early_sync *e)
{
    return e->paused > 0;
}

void early_sync_on_fsync(struct early_sync *e)
{
    e->paused -= e->paused > 0;
}

bool early_sync_request(struct early_sync *e, struct barrier_position barrier)
{
    if (includes(e->requested, barrier))
        return false;
    e->requested = barrier;
    return true;
}

void early_sync_on_chosen(struct early_sync *e, struct barrier_position chosen, bool is_decided)
{
    bool ends_request = !includes(e->chosen, e->requested) && includes(chosen, e->requested);
    e->chosen = chosen;
    if (!ends_request)
        return;
    e->misses = is_decided ? e->misses + 1 : 0;
    if (e->misses < EARLY_SYNC_MISSES)
        return;
    e->misses = 0;
    e->paused = EARLY_SYNC_PAUSE;
}

bool early_sync_covers(const struct early_sync *e, struct barrier_position barrier)
{
    return includes(e->chosen, barrier);
}
