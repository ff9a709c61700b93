#include "node/host/room.h"

#include <linux/magic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/clock.h"
#include "base/disk_space.h"
#include "fs/store/overhead.h"
#include "node/host/roster.h"
#include "node/watch/watch_log.h"

#define PERIOD_NS (35000 * NS_PER_MS) /* longer than the commit interval of Btrfs */

static void divide(struct host *h)
{
    h->room.shares = (h->config.is_arbiter ? shares_of_arbiter : shares_of)(h->room.total);
    h->room.divided = h->room.total;
}

struct store_thread_bounds room_store_bounds(const struct host *h)
{
    const struct shares *shares = &h->room.shares;
    const char *checkpoints = getenv("PAXFS_CHECKPOINTS"); /* for benchmarks and tests */
    bool is_off = checkpoints && strcmp(checkpoints, "off") == 0;
    return (struct store_thread_bounds){.commands = is_off ? CHECKPOINT_NEVER : shares->checkpoint,
                                        .held_back = shares->held_back,
                                        .commands_meanwhile = shares->log};
}

/* The reserve of a large disk can exceed the whole of a new limit. The log's segments keep their
 * size, and the core and the history of change events keep their bounds until the next start. */
static void divide_again(struct host *h)
{
    const struct shares before = h->room.shares;
    struct shares *s = &h->room.shares;
    divide(h);
    s->held = before.held;
    s->ahead = before.ahead;
    s->watch = before.watch;
    shares_take_segment(s, before.segment);
    if (h->wal_thread)
        wal_thread_set_bound(h->wal_thread, s->log);
    if (h->store_thread)
        store_thread_set_bounds(h->store_thread, room_store_bounds(h));
}

static int measure(struct host *h)
{
    struct disk_space disk;
    int rc = disk_space_at(h->state_dir, &disk);
    if (rc < 0)
        return rc;
    h->room.total = disk.total;
    h->room.available = disk.available;
    h->room.has_quota_group = disk.has_quota_group;
    h->room.is_delayed = disk.type == BTRFS_SUPER_MAGIC;
    return 0;
}

/* Without a quota group, only a large change counts, because the size of a ZFS dataset varies with
 * the use of its pool. */
bool room_measure(struct host *h)
{
    const struct room *r = &h->room;
    bool had_quota_group = r->has_quota_group;
    if (measure(h) < 0)
        return false;
    bool is_far = r->total < r->divided / 2 || r->total / 2 > r->divided;
    if (r->total != r->divided && (is_far || r->has_quota_group || had_quota_group))
        divide_again(h);
    return true;
}

int room_open(struct host *h)
{
    int rc = measure(h);
    if (rc == 0)
        divide(h);
    return rc;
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

static uint64_t own_bytes(const struct host *h)
{
    struct wal_thread_view log;
    wal_thread_view(h->wal_thread, &log);
    return store_file_size(h->store) + log.wal.bytes + watch_log_bytes(h->watch_log);
}

static bool has_capacity(const struct host *h)
{
    return !h->config.is_arbiter && !h->config.is_light && !h->is_compacting &&
           !(h->driver && driver_view(h->driver)->needs_snapshot);
}

void room_observe(struct host *h)
{
    struct room *r = &h->room;
    if (!r->is_delayed || !h->store || !h->wal_thread || !has_capacity(h)) {
        r->usable = 0;
        return;
    }
    uint64_t own = own_bytes(h), now = clock_now_ns();
    if (!r->usable || now - r->period_ns >= PERIOD_NS) {
        r->own[1] = r->own[0];
        r->own[0].least = r->own[0].most = own;
        r->period_ns = now;
    }
    if (!r->usable)
        r->own[1] = r->own[0];
    r->own[0].least = MIN(r->own[0].least, own);
    r->own[0].most = MAX(r->own[0].most, own);
    r->usable = MAX(r->usable, r->available + MIN(r->own[0].least, r->own[1].least));
    r->usable = MIN(r->usable, r->available + MAX(r->own[0].most, r->own[1].most));
}

uint64_t room_for_files(const struct host *h)
{
    if (!has_capacity(h))
        return 0;
    uint64_t usable = h->room.usable ? h->room.usable : h->room.available + own_bytes(h);
    if (h->room.has_quota_group) /* the group may not count all of this host's files */
        usable = MIN(usable, h->room.total);
    uint64_t bytes = shares_for_files(&h->room.shares, usable);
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
static uint64_t room_to_leave(const struct host *h, uint64_t before)
{
    const struct shares *s = &h->room.shares;
    struct wal_thread_view log;
    wal_thread_view(h->wal_thread, &log);
    uint64_t rest = s->log_whole > log.wal.bytes ? s->log_whole - log.wal.bytes : 0;
    uint64_t least = before > s->segment ? before - s->segment : 0;
    return least < s->reserve + rest ? least : s->reserve + rest;
}

struct room_mark room_mark(const struct host *h)
{
    return (struct room_mark){h->room.available, h->room.is_delayed ? own_bytes(h) : 0};
}

bool room_is_needed(const struct host *h, struct room_mark mark)
{
    uint64_t needed = room_to_leave(h, mark.available);
    return h->room.available < needed ||
           (h->room.is_delayed && mark.available + mark.own < needed + own_bytes(h));
}
