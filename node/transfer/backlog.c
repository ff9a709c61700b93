#include "node/transfer/backlog.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>
#include <xxhash.h>

#include "base/disk.h"
#include "base/in_place.h"
#include "base/limits.h"
#include "fs/store/store.h"

#define FILE_NAME "compact-backlog"

/* Precedes the bytes of each command. */
struct header {
    uint64_t slot, time_ns, node, epoch, sequence, low, size;
    uint64_t checksum;
};

struct backlog {
    const char *state_dir;
    uint64_t slack;
    pthread_mutex_t lock; /* guards the next five fields */
    int fd;               /* -1 until the first command */
    int error;            /* -EPIPE: the backlog has ended */
    uint64_t added;       /* bytes */
    uint64_t allowed;     /* the size up to which the disk was found to have room */
    uint64_t unread_max;  /* 0 until the reader has begun */
    _Atomic uint64_t taken;
    uint8_t bytes[COMMAND_SIZE_MAX];
};

struct backlog *backlog_new(const char *state_dir, uint64_t slack)
{
    struct backlog *b = calloc(1, sizeof *b);
    if (!b)
        return NULL;
    b->state_dir = state_dir;
    b->slack = slack;
    b->fd = -1;
    pthread_mutex_init(&b->lock, NULL);
    return b;
}

void backlog_discard(struct backlog *b)
{
    pthread_mutex_lock(&b->lock);
    int fd = b->fd;
    b->fd = -1;
    b->error = -EPIPE;
    pthread_mutex_unlock(&b->lock);
    if (fd >= 0)
        close(fd);
}

void backlog_free(struct backlog *b)
{
    backlog_discard(b);
    pthread_mutex_destroy(&b->lock);
    free(b);
}

static uint64_t checksum_of(const struct header *h, const uint8_t *bytes)
{
    return XXH3_64bits_withSeed(bytes, h->size, XXH3_64bits(h, offsetof(struct header, checksum)));
}

/* Not every filesystem has O_TMPFILE. A crash here leaves an empty file until the next call. */
static int create_file(struct backlog *b)
{
    char path[PATH_MAX];
    if (snprintf(path, sizeof path, "%s/" FILE_NAME, b->state_dir) >= (int)sizeof path)
        return -ENAMETOOLONG;
    int rc = disk_remove(path);
    if (rc == 0)
        rc = disk_create(path, &b->fd);
    if (rc == 0)
        in_place_grow_exactly(b->fd);
    return rc ? rc : disk_remove(path);
}

static int append(struct backlog *b, const struct header *h, const uint8_t *bytes)
{
    int rc = b->fd < 0 ? create_file(b) : 0;
    b->added += sizeof *h + h->size;
    if (b->unread_max && b->added - b->taken > b->unread_max)
        return -EOVERFLOW;
    if (rc == 0 && b->added > b->allowed) {
        /* Avoids bursts of dirty pages without waiting. The checksums reveal a failed write. */
        (void)sync_file_range(b->fd, 0, 0, SYNC_FILE_RANGE_WRITE);
        b->allowed = b->added + MIB;
        rc = disk_has_room(b->state_dir, store_import_reserve(b->state_dir) + h->size + MIB);
    }
    if (rc == 0)
        rc = disk_append(b->fd, FILE_NAME, h, sizeof *h);
    return rc ? rc : disk_append(b->fd, FILE_NAME, bytes, h->size);
}

int backlog_add(struct backlog *b, uint64_t slot, uint64_t time_ns, const struct command *command)
{
    struct header h = {.slot = slot,
                       .time_ns = time_ns,
                       .node = command->node,
                       .epoch = command->epoch,
                       .sequence = command->sequence,
                       .low = command->low,
                       .size = command->size};
    h.checksum = checksum_of(&h, command->bytes);
    pthread_mutex_lock(&b->lock);
    if (b->error == 0)
        b->error = append(b, &h, command->bytes);
    int rc = b->error;
    pthread_mutex_unlock(&b->lock);
    return rc;
}

static bool read_next(struct backlog *b, void *bytes, size_t size)
{
    ssize_t got = pread(b->fd, bytes, size, (off_t)b->taken);
    b->taken += size;
    return got == (ssize_t)size;
}

int backlog_take(struct backlog *b, struct backlog_entry *entry)
{
    pthread_mutex_lock(&b->lock);
    if (b->unread_max == 0)
        b->unread_max = 2 * b->added + b->slack;
    if (b->error == 0 && b->taken == b->added)
        b->error = -EPIPE;
    int rc = b->error;
    pthread_mutex_unlock(&b->lock);
    if (rc)
        return rc == -EPIPE ? 0 : rc;
    struct header h;
    if (!read_next(b, &h, sizeof h) || h.size > sizeof b->bytes ||
        !read_next(b, b->bytes, h.size) || h.checksum != checksum_of(&h, b->bytes))
        return -EIO;
    *entry = (struct backlog_entry){.slot = h.slot,
                                    .time_ns = h.time_ns,
                                    .command = {.size = (uint32_t)h.size,
                                                .node = h.node,
                                                .epoch = h.epoch,
                                                .sequence = h.sequence,
                                                .low = h.low,
                                                .bytes = b->bytes}};
    return 1;
}
