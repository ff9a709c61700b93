#include "node/host/takeover_progress.h"

#include <unistd.h>

#include "base/escape.h"
#include "base/log.h"
#include "base/log_sink.h"
#include "mount-helper/holder/holder.h"

void takeover_progress_update(struct host *h)
{
    struct takeover_state *e = h->takeover;
    if (!e)
        return;
    uint64_t announced = atomic_load(&e->announced); /* read before the check below */
    pthread_mutex_lock(&h->mount.lock);
    bool has_news = h->mount.frontend && frontend_has_news(h->mount.frontend);
    pthread_mutex_unlock(&h->mount.lock);
    if (!has_news)
        atomic_store(&e->told, announced);
}

void takeover_progress_on_announced(struct host *h, uint64_t slot)
{
    if (h->takeover)
        atomic_store(&h->takeover->announced, slot);
    takeover_progress_update(h);
}

void takeover_progress_abandon(struct host *h, int error)
{
    log_event(LOG_WARN, "event=mount_not_resumed dir=\"%s\" error=%d",
              ESCAPED_IN_QUOTES(h->takeover->mount.dir), error);
    atomic_store(&h->takeover->layout, 0);
    log_flush();
    _exit(HOLDER_EXIT_RESTART);
}
