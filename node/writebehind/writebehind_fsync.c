/* Finds the changes that are in chosen slots, for which fsync need not wait any longer
 * (fs/writebehind/early_sync.h). */
#include "node/writebehind/writebehind_internal.h"

bool writebehind_syncs_early(struct writebehind *w)
{
    return !early_sync_is_paused(&w->early_sync);
}

bool writebehind_awaits_chosen(struct writebehind *w, const struct request *r)
{
    return !r->bytes && r->synced_ino && writebehind_syncs_early(w);
}

bool writebehind_request_sync(struct writebehind *w, struct barrier_position barrier)
{
    atomic_store(&w->awaits_chosen, true);
    return early_sync_request(&w->early_sync, barrier);
}

/* The commands of chosen slots are final, so this scan survives a change of the ballot. */
static void scan(struct writebehind *w, uint64_t through)
{
    struct confirmation *c = &w->chosen;
    if (c->slot <= w->applied.slot)
        *c = w->applied;
    while (c->slot < through) {
        const struct command *command = w->edges.passed_command(w->edges.context, c->slot + 1);
        if (!command || !confirmation_step(c, command))
            return;
    }
}

void writebehind_note_decided(struct writebehind *w, uint64_t slot)
{
    if (atomic_load(&w->awaits_chosen)) /* writebehind_scan_chosen() is at work */
        return;
    scan(w, slot);
    const struct barrier_position chosen = {w->chosen.generation, w->chosen.number};
    early_sync_on_chosen(&w->early_sync, chosen, false);
}

bool writebehind_scan_chosen(struct writebehind *w, const struct paxos_view *view)
{
    if (!atomic_load(&w->awaits_chosen) || view->chosen == w->chosen_slot)
        return false;
    w->chosen_slot = view->chosen;
    struct early_sync *e = &w->early_sync;
    pthread_mutex_lock(&w->lock);
    scan(w, view->chosen);
    const struct barrier_position chosen = {w->chosen.generation, w->chosen.number};
    bool has_more = !early_sync_covers(e, chosen);
    early_sync_on_chosen(e, chosen, w->chosen.slot <= view->decided);
    atomic_store(&w->awaits_chosen, claimer_is_queued(&w->claimer, e->requested) &&
                                        !early_sync_covers(e, e->requested));
    pthread_mutex_unlock(&w->lock);
    return has_more;
}
