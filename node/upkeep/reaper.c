#include "node/upkeep/reaper.h"

enum { REAP_CHUNKS = 48 }; /* their pages stay below BATCH_PAGES_MAX (fs/store/records/state.h) */

static void on_reaped(void *context, int error, const struct fs_outcome *outcome)
{
    (void)error, (void)outcome; /* the next FS_REAP frees any remaining data */
    struct reaper *r = context;
    r->is_under_way = false;
    reaper_tick(r);
}

void reaper_tick(void *reaper)
{
    struct reaper *r = reaper;
    struct host *h = r->host;
    if (r->is_under_way || !h->driver || h->stop_phase != STOP_NOT ||
        !store_thread_has_garbage(h->store_thread) || !host_is_serving(h))
        return;
    r->is_under_way = true;
    struct fs_command reap = {.op = FS_REAP, .deletions_max = REAP_CHUNKS};
    host_submit(h, &reap, on_reaped, r);
}
