#include "node/upkeep/pending_space.h"

#include "base/clock.h"
#include "node/host/roster.h"

#define LET_GO_NS NS_PER_S /* time for all hosts to release a deleted file */
/* Hosts send a message five times a second. One that fails at the time of a deletion must count as
 * silent before LET_GO_NS ends. */
#define SILENT_NS (LET_GO_NS / 2)

void pending_space_on_deleted(struct pending_space *v)
{
    atomic_store(&v->deleted_ns, clock_now_ns());
}

/* The session of a silent host expires after lock-timeout, which releases its open files. */
bool pending_space_is_held(const struct host *h, struct store_reader *reader)
{
    struct transport_peer_view peer;
    uint64_t ino;
    EACH_SEAT (h, seat) {
        bool is_silent = seat != h->self && (!roster_connected(h, seat, &peer) ||
                                             clock_now_ns() - peer.last_received_ns > SILENT_NS);
        if (is_silent && store_orphans(reader, h->membership.members[seat].node, 0, &ino, 1) > 0)
            return true;
    }
    return false;
}

void pending_space_tick(void *pending_space)
{
    const struct pending_space *v = pending_space;
    struct host *h = v->host;
    struct store_usage usage;
    struct store_reader *reader;
    /* Before the read transaction, which then includes all space that has been freed. */
    bool is_freeing = store_thread_has_garbage(h->store_thread);
    if (!clients_want_space(&h->clients) || store_look(h->store, &reader) < 0)
        return;
    uint64_t deleted_ns = atomic_load(&v->deleted_ns);
    bool is_to_come = (deleted_ns && clock_now_ns() - deleted_ns < LET_GO_NS) || is_freeing ||
                      pending_space_is_held(h, reader);
    int rc = store_usage(reader, &usage);
    store_look_end(reader);
    uint64_t space = rc == 0 && usage.capacity > usage.space ? usage.capacity - usage.space : 0;
    clients_on_space(&h->clients, space, is_to_come);
}
