#include "node/watch/watch_log.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/anchor.h"
#include "base/hash.h"
#include "base/in_place.h"
#include "base/log.h"

/* The header of a block is its checksum, its range and its size. A different encoding of blocks or
 * events needs a different FORMAT, which invalidates the checksums of the old blocks. */
enum { FORMAT = 1, CHECKSUM_SIZE = 8, BLOCKS_MIN = 2 };

struct watch_log {
    struct fs_event_sink sink;
    int fd; /* -1: only the newest block is available */
    uint64_t seed;
    uint32_t block_count;
    _Atomic uint64_t file_size;

    pthread_mutex_t lock; /* guards the rest */
    bool has_failed;      /* the last write failed, and that was logged */
    uint32_t newest_index;
    uint32_t written; /* the size that the newest block has in the file */
    struct watch_block newest;
    struct watch_range ranges[]; /* of the blocks in the file; empty: the block is unused */
};

static bool covers(struct watch_range range, struct fs_position after)
{
    return !fs_position_is_before(after, range.after) && fs_position_is_before(after, range.last);
}

static off_t offset_of(uint32_t index)
{
    return (off_t)index * WATCH_BLOCK_SIZE;
}

/* ---- blocks ---- */

static uint64_t checksum(const struct watch_log *log, const struct watch_block *b)
{
    return XXH3_64bits_withSeed(b->bytes + CHECKSUM_SIZE, b->size - CHECKSUM_SIZE, log->seed);
}

static void encode_header(const struct watch_log *log, struct watch_block *b)
{
    struct writer w = writer_of(b->bytes + CHECKSUM_SIZE, WATCH_HEADER_SIZE - CHECKSUM_SIZE);
    write_u64(&w, b->range.after.slot);
    write_u32(&w, b->range.after.index);
    write_u64(&w, b->range.last.slot);
    write_u32(&w, b->range.last.index);
    write_u32(&w, b->size);
    w = writer_of(b->bytes, CHECKSUM_SIZE);
    write_u64(&w, checksum(log, b));
}

/* Reads the first @size bytes of a block. Returns true if it is intact, and these bytes are all. */
static bool load(const struct watch_log *log, uint32_t index, size_t size, struct watch_block *b)
{
    ssize_t got = pread(log->fd, b->bytes, size, offset_of(index));
    struct cursor c = cursor_of(b->bytes, got > 0 ? (size_t)got : 0);
    uint64_t stored = cursor_u64(&c);
    b->range.after.slot = cursor_u64(&c);
    b->range.after.index = cursor_u32(&c);
    b->range.last.slot = cursor_u64(&c);
    b->range.last.index = cursor_u32(&c);
    b->size = cursor_u32(&c);
    return b->size >= WATCH_HEADER_SIZE && b->size <= got && stored == checksum(log, b);
}

static int write_part(struct watch_log *log, uint32_t from, uint32_t to)
{
    ssize_t size = to - from;
    off_t at = offset_of(log->newest_index) + from;
    ssize_t done = size ? pwrite(log->fd, log->newest.bytes + from, (size_t)size, at) : 0;
    if (done > 0 && (uint64_t)(at + done) > log->file_size)
        log->file_size = (uint64_t)(at + done);
    if (done < 0)
        return -errno;
    return done == size ? 0 : -ENOSPC;
}

/* The header goes last, so that a crash in between leaves the block as it was last written. */
static void write_newest(struct watch_log *log)
{
    struct watch_range *stored = &log->ranges[log->newest_index];
    if (!fs_position_is_before(stored->last, log->newest.range.last))
        return;
    encode_header(log, &log->newest);
    int rc = write_part(log, log->written, log->newest.size);
    if (rc == 0)
        rc = write_part(log, 0, WATCH_HEADER_SIZE);
    if (rc == 0) {
        *stored = log->newest.range;
        log->written = log->newest.size;
    } else if (!log->has_failed) {
        log_event(LOG_INFO, "event=watch_history_unwritten why=\"%s\"", strerror(-rc));
    }
    log->has_failed = rc < 0;
}

static void begin_block(struct watch_log *log, uint32_t index, struct fs_position after)
{
    log->newest_index = index;
    log->newest.range = (struct watch_range){after, after};
    log->newest.size = log->written = WATCH_HEADER_SIZE;
    log->ranges[index] = log->newest.range;
}

/* ---- recording ---- */

/* If slots before @slot are missing, no reader can continue from the existing blocks. */
static void restart_after_gap(struct watch_log *log, uint64_t slot)
{
    if (slot <= log->newest.range.last.slot)
        return;
    memset(log->ranges, 0, log->block_count * sizeof *log->ranges);
    if (log->file_size > 0 && ftruncate(log->fd, 0) == 0)
        log->file_size = 0;
    in_place_grow_exactly(log->fd);
    begin_block(log, 0, (struct fs_position){slot, 0});
}

static void append(struct watch_log *log, const struct fs_event *e)
{
    struct watch_block *b = &log->newest;
    if (b->size + FS_EVENT_SIZE_MAX > WATCH_BLOCK_SIZE) {
        write_newest(log);
        begin_block(log, (log->newest_index + 1) % log->block_count, b->range.last);
    }
    struct writer w = writer_of(b->bytes + b->size, FS_EVENT_SIZE_MAX);
    fs_event_encode(e, &w);
    b->size += (uint32_t)w.size;
    b->range.last = e->position;
}

static void on_event(void *context, const struct fs_event *e)
{
    struct watch_log *log = context;
    pthread_mutex_lock(&log->lock);
    restart_after_gap(log, e->position.slot);
    if (fs_position_is_before(log->newest.range.last, e->position))
        append(log, e);
    pthread_mutex_unlock(&log->lock);
}

static void on_slot_end(void *context, uint64_t slot)
{
    struct watch_log *log = context;
    pthread_mutex_lock(&log->lock);
    restart_after_gap(log, slot);
    if (slot == log->newest.range.last.slot)
        log->newest.range.last = fs_position_after_slot(slot);
    pthread_mutex_unlock(&log->lock);
}

struct fs_event_sink *watch_log_sink(struct watch_log *log)
{
    return &log->sink;
}

void watch_log_flush(struct watch_log *log)
{
    pthread_mutex_lock(&log->lock);
    write_newest(log);
    pthread_mutex_unlock(&log->lock);
}

uint64_t watch_log_bytes(struct watch_log *log)
{
    return log->file_size;
}

/* ---- opening ---- */

/* Reads only the headers, and the intact block with the latest events. Readers verify the rest. */
static void find_newest(struct watch_log *log)
{
    for (uint32_t i = 0; (uint64_t)offset_of(i) < log->file_size && i < log->block_count; i++) {
        (void)load(log, i, WATCH_HEADER_SIZE, &log->newest);
        log->ranges[i] = log->newest.range;
    }
    for (;;) {
        uint32_t latest = 0;
        for (uint32_t i = 1; i < log->block_count; i++)
            if (fs_position_is_before(log->ranges[latest].last, log->ranges[i].last))
                latest = i;
        if (log->ranges[latest].last.slot == 0)
            break;
        if (load(log, latest, WATCH_BLOCK_SIZE, &log->newest)) {
            log->newest_index = latest;
            log->written = log->newest.size;
            return;
        }
        log->ranges[latest] = (struct watch_range){{0, 0}, {0, 0}};
    }
    begin_block(log, 0, (struct fs_position){0, 0});
}

static void open_file(struct watch_log *log, const char *state_dir)
{
    char path[PATH_MAX];
    struct stat status;
    snprintf(path, sizeof path, "%s/watch-history", state_dir);
    log->fd = open(ANCHORED(path), O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
    if (log->fd < 0 || fstat(log->fd, &status) < 0)
        return;
    off_t limit = offset_of(log->block_count);
    bool is_cut = status.st_size > limit && ftruncate(log->fd, limit) == 0;
    log->file_size = (uint64_t)(is_cut ? limit : status.st_size);
    in_place_grow_exactly(log->fd);
}

struct watch_log *watch_log_open(const char *state_dir, uint64_t cluster_id, uint64_t bytes)
{
    uint32_t count = (uint32_t)(bytes / WATCH_BLOCK_SIZE);
    if (count < BLOCKS_MIN)
        count = BLOCKS_MIN;
    struct watch_log *log = calloc(1, sizeof *log + count * sizeof *log->ranges);
    if (!log)
        return NULL;
    log->sink = (struct fs_event_sink){log, on_event, on_slot_end, 0};
    log->seed = cluster_id + FORMAT;
    log->block_count = count;
    pthread_mutex_init(&log->lock, NULL);
    open_file(log, state_dir);
    find_newest(log);
    return log;
}

void watch_log_set_cluster(struct watch_log *log, uint64_t cluster_id)
{
    pthread_mutex_lock(&log->lock);
    if (log->seed != cluster_id + FORMAT)
        log->seed = cluster_id + FORMAT;
    pthread_mutex_unlock(&log->lock);
}

void watch_log_close(struct watch_log *log)
{
    if (!log)
        return;
    if (log->fd >= 0)
        close(log->fd);
    pthread_mutex_destroy(&log->lock);
    free(log);
}

/* ---- reading ---- */

/* Copies the block that continues after @after. The store thread may overwrite a block while it is
 * read from the file; the checksum or the range then reveals that. */
static bool fetch(struct watch_log *log, struct fs_position after, struct watch_block *b)
{
    uint32_t index = 0;
    pthread_mutex_lock(&log->lock);
    bool is_newest = covers(log->newest.range, after);
    if (is_newest)
        memcpy(b, &log->newest, offsetof(struct watch_block, bytes) + log->newest.size);
    while (!is_newest && index < log->block_count && !covers(log->ranges[index], after))
        index++;
    pthread_mutex_unlock(&log->lock);
    return is_newest || (index < log->block_count && load(log, index, WATCH_BLOCK_SIZE, b) &&
                         covers(b->range, after));
}

int watch_log_read(struct watch_log *log, struct watch_range range, struct watch_block *block,
                   bool (*each)(void *context, const struct fs_event *e), void *context)
{
    for (; fs_position_is_before(range.after, range.last); range.after = block->range.last) {
        if (!fetch(log, range.after, block))
            return -ESTALE;
        struct cursor c =
            cursor_of(block->bytes + WATCH_HEADER_SIZE, block->size - WATCH_HEADER_SIZE);
        while (c.left > 0) {
            struct fs_event e;
            if (fs_event_decode(&c, &e) < 0)
                return -ESTALE;
            if (fs_position_is_before(range.last, e.position))
                return 0;
            if (fs_position_is_before(range.after, e.position) && !each(context, &e))
                return 0;
        }
    }
    return 0;
}
