#include "fs/store/records/map.h"

#include <errno.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "fs/store/lmdb/cold_pages.h"
#include "fs/store/lmdb/page.h"

enum {
    RUN_MAX = 16,                /* values that one system call copies */
    READ_AHEAD_SIZE = 128 << 10, /* the kernel's default for a device */
};

static MDB_val val_of(struct iovec value)
{
    return (MDB_val){.mv_size = value.iov_len, .mv_data = value.iov_base};
}

static uint64_t offset_of(const struct store *s, const void *address)
{
    return (uintptr_t)address - (uintptr_t)s->map;
}

void map_set_read_ahead(const uint8_t *map, uint64_t size, bool is_on)
{
    if (map)
        (void)madvise((void *)(uintptr_t)map, size, is_on ? MADV_NORMAL : MADV_RANDOM);
}

bool map_contains(const struct store *s, const void *address)
{
    return s->map && offset_of(s, address) < s->map_size;
}

uint64_t map_page_of(const struct store *s, const void *address)
{
    return offset_of(s, address) / s->page_size;
}

bool map_has_pages(const struct store *s, MDB_val value)
{
    return map_contains(s, value.mv_data) &&
           offset_of(s, value.mv_data) % s->page_size == PAGE_HEAD_SIZE;
}

static bool is_header_of(const struct store *s, const uint8_t *header, MDB_val value)
{
    return page_is_of_value(header, map_page_of(s, value.mv_data),
                            page_count_of(value.mv_size, s->page_size));
}

bool map_is_header_sound(const struct store *s, MDB_val value)
{
    if (!map_has_pages(s, value))
        return true;
    (void)cold_pages_note(value.mv_data, value.mv_size);
    return is_header_of(s, (const uint8_t *)value.mv_data - PAGE_HEAD_SIZE, value);
}

bool map_can_restore_header(const struct store *s, MDB_val piece)
{
    return !map_has_pages(s, piece) ||
           (page_count_of(piece.mv_size, s->page_size) == 1 &&
            !page_is_tree_page((const uint8_t *)piece.mv_data - PAGE_HEAD_SIZE,
                               map_page_of(s, piece.mv_data)));
}

int map_restore_header(const struct store *s, MDB_val piece)
{
    if (map_is_header_sound(s, piece))
        return 0;
    if (!map_can_restore_header(s, piece))
        return -EBADMSG;
    uint64_t at = offset_of(s, piece.mv_data) - PAGE_HEAD_SIZE, number = at / s->page_size;
    uint8_t header[PAGE_HEAD_SIZE];
    page_make_value_head(header, number, 1);
    int fd;
    if (mdb_env_get_fd(s->env, &fd))
        return -EIO;
    if (pwrite(fd, header, sizeof header, (off_t)at) < 0)
        return -errno;
    return map_is_header_sound(s, piece) ? 0 : -EIO;
}

/* The number of leading @values that only page headers separate in the file, at least 1. */
static size_t run_length(const struct iovec *values, size_t count)
{
    size_t n = 1;
    while (n < count && n < RUN_MAX &&
           (uintptr_t)values[n].iov_base ==
               (uintptr_t)values[n - 1].iov_base + values[n - 1].iov_len + PAGE_HEAD_SIZE)
        n++;
    return n;
}

bool map_is_in_memory(const struct store *s, const struct iovec *values, size_t count)
{
    for (size_t i = 0, n; i < count; i += n) {
        bool has_pages = map_has_pages(s, val_of(values[i]));
        n = has_pages ? run_length(values + i, count - i) : 1;
        const struct iovec *last = &values[i + n - 1];
        size_t size = (uintptr_t)last->iov_base + last->iov_len - (uintptr_t)values[i].iov_base;
        if (has_pages && cold_pages_exist(values[i].iov_base, size))
            return false;
    }
    return true;
}

static void advise(const struct store *s, uint64_t from, uint64_t size)
{
    (void)madvise((void *)(uintptr_t)(s->map + from), size, MADV_WILLNEED);
}

/* The kernel silently shortens a request to the device's read-ahead or largest transfer, whichever
 * is larger. So the rest of a long run is requested again in parts, which skip the pages that are
 * already being read. */
static void request_run(const struct store *s, struct page_run run)
{
    advise(s, run.from, run.end - run.from);
    for (uint64_t at = run.from + READ_AHEAD_SIZE; at < run.end; at += READ_AHEAD_SIZE)
        advise(s, at, run.end - at < READ_AHEAD_SIZE ? run.end - at : READ_AHEAD_SIZE);
}

void map_prefetch(const struct store *s, struct page_runs *wanted)
{
    page_runs_join(wanted);
    for (size_t i = 0; i < wanted->count; i++)
        request_run(s, wanted->runs[i]);
    wanted->count = 0;
}

void map_want(const struct store *s, struct page_runs *wanted, const struct iovec *values,
              size_t count)
{
    uint64_t mask = (uint64_t)getpagesize() - 1;
    for (size_t i = 0; i < count; i++) {
        uint64_t at = offset_of(s, values[i].iov_base);
        struct page_run pages = {at & ~mask, (at + values[i].iov_len + mask) & ~mask};
        if (map_contains(s, values[i].iov_base) && page_runs_add(wanted, pages))
            map_prefetch(s, wanted);
    }
}

static int read_run(const struct store *s, const struct iovec *values, size_t count, uint8_t *to)
{
    uint8_t headers[RUN_MAX][PAGE_HEAD_SIZE];
    struct iovec targets[2 * RUN_MAX];
    size_t total = 0;
    for (size_t i = 0; i < count; i++) {
        targets[2 * i] = (struct iovec){headers[i], PAGE_HEAD_SIZE};
        targets[2 * i + 1] = (struct iovec){to, values[i].iov_len};
        to += values[i].iov_len;
        total += PAGE_HEAD_SIZE + values[i].iov_len;
    }
    int fd;
    off_t at = (off_t)(offset_of(s, values[0].iov_base) - PAGE_HEAD_SIZE);
    /* A miss would start the file's read-ahead, whose pages the scan could not tell from others. */
    if (cold_pages_note(s->map + at, total)) {
        uint64_t padding = (uint64_t)at % (uint64_t)getpagesize();
        advise(s, (uint64_t)at - padding, padding + total);
    }
    if (mdb_env_get_fd(s->env, &fd) || preadv(fd, targets, 2 * (int)count, at) != (ssize_t)total)
        return -EIO;
    for (size_t i = 0; i < count; i++)
        if (!is_header_of(s, headers[i], val_of(values[i])))
            return -EBADMSG;
    return 0;
}

int map_copy(const struct store *s, const struct iovec *values, size_t count, uint8_t *to)
{
    for (size_t i = 0, n; i < count; i += n) {
        bool has_pages = map_has_pages(s, val_of(values[i]));
        n = has_pages ? run_length(values + i, count - i) : 1;
        int rc = has_pages ? read_run(s, values + i, n, to) : 0;
        if (rc)
            return rc;
        if (!has_pages)
            memcpy(to, values[i].iov_base, values[i].iov_len);
        for (size_t k = i; k < i + n; k++)
            to += values[k].iov_len;
    }
    return 0;
}
