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
            differs = rc == 0 && memcmp(bytes, bytes + READ_SIZE, end - start) != 0;
        }
        if (rc == 0 && differs)
            rc = add_widened(r, from, start, end);
    }
    free(bytes);
    return rc;
}

/* Cutting a chunk that a snapshot holds needs space for a copy of the rest. If @before will
 * overwrite that rest anyway, the cut at @offset moves to the start of the chunk. */
static off_t cut_point(const struct mirror_range *before, uint64_t offset)
{
    uint64_t start = offset / CHUNK_SIZE * CHUNK_SIZE;
    return (off_t)(before && before->start <= start && before->end >= offset ? start : offset);
}

int mirror_contents_release(int target, uint64_t size, const struct mirror_ranges *r)
{
    const struct mirror_range *before = NULL;
    struct stat st;
    for (size_t i = 0; i < r->count && r->list[i].start < size; before = &r->list[i++]) {
        const struct mirror_range *range = &r->list[i];
        /* The last block is freed only if the hole covers all of it. */
        uint64_t end = range->end < size ? range->end : MIN(size + CHUNK_SIZE, (uint64_t)INT64_MAX);
        off_t start = cut_point(before, range->start);
        if (range->is_hole && fallocate(target, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, start,
                                        (off_t)end - start) < 0)
            return -errno;
    }
    if (fstat(target, &st) < 0)
        return -errno;
    return st.st_size > (off_t)size && ftruncate(target, cut_point(before, size)) < 0 ? -errno : 0;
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
