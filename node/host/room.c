#include "node/host/room.h"

#include <errno.h>
#include <sys/statvfs.h>

#include "fs/store/overhead.h"
#include "node/host/roster.h"
#include "node/watch/watch_log.h"

bool room_measure(struct host *h)
{
    struct statvfs disk;
    if (statvfs(h->state_dir, &disk) < 0)
        return false;
    h->room.total = (uint64_t)disk.f_blocks * disk.f_frsize;
    h->room.available = (uint64_t)disk.f_bavail * disk.f_frsize;
    return true;
}

int room_open(struct host *h)
{
    if (!room_measure(h))
        return -errno;
    h->room.shares = (h->config.is_arbiter ? shares_of_arbiter : shares_of)(h->room.total);
    return 0;
}

bool room_is_paused(const struct host *h)
{
    return h->room.is_paused && h->stop_phase == STOP_NOT;
}

static uint32_t count_members(const struct host *h)
{
    return (uint32_t)__builtin_popcount(roster_applying(h));
}

bool room_allows_ahead(const struct host *h, uint64_t free)
{
    return free >= shares_least_for_ahead(count_members(h));
}

/* The capacity of a store whose file may grow to @bytes. */
static uint64_t capacity_of(const struct store *store, uint64_t bytes)
{
    uint64_t estimate = store_capacity(store, bytes), overhead = store_overhead(store);
    /* With large pages, the estimate already includes most of the overhead. */
    uint64_t limit = store_has_large_pages(store) ? bytes : estimate;
    uint64_t measured = limit > overhead ? limit - overhead : 0;
    return measured < estimate ? measured : estimate;
}

uint64_t room_for_files(const struct host *h)
{
    if (h->config.is_arbiter || h->config.is_light || h->is_compacting ||
        (h->driver && driver_view(h->driver)->needs_snapshot))
        return 0;
    struct wal_thread_view log;
    wal_thread_view(h->wal_thread, &log);
    uint64_t own = store_file_size(h->store) + log.wal.bytes + watch_log_bytes(h->watch_log);
    uint64_t bytes = shares_for_files(&h->room.shares, h->room.available + own);
    bytes = capacity_of(h->store, bytes);
    if (h->membership.ahead == AHEAD_ON)
        bytes = shares_beside_ahead(bytes, count_members(h));
    return bytes ? bytes : 1;
}

struct store_usage room_usage(const struct host *h)
{
    struct store_usage usage = {0};
    struct store_reader *reader;
    if (store_look(h->store, &reader) < 0)
        return usage;
    if (store_usage(reader, &usage) < 0)
        usage = (struct store_usage){0};
    store_look_end(reader);
    return usage;
}

uint64_t room_snapshot_size(const struct host *h)
{
    uint64_t size = store_file_size(h->store), unused = store_free_bytes(h->store);
    return size > unused ? size - unused : 0;
}

/* The log still grows to its share, and the store's file stays as large as it got. */
uint64_t room_to_leave(const struct host *h, uint64_t before)
{
    const struct shares *s = &h->room.shares;
    struct wal_thread_view log;
    wal_thread_view(h->wal_thread, &log);
    uint64_t rest = s->log_whole > log.wal.bytes ? s->log_whole - log.wal.bytes : 0;
    uint64_t least = before > s->segment ? before - s->segment : 0;
    return least < s->reserve + rest ? least : s->reserve + rest;
}
