#include "fs/mirror/contents.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/limits.h"

enum { READ_SIZE = 8 * CHUNK_SIZE, COPY_SIZE = 16 << 20 };

int mirror_ranges_add(struct mirror_ranges *r, struct mirror_range range)
{
    struct mirror_range *last = r->count ? &r->list[r->count - 1] : NULL;
    if (last && last->is_hole == range.is_hole && last->end >= range.start) {
        last->end = MAX(last->end, range.end);
        return 0;
    }
    if (r->count == r->room) {
        struct mirror_range *larger = reallocarray(r->list, 2 * r->room + 1, sizeof *larger);
        if (!larger)
            return -ENOMEM;
        r->list = larger;
        r->room = 2 * r->room + 1;
    }
    r->list[r->count++] = range;
    return 0;
}

/* Moves @extent to the data or hole that starts at @offset, unless it still contains @offset. */
static int advance(int fd, uint64_t offset, uint64_t size, struct mirror_range *extent)
{
    if (offset < extent->end)
        return 0;
    *extent = (struct mirror_range){offset, size, true};
    off_t end = fd < 0 ? (off_t)size : lseek(fd, (off_t)offset, SEEK_DATA);
    if (end < 0)
        return errno == ENXIO ? 0 : -errno;
    extent->is_hole = end > (off_t)offset;
    if (!extent->is_hole && (end = lseek(fd, end, SEEK_HOLE)) < 0 && errno != ENXIO)
        return -errno;
    extent->end = MIN((uint64_t)end, size);
    return end > (off_t)offset ? 0 : -EAGAIN;
}

static int read_exactly(int fd, char *bytes, uint64_t start, uint64_t end)
{
    while (start < end) {
        ssize_t got = pread(fd, bytes, end - start, (off_t)start);
        if (got <= 0)
            return got < 0 ? -errno : -EAGAIN;
        bytes += got;
        start += (uint64_t)got;
    }
    return 0;
}

/* Only whole chunks can be shared, so a range is widened within the source's @extent. */
static int add_widened(struct mirror_ranges *r, struct mirror_range extent, uint64_t start,
                       uint64_t end)
{
    extent.start = MAX(extent.start, start / CHUNK_SIZE * CHUNK_SIZE);
    extent.end = MIN(extent.end, (end + CHUNK_SIZE - 1) / CHUNK_SIZE * CHUNK_SIZE);
    return mirror_ranges_add(r, extent);
}

int mirror_contents_compare(int source, int target, uint64_t size, struct mirror_ranges *r)
{
    struct mirror_range from = {0}, to = {0};
    char *bytes = malloc((size_t)2 * READ_SIZE);
    int rc = bytes ? 0 : -ENOMEM;
    for (uint64_t start = 0, end; rc == 0 && start < size; start = end) {
        rc = advance(source, start, size, &from);
        if (rc == 0)
            rc = advance(target, start, size, &to);
        end = MIN(from.end, to.end);
        bool differs = from.is_hole != to.is_hole;
        if (rc == 0 && !from.is_hole && !to.is_hole) {
            end = MIN(end, start + READ_SIZE);
            rc = read_exactly(source, bytes, start, end);
            if (rc == 0)
                rc = read_exactly(target, bytes + READ_SIZE, start, end);
            /* A lost chunk counts as a difference. The copy reports any other cause of EIO. */
            differs = rc == -EIO || (rc == 0 && memcmp(bytes, bytes + READ_SIZE, end - start) != 0);
            rc = differs ? 0 : rc;
        }
        if (rc == 0 && differs)
            rc = add_widened(r, from, start, end);
    }
    free(bytes);
    return rc;
}

int mirror_contents_read(int source, struct mirror_range range)
{
    struct mirror_range extent = {};
    char *bytes = malloc(READ_SIZE);
    int rc = bytes ? 0 : -ENOMEM;
    for (uint64_t start = range.start, end; rc == 0 && start < range.end; start = end) {
        rc = advance(source, start, range.end, &extent);
        end = extent.is_hole ? extent.end : MIN(extent.end, start + READ_SIZE);
        if (rc == 0 && !extent.is_hole)
            rc = read_exactly(source, bytes, start, end);
    }
    free(bytes);
    return rc;
}

struct mirror_range mirror_ranges_span(const struct mirror_ranges *r)
{
    return r->count ? (struct mirror_range){r->list[0].start, r->list[r->count - 1].end, false}
                    : (struct mirror_range){0};
}

static bool has_same_bytes(int source, int target, struct mirror_range range)
{
    char bytes[2][CHUNK_SIZE];
    return range.end - range.start <= CHUNK_SIZE &&
           read_exactly(source, bytes[0], range.start, range.end) == 0 &&
           read_exactly(target, bytes[1], range.start, range.end) == 0 &&
           memcmp(bytes[0], bytes[1], range.end - range.start) == 0;
}

bool mirror_contents_is_atomic(int source, int target, const struct mirror_ranges *r)
{
    const struct mirror_range span = mirror_ranges_span(r);
    struct stat from, to;
    if (r->count == 0)
        return true;
    if (span.end - span.start > COPY_SIZE_MAX || fstat(source, &from) < 0 ||
        fstat(target, &to) < 0 || lseek(source, (off_t)span.start, SEEK_HOLE) < (off_t)span.end)
        return false;
    if (to.st_size > from.st_size) /* after an append, the copy only shares the last chunk again */
        return has_same_bytes(source, target, span);
    return to.st_size == from.st_size || (off_t)span.end == from.st_size;
}

int mirror_contents_copy(int source, int target, struct mirror_range *range)
{
    off_t from = (off_t)range->start, to = from;
    size_t size = MIN(range->end - range->start, (uint64_t)COPY_SIZE);
    ssize_t copied = copy_file_range(source, &from, target, &to, size, 0);
    if (copied < 0 && (errno == EXDEV || errno == EOPNOTSUPP) && lseek(target, to, SEEK_SET) >= 0)
        copied = sendfile(target, source, &from, size);
    if (copied <= 0)
        return copied < 0 ? -errno : -EAGAIN;
    range->start += (uint64_t)copied;
    return 0;
}
