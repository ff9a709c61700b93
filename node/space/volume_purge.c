#include "node/space/volume_purge.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/level.h"
#include "fs/store/read/tree_snapshot_query.h"
#include "fs/volume_layout.h"
#include "mount-helper/holder/holding.h"

constexpr uint64_t WAIT_NS_MAX = 30 * NS_PER_S; /* for the first deletions of the process */
constexpr uint64_t FUTILE_NS = 30 * NS_PER_S;   /* for which a futile purge is not repeated */
constexpr uint64_t SMALL_BYTES = 2 * MIB;       /* a purge treats all smaller changes alike */
constexpr uint64_t COPY_BYTES_MAX = 8 * MIB;    /* more than one slot copies */

static bool is_overdue(const struct volume_purge *p)
{
    return p->is_running && clock_now_ns() - p->began_ns > WAIT_NS_MAX;
}

bool volume_purge_works(const struct volume_purge *p, const struct host *h)
{
    return h->membership.level >= LEVEL_YIELDING_VOLUMES && holding_is_there() && !is_overdue(p);
}

void volume_purge_poll(struct volume_purge *p, struct host *h)
{
    char byte;
    if (!p->is_running)
        return;
    const ssize_t size = read(p->output, &byte, 1);
    if (size < 0 && (errno == EAGAIN || errno == EINTR))
        return;
    close(p->output);
    p->is_running = false;
    if (size > 0)
        clients_renew_waits(&h->clients);
    else
        p->futile_ns = clock_now_ns();
}

/* An upper bound for the price of @c, whose encoding has @size bytes. */
static uint64_t bytes_for(const struct fs_command *c, uint64_t size)
{
    if (c->op == FS_FALLOCATE)
        size = MIN(c->size, UINT64_MAX / 2);
    else if (c->op == FS_COPY || c->op == FS_SNAPSHOT_COPY)
        size = MIN(c->size, COPY_BYTES_MAX);
    return size + size / 7 + UINT64_C(4) * CHUNK_SIZE;
}

static bool would_block_purge(const struct volume_purge *p, const struct fs_command *c)
{
    if (c->op == FS_RENAME && c->parent != c->new_parent)
        return true;
    if (c->op == FS_SETATTR)
        return c->ino == p->reserve;
    return c->parent && (c->parent == p->root || c->parent == p->trash || c->parent == p->work);
}

static bool is_futile(const struct volume_purge *p)
{
    return p->futile_ns && clock_now_ns() - p->futile_ns < FUTILE_NS &&
           p->now.trash_slot == p->latest.trash_slot &&
           p->now.snapshot_count == p->latest.snapshot_count &&
           MAX(p->now.bytes, SMALL_BYTES) >= p->latest.bytes;
}

static bool begin(struct volume_purge *p)
{
    int ends[2];
    if (pipe2(ends, O_CLOEXEC | O_NONBLOCK) < 0)
        return false;
    holding_purge(p->now.bytes, ends[1]);
    close(ends[1]);
    p->output = ends[0];
    p->is_running = true;
    p->latest = p->now;
    p->began_ns = clock_now_ns();
    p->futile_ns = 0;
    return true;
}

static bool is_awaited(void *volume_purge, const struct command *change)
{
    struct volume_purge *p = volume_purge;
    struct fs_command c;
    if (fs_command_decode(change->bytes, change->size, &c) < 0 || would_block_purge(p, &c))
        return false;
    p->now.bytes = bytes_for(&c, change->size);
    if (p->now.bytes >= p->capacity)
        return false;
    /* ENOSPC also means that the file has too many extended attributes. */
    if (c.op == FS_SETXATTR && p->now.bytes <= p->free_bytes)
        return false;
    return p->is_running || (!is_futile(p) && begin(p));
}

/* The `ino` of the result is 0 if there is no such file. */
static struct fs_attr look_up(struct store_reader *reader, uint64_t parent, const char *name)
{
    struct fs_attr attr;
    bool exists = parent && store_lookup(reader, parent, name, strlen(name), &attr) == 0;
    return exists ? attr : (struct fs_attr){};
}

void volume_purge_update(struct volume_purge *p, struct host *h, struct store_reader *reader)
{
    struct tree_snapshot_totals totals = {};
    struct store_usage usage = {};
    const bool works = volume_purge_works(p, h) && h->stop_phase == STOP_NOT &&
                       store_snapshot_totals(reader, &totals) == 0 &&
                       store_usage(reader, &usage) == 0;
    p->root = works ? look_up(reader, FS_ROOT_INO, VOLUMES_DIR).ino : 0;
    const struct fs_attr trash = look_up(reader, p->root, TRASH_DIR);
    p->trash = trash.ino;
    p->work = look_up(reader, p->root, WORK_DIR).ino;
    p->reserve = look_up(reader, p->root, RESERVE_FILE).ino;
    p->capacity = usage.capacity;
    p->free_bytes = usage.capacity - MIN(usage.capacity, store_usage_used(&usage));
    p->now = (struct purge_inputs){.trash_slot = trash.slot, .snapshot_count = totals.count};
    h->clients.awaits_last_resort = is_awaited;
    h->clients.last_resort_context = p;
    /* Each bin is a subdirectory. The last one can be gone before its process has ended. */
    atomic_store(&h->clients.has_last_resort, trash.nlink > 2 || (works && p->is_running));
}
