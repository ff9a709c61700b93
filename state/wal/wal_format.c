/* The file `format` has one line of text. To make parsing strict, the values that sscanf() reads
 * are formatted again and compared with the text. */
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/assert.h"
#include "base/disk.h"
#include "base/level.h"
#include "state/wal/wal_internal.h"

#define OUT_VERSION "paxfs-log version=%" PRIu32 " "
#define OUT         OUT_VERSION "salt=%016" PRIx64 " segment_size=%" PRIu64 "\n"
#define IN          "paxfs-log version=%" SCNu32 " salt=%16" SCNx64 " segment_size=%" SCNu64

size_t wal_format_write(const struct wal_format *f, char text[WAL_FORMAT_SIZE])
{
    int size = snprintf(text, WAL_FORMAT_SIZE, OUT, f->level, f->salt, f->segment_size);
    ASSERT(size > 0 && size < WAL_FORMAT_SIZE);
    return (size_t)size;
}

/* NOLINTBEGIN(cert-err34-c): the result is formatted again and compared */
int wal_format_read(const char *text, struct wal_format *f)
{
    char again[WAL_FORMAT_SIZE];
    *f = (struct wal_format){0};
    int fields = sscanf(text, IN, &f->level, &f->salt, &f->segment_size);
    snprintf(again, sizeof again, OUT_VERSION, f->level);
    if (f->level > level_known() && strncmp(text, again, strlen(again)) == 0)
        return -EPROTO;
    if (fields != 3 || f->level == 0)
        return -EBADMSG;
    wal_format_write(f, again);
    return strcmp(text, again) == 0 ? 0 : -EBADMSG;
}
/* NOLINTEND(cert-err34-c) */

int wal_set_level(const char *dir, uint32_t level)
{
    char path[WAL_PATH_SIZE], text[WAL_FORMAT_SIZE];
    struct wal_format f;
    size_t size;
    if (snprintf(path, sizeof path, "%s/format", dir) >= (int)sizeof path)
        return -ENAMETOOLONG;
    int rc = disk_read_all(path, text, sizeof text - 1, &size);
    if (rc < 0)
        return rc;
    text[size] = '\0';
    rc = wal_format_read(text, &f);
    if (rc < 0 || f.level == level)
        return rc;
    f.level = level;
    size = wal_format_write(&f, text);
    return disk_replace(dir, "format", text, size);
}
