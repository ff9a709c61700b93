#include "node/full_disk.h"

#include <fcntl.h>
#include <limits.h>
#include <linux/magic.h>
#include <stdio.h>
#include <unistd.h>

#include "base/anchor.h"
#include "base/disk_space.h"
#include "base/escape.h"
#include "base/limits.h"
#include "base/log.h"
#include "base/note.h"
#include "mount-helper/holder/holding.h"
#include "node/host/room.h"
#include "state/fitness.h"

#define PROBE   "space-probe"
#define POLL_US 500000

#define SPARE_SIZE (2 * MIB)

static const char *spare_path(const struct host *h, char path[PATH_MAX])
{
    (void)snprintf(path, PATH_MAX, "%s/start.spare", h->state_dir);
    return path;
}

static bool has_room_for_spare(const struct host *h)
{
    return h->room.available >= 2 * h->room.shares.floor + SPARE_SIZE;
}

/* Returns true if the spare has its size. Can block. */
static bool make_spare(const struct host *h)
{
    char path[PATH_MAX];
    int fd = open(ANCHORED(spare_path(h, path)), O_WRONLY | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0600);
    if (fd < 0)
        return false;
    bool is_made = lseek(fd, 0, SEEK_END) >= (off_t)SPARE_SIZE;
    if (!is_made && fallocate(fd, 0, 0, SPARE_SIZE) == 0) {
        is_made = true;
        if (h->room.is_delayed)
            (void)syncfs(fd); /* Btrfs counts it only after a commit */
    }
    close(fd);
    return is_made;
}

void full_disk_prepare(struct full_disk *f, struct host *h)
{
    struct disk_space disk;
    *f = (struct full_disk){.host = h, .work.data = f};
    if (disk_space_at(h->state_dir, &disk) < 0 ||
        (disk.type != XFS_SUPER_MAGIC && disk.type != BTRFS_SUPER_MAGIC))
        return;
    f->lacks_spare = !has_room_for_spare(h) || !make_spare(h);
    (void)room_measure(h); /* the first capacity must allow for the spare */
}

static void replace_spare(uv_work_t *work)
{
    struct full_disk *f = work->data;
    f->lacks_spare = !make_spare(f->host);
}

static void on_replaced(uv_work_t *work, int status)
{
    (void)status;
    struct full_disk *f = work->data;
    f->is_working = false;
}

void full_disk_tick(void *full_disk)
{
    struct full_disk *f = full_disk;
    if (!f->is_working && f->lacks_spare && has_room_for_spare(f->host))
        f->is_working = uv_queue_work(&f->host->loop, &f->work, replace_spare, on_replaced) == 0;
}

static bool free_spare(const struct host *h)
{
    char path[PATH_MAX];
    if (unlink(ANCHORED(spare_path(h, path))) < 0)
        return false;
    int dir = open(ANCHORED(h->state_dir), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (dir >= 0) {
        (void)syncfs(dir); /* Btrfs reuses blocks only after a commit */
        close(dir);
    }
    return true;
}

/* The probe also detects a lack of inodes, and a full quota that the measurement does not show. */
static bool has_space(struct host *h)
{
    bool is_written = room_measure(h) && h->room.available >= h->room.shares.floor &&
                      note_write(h->state_dir, PROBE, "") == 0;
    return is_written && note_remove(h->state_dir, PROBE) == 0;
}

void full_disk_wait(struct host *h, const char *error)
{
    if (free_spare(h))
        return;
    log_event(
        LOG_ERROR,
        "event=start_waits why=\"%s\" what_to_do=\"free space on the disk of %s%s; the daemon "
        "then starts, and calls on its mount continue\"",
        ESCAPED_IN_QUOTES(error), ESCAPED_IN_QUOTES(h->state_dir),
        fitness_other_remedy(h->room.has_quota_group));
    /* The boot waits for this service, and an administrator must be able to log in. */
    holding_notify("READY=1\nSTATUS=waiting for disk space");
    do
        usleep(POLL_US);
    while (!has_space(h));
}
