#include "node/space/reaper.h"

#include <errno.h>

#include "base/log.h"
#include "node/host/roster.h"

enum { REAP_CHUNKS = 48 }; /* their pages stay below BATCH_PAGES_MAX (fs/store/records/state.h) */

static void on_reaped(void *context, int error, const struct fs_outcome *outcome)
{
    (void)error, (void)outcome; /* the next FS_REAP frees any remaining data */
    struct reaper *r = context;
    r->is_under_way = false;
    reaper_tick(r);
}

static bool is_only_copy(struct store *s)
{
    struct membership m;
    store_membership(s, &m);
    uint32_t copies = 0;
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        copies += m.members[i].node != 0 && member_has_files(&m.members[i]);
    return copies == 1;
}

void reaper_check_store(struct store *s)
{
    if (store_has_garbage(s) && is_only_copy(s) && store_try_reap(s) == -EBADMSG)
        log_event(LOG_ERROR, "event=cannot_free why=\"a record of deleted data is corrupt\" "
                             "what_to_do=\"copy the files to a new cluster\"");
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
