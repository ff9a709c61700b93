#include "state/cache_size.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "base/note.h"
#include "base/text/quantity.h"
#include "fs/store/cache/chunk_cache.h"

#define NOTE          "cache-size"
#define AUTO_SIZE_MAX (4 * GIB)

int cache_size_parse(const char *text, uint64_t *bytes)
{
    *bytes = 0;
    if (strcmp(text, CACHE_SIZE_AUTO) == 0)
        return 0;
    if (quantity_parse_size(text, bytes) < 0 || *bytes < CHUNK_SIZE ||
        *bytes > CHUNK_CACHE_SIZE_MAX)
        return -EINVAL;
    *bytes -= *bytes % CHUNK_SIZE;
    return 0;
}

int cache_size_save(const char *state_dir, const char *text)
{
    char line[CACHE_SIZE_TEXT_SIZE];
    uint64_t bytes;
    if (cache_size_parse(text, &bytes) < 0)
        return -EINVAL;
    if (bytes == 0)
        return note_remove(state_dir, NOTE);
    int power = __builtin_ctzll(bytes) / 10; /* of the largest unit that divides the size */
    snprintf(line, sizeof line, "%" PRIu64 "%c\n", bytes >> 10 * power, "BKMGT"[power]);
    return note_write(state_dir, NOTE, line);
}

int cache_size_load(const char *state_dir, char text[CACHE_SIZE_TEXT_SIZE])
{
    uint64_t bytes;
    int rc = note_read(state_dir, NOTE, text, CACHE_SIZE_TEXT_SIZE);
    if (rc == -ENOENT)
        snprintf(text, CACHE_SIZE_TEXT_SIZE, CACHE_SIZE_AUTO);
    else if (rc < 0)
        return rc;
    text[strcspn(text, "\n")] = '\0';
    return cache_size_parse(text, &bytes) < 0 ? -EBADMSG : 0;
}

/* The index takes memory even for cells that would never fit on the disk. */
uint64_t cache_size_on_disk(uint64_t bytes, uint64_t disk_total)
{
    uint64_t size = bytes ? MIN(bytes, disk_total) : MIN(disk_total / 4, AUTO_SIZE_MAX);
    return MAX(size, CHUNK_SIZE);
}
