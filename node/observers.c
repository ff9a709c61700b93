#include "node/observers.h"

#include "node/host/room.h"
#include "node/node.h"
#include "node/writebehind/writebehind.h"

static bool is_watched(void *node)
{
    const struct node *n = node;
    const struct frontend *f = n->host.mount.frontend;
    return watchers_are_active(&n->watchers) ||
           (f && (n->notifier.is_on || frontend_has_stale_readers(f)));
}

static bool is_cached(void *node, const struct fs_command *change, bool is_write_behind)
{
    struct frontend *f = ((struct node *)node)->host.mount.frontend;
    return f && frontend_is_affected(f, change, is_write_behind);
}

static bool is_answered(void *node, uint64_t slot, const struct fs_command *own)
{
    return writebehind_on_decided(((struct node *)node)->host.writebehind, slot, own);
}

struct gathering_host observers_of(struct node *n)
{
    return (struct gathering_host){n, is_watched, is_cached, is_answered};
}

/* Without a leader, the store serves stale reads, and may become the base of a recovery. */
static bool is_working(const struct host *h)
{
    const struct paxos_view *view = driver_view(h->driver);
    return view->leader != 0 && !view->needs_snapshot && h->stop_phase == STOP_NOT &&
           !room_is_paused(h);
}

void observers_tick(void *node)
{
    struct node *n = node;
    struct host *h = &n->host;
    if (!h->driver || !driver_is_gathering(h->driver))
        return;
    if (!is_working(h) || is_watched(n) || reads_need_store(&h->reads) ||
        writebehind_needs_store(h->writebehind) || clients_want_space(&h->clients) ||
        atomic_load(&n->chunk_server.awaits_store))
        driver_end_batch(h->driver);
}
