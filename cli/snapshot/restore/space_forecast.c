#include "cli/snapshot/restore/space_forecast.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/text/advice.h"
#include "base/text/complain.h"
#include "base/text/units.h"
#include "fs/fuse/tables/inode_refs.h"
#include "fs/mirror/attributes.h"
#include "fs/mirror/steps.h"
#include "fs/store/sharing/chunk_clone.h"
#include "fs/store/space.h"
#include "fs/store/versions.h"
#include "fs/tree_snapshot.h"

enum { POLL_US = 100000, SETTLE_POLLS = 15 };
enum { CHANGE_PRICE_MAX = 5 * XATTR_TOTAL_MAX_BYTES }; /* without the file's data */
enum { CREATION_MARGIN = 2048 };                       /* for a temporary name and inherited ACLs */

struct forecast {
    const char *state_dir;
    struct mirror_worker worker;
    struct cluster_room room;
    bool counts_freed; /* an undo snapshot would hold everything that the restore deletes */
    int64_t growth, peak;
    bool has_failed;
};

static void spend(struct forecast *f, uint64_t price, uint64_t temporary)
{
    f->growth += (int64_t)price;
    if (price + temporary > 0)
        f->peak = MAX(f->peak, f->growth + (int64_t)temporary);
}

/* ---- space that is freed ---- */

/* Returns true if no snapshot has the inode. */
static bool free_data(struct forecast *f, const struct mirror_file *old, uint64_t start,
                      uint64_t end)
{
    struct file_room room = {0};
    if (f->counts_freed && !f->has_failed)
        f->has_failed = room_of_file(f->state_dir, old->ino, start, end, &room) < 0;
    f->growth -= room.freed;
    return room.is_new;
}

static void free_file(struct forecast *f, const struct mirror_entry *old)
{
    const struct mirror_file *file = old->file;
    if (!file->partner && file->nlink == 1 && free_data(f, file, 0, file->size))
        f->growth -= SPACE_INODE + (old->successor ? 0 : (int64_t)space_of_name(strlen(old->name)));
}

/* ---- space that is used ---- */

static int spend_on_xattrs(struct forecast *f, int fd, bool needs_versions)
{
    const struct mirror_link link = mirror_link_of(fd);
    char names[XATTR_LIST_MAX];
    ssize_t size = listxattr(link.path, names, sizeof names);
    for (ssize_t i = 0; i < size; i += (ssize_t)strlen(names + i) + 1) {
        ssize_t value_size = getxattr(link.path, names + i, NULL, 0);
        if (value_size < 0)
            return -errno;
        spend(f, space_of_xattr(strlen(names + i), (uint64_t)value_size), 0);
        if (needs_versions)
            spend(f, space_of_xattr(strlen(names + i), 0) + VERSION_OVERHEAD, 0);
    }
    return size < 0 ? -errno : 0;
}

static uint64_t chunks_of(struct mirror_range range)
{
    return (range.end - range.start + CHUNK_SIZE - 1) / CHUNK_SIZE;
}

static void spend_on_range(struct forecast *f, struct mirror_range range, uint64_t per_chunk)
{
    spend(f, chunks_of(range) * (per_chunk + SPACE_FIRST_CLONE), 0);
}

/* The part of SPACE_FIRST_CLONE that a copy of @file does not need. The source of a scan is a
 * frozen view of files that never change, so the daemon can examine their live inodes. */
static uint64_t find_discount(struct forecast *f, const struct mirror_file *file, uint64_t chunks)
{
    struct file_room room = {0};
    uint64_t tail = file->size % CHUNK_SIZE;
    if (f->worker.plan->is_listing || chunks == 0 || f->has_failed)
        return 0;
    f->has_failed = room_of_file(f->state_dir, NODE_INO(file->ino), 0, file->size, &room) < 0;
    bool has_small_tail = tail > 0 && !chunk_is_worth_sharing(tail) && room.references < chunks &&
                          chunks > file->size / CHUNK_SIZE;
    return MIN(room.references, chunks) * (SPACE_FIRST_CLONE - SPACE_REFERENCE) +
           (has_small_tail ? SPACE_FIRST_CLONE - space_of_chunk(tail) : 0);
}

static int spend_on_copy(struct forecast *f, const struct mirror_file *file, int fd)
{
    struct mirror_ranges ranges = {0};
    uint64_t chunks = 0;
    int rc = S_ISREG(file->mode) ? mirror_contents_compare(fd, -1, file->size, &ranges) : 0;
    for (size_t i = 0; i < ranges.count; i++)
        chunks += chunks_of(ranges.list[i]);
    f->growth -= (int64_t)find_discount(f, file, chunks);
    for (size_t i = 0; i < ranges.count; i++)
        spend_on_range(f, ranges.list[i], 0);
    free(ranges.list);
    spend(f, SPACE_INODE + (S_ISLNK(file->mode) ? space_of_chunk(file->size) : 0), 0);
    return rc;
}

/* A truncation stores the rest of the last chunk until the copy shares it again. */
static void spend_on_modification(struct forecast *f, const struct mirror_file *file)
{
    const struct mirror_range span = mirror_ranges_span(&file->ranges);
    if (file->partner->size > file->size) {
        int64_t before = f->growth;
        (void)free_data(f, file->partner, span.start, span.end);
        bool is_held = span.end > 0 && before - f->growth <= SPACE_REFERENCE;
        f->growth = before;
        spend(f, 0, is_held ? space_of_chunk(span.end - span.start) : 0);
        (void)free_data(f, file->partner, file->size, file->partner->size);
    }
    if (span.end - span.start <= CHUNK_SIZE) /* freed chunks do not pay for others of one copy */
        (void)free_data(f, file->partner, span.start, span.end);
    spend_on_range(f, span, VERSION_OVERHEAD);
}

static void spend_on_file(struct forecast *f, const struct mirror_entry *e, bool is_copy)
{
    const struct mirror_plan *p = f->worker.plan;
    int fd = mirror_cursor_open(&f->worker.source, e, S_ISREG(e->file->mode) ? O_RDONLY : O_PATH);
    int rc = fd < 0 ? fd : spend_on_xattrs(f, fd, !is_copy);
    if (rc == 0 && is_copy)
        rc = spend_on_copy(f, e->file, fd);
    else if (e->file->has_other_data)
        spend_on_modification(f, e->file);
    if (fd >= 0)
        close(fd);
    if (rc < 0) {
        p->on_error(p->context, "read the source of", e, -rc);
        f->has_failed = true;
    }
}

/* A name in an existing directory needs a version. That of a temporary name is dropped again,
 * except while a snapshot is being deleted. */
static void spend_on_name(struct forecast *f, const struct mirror_entry *e)
{
    uint64_t price = space_of_name(strlen(e->name));
    if (e->parent->partner && (!e->occupant || e->is_moved))
        price += price + VERSION_OVERHEAD;
    bool is_staged = e->occupant || f->worker.plan->is_listing;
    if (e->parent->partner && is_staged && f->room.is_deleting_snapshots)
        price += space_of_name(sizeof(struct mirror_temporary)) + VERSION_OVERHEAD;
    spend(f, price, CREATION_MARGIN);
}

static bool has_split(const struct mirror_file *file)
{
    for (const struct mirror_entry *e = file->names; e; e = e->next_name)
        if (mirror_plan_splits(e))
            return true;
    return false;
}

static void spend_on_names(struct forecast *f, const struct mirror_file *file)
{
    bool is_split = has_split(file);
    if (!file->partner || file->has_other_data || file->has_other_attributes)
        spend_on_file(f, file->names, !file->partner);
    for (const struct mirror_entry *e = file->names; e; e = e->next_name) {
        if (e->partner && !e->is_moved)
            continue;
        if (is_split)
            spend_on_file(f, e, true);
        spend_on_name(f, e);
    }
}

/* Returns the greatest growth during the restore. Directories and files with other names count as
 * if they came before the first pass. */
static int64_t find_peak(struct forecast *f, bool counts_freed)
{
    const struct mirror_plan *p = f->worker.plan;
    f->counts_freed = counts_freed;
    f->growth = 0;
    f->peak = INT64_MIN;
    for (size_t i = 1; i < p->target.count; i++)
        if (!p->target.entries[i]->is_kept)
            free_file(f, p->target.entries[i]);
    for (int pass = -1; pass < MIRROR_PASSES; pass++) {
        for (const struct mirror_file *file = p->source.files; file && !f->has_failed;
             file = file->hh.next) {
            const struct mirror_entry *e = file->names;
            bool is_early =
                S_ISDIR(file->mode) || file->name_count > 1 || mirror_plan_find_moved(p, e);
            if (pass != (is_early ? -1 : (int)mirror_plan_pass(e)))
                continue;
            spend_on_names(f, file);
            if (!is_early && e->occupant && !mirror_entry_is_dir(e->occupant))
                free_file(f, e->occupant);
        }
    }
    mirror_worker_close(&f->worker);
    return f->peak;
}

/* ---- the decision ---- */

/* Deleted data is freed in the background, so this waits as long as the room grows. */
static bool await_room(struct forecast *f, int64_t needed)
{
    int64_t most = f->room.available;
    for (int polls = 0; !f->has_failed && needed > f->room.available && polls < SETTLE_POLLS;
         polls++) {
        usleep(POLL_US);
        f->has_failed = room_of_cluster(f->state_dir, &f->room) < 0;
        polls = f->room.available > most ? 0 : polls;
        most = MAX(most, f->room.available);
    }
    return !f->has_failed && needed <= f->room.available;
}

static int check_closely(struct forecast *f, const char *path, bool has_undo, struct shortage *s)
{
    char missing[UNITS_TEXT_SIZE];
    int64_t needed = find_peak(f, false);
    if (has_undo && f->room.snapshot_price > 0)
        needed = MAX(needed, 0) + f->room.snapshot_price;
    if (await_room(f, needed))
        return 0;
    int64_t least = find_peak(f, true);
    bool fits_without_undo = least <= f->room.available;
    if (f->has_failed)
        return -1;
    if (!has_undo && fits_without_undo) {
        complain("warning: restoring %s needs the space of the files that it removes; it stops "
                 "early if programs keep them open",
                 path);
        return 0;
    }
    *s = (struct shortage){.bytes = (uint64_t)((has_undo ? needed : least) - f->room.available),
                           .fits_without_undo = fits_without_undo};
    snprintf(s->cause, sizeof s->cause,
             "cannot restore %.1500s: no space left, it needs up to %s more", path,
             units_bytes(s->bytes, missing));
    return -1;
}

int space_forecast_check(const char *state_dir, struct mirror_plan *p, const char *path,
                         bool has_undo, struct shortage *shortage)
{
    struct forecast f = {.state_dir = state_dir, .worker = mirror_worker_of(p)};
    if (room_of_cluster(state_dir, &f.room) < 0)
        return -1;
    if (has_undo && f.room.snapshot_count >= TREE_SNAPSHOTS_MAX) {
        complain("cannot create the undo snapshot: there are too many snapshots; delete one, or "
                 "use --in-place --no-undo");
        return -1;
    }
    int64_t bound = (int64_t)(p->total.changes * CHANGE_PRICE_MAX + 3 * p->total.bytes);
    bool is_ample = !f.room.is_limited || bound + f.room.snapshot_price <= f.room.available;
    return is_ample ? 0 : check_closely(&f, path, has_undo, shortage);
}
