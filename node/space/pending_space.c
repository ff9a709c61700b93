#include "node/space/pending_space.h"

#include "base/clock.h"
#include "base/log.h"
#include "fs/store/read/room_query.h"
#include "node/host/roster.h"

#define LET_GO_NS NS_PER_S /* time for all hosts to release a deleted file */
/* Hosts send a message five times a second. One that fails at the time of a deletion must count as
 * silent before LET_GO_NS ends. */
#define SILENT_NS (LET_GO_NS / 2)
/* A longer interval between two ticks was a pause of this process. */
#define TICK_NS_MAX (20 * NS_PER_MS)
/* Stalls extend the wait at most until this time after the deletion. */
#define STALLS_NS_MAX (15 * NS_PER_S)
#define LOG_PAUSE_NS  (10 * NS_PER_S)
#define SERIES_NS_MAX (2 * LET_GO_NS)

void pending_space_on_deleted(struct pending_space *v)
{
    const uint64_t running_ns = atomic_load(&v->running_ns);
    if (running_ns >= atomic_load(&v->until_ns))
        atomic_store(&v->series_ns, running_ns);
    atomic_store(&v->until_ns, running_ns + LET_GO_NS);
    atomic_store(&v->deleted_ns, clock_now_ns());
}

static bool is_deletion_recent(const struct pending_space *v)
{
    uint64_t deleted_ns = atomic_load(&v->deleted_ns);
    return deleted_ns && clock_now_ns() - deleted_ns < STALLS_NS_MAX;
}

static bool is_silent(const struct host *h, uint32_t seat)
{
    struct transport_peer_view peer;
    return seat != h->self && (!roster_connected(h, seat, &peer) ||
                               clock_now_ns() - peer.last_received_ns > SILENT_NS);
}

/* No file stays in use for a host whose session has expired. */
static bool holds_orphans(const struct host *h, uint32_t seat, struct store_reader *reader)
{
    uint64_t node = h->membership.members[seat].node, epoch, ino;
    return store_session_epoch(reader, node, &epoch) == 0 && epoch != 0 &&
           store_orphans(reader, node, 0, &ino, 1) > 0;
}

/* The session of a silent host expires after lock-timeout, and its files then count as free. */
bool pending_space_is_held(const struct host *h, struct store_reader *reader)
{
    EACH_SEAT (h, seat) {
        if (is_silent(h, seat) && holds_orphans(h, seat, reader))
            return true;
    }
    return false;
}

static void advance(struct pending_space *v)
{
    const uint64_t now_ns = clock_now_ns(), elapsed_ns = now_ns - v->tick_ns;
    v->tick_ns = now_ns;
    if (!inode_reports_are_releasing(v->reports))
        atomic_fetch_add(&v->running_ns, elapsed_ns < TICK_NS_MAX ? elapsed_ns : TICK_NS_MAX);
    EACH_SEAT (v->host, seat) {
        if (is_deletion_recent(v) && is_silent(v->host, seat))
            v->peer_until_ns[seat] = atomic_load(&v->running_ns) + LET_GO_NS;
    }
}

/* Whether a host has had too little time to release the deleted files. */
static bool awaits_release(const struct pending_space *v, struct store_reader *reader)
{
    const uint64_t running_ns = atomic_load(&v->running_ns);
    if (!is_deletion_recent(v))
        return false;
    if (running_ns < atomic_load(&v->until_ns))
        return true;
    EACH_SEAT (v->host, seat) {
        if (running_ns < v->peer_until_ns[seat] && holds_orphans(v->host, seat, reader))
            return true;
    }
    return false;
}

static void on_reclaimed(void *pending_space, int error, const struct fs_outcome *outcome)
{
    struct pending_space *v = pending_space;
    v->is_reclaiming = false;
    if (error == 0)
        v->reclaimed_files += outcome->offset;
}

static void reclaim(struct pending_space *v, uint64_t space, bool expects_release)
{
    struct fs_command command;
    const uint64_t series_ns = atomic_load(&v->series_ns), until_ns = atomic_load(&v->until_ns);
    bool is_long_series = until_ns >= series_ns + LET_GO_NS + SERIES_NS_MAX;
    if (!clients_on_usage(&v->host->clients, space, &command) || v->is_reclaiming ||
        (expects_release && !is_long_series))
        return;
    v->is_reclaiming = true;
    host_submit(v->host, &command, on_reclaimed, v);
}

static void log_reclaimed(struct pending_space *v)
{
    if (v->reclaimed_files == 0 || (v->logged_ns && v->tick_ns - v->logged_ns < LOG_PAUSE_NS))
        return;
    log_event(LOG_INFO, "event=space_reclaimed files=%llu", (unsigned long long)v->reclaimed_files);
    v->reclaimed_files = 0;
    v->logged_ns = v->tick_ns;
}

void pending_space_tick(void *pending_space)
{
    struct pending_space *v = pending_space;
    struct host *h = v->host;
    struct store_usage usage;
    struct store_reader *reader;
    advance(v);
    log_reclaimed(v);
    volume_purge_poll(&v->purge, h);
    if (!clients_want_space(&h->clients) || store_look(h->store, &reader) < 0)
        return;
    bool expects_release = awaits_release(v, reader);
    /* In one transaction, because an expiry turns the files that a host holds into garbage. */
    bool is_to_come =
        store_is_freeing(reader) || expects_release || pending_space_is_held(h, reader);
    volume_purge_update(&v->purge, h, reader);
    int rc = store_usage(reader, &usage);
    store_look_end(reader);
    if (rc)
        usage = (struct store_usage){.space = UINT64_MAX};
    const uint64_t used = store_usage_used(&usage);
    clients_on_space(&h->clients, usage.capacity > used ? usage.capacity - used : 0, is_to_come);
    reclaim(v, usage.space, expects_release);
}
