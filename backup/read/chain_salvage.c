#include "backup/read/chain_salvage.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <unistd.h>

#include "backup/read/scratch.h"
#include "backup/salvage/salvage.h"
#include "base/disk.h"
#include "base/level.h"

enum { SECTOR_SIZE = 4096, PIECE_SIZE = 64 << 10 };

static bool is_readable_file(const struct chain_file *f, chain_progress *progress)
{
    uint8_t piece[PIECE_SIZE];
    uint64_t at = 0;
    for (ssize_t got; f->size && (got = pread(f->fd, piece, sizeof piece, (off_t)at)) > 0;) {
        at += (uint64_t)got;
        if (progress)
            progress("checking", at, f->size);
    }
    return f->size && at == f->size;
}

/* Returns the number of bytes, or -1. An unreadable sector of a regular file reads as zeroes. */
static ssize_t read_piece(const struct chain_file *f, uint64_t at, uint8_t piece[PIECE_SIZE])
{
    if (f->size == 0)
        return read(f->fd, piece, PIECE_SIZE);
    size_t size = MIN(SECTOR_SIZE, f->size - at);
    ssize_t got = pread(f->fd, piece, size, (off_t)at);
    if (got >= 0)
        return got;
    memset(piece, 0, size);
    return (ssize_t)size;
}

static int replace_with_copy(struct chain_file *f, chain_progress *progress)
{
    char path[PATH_MAX];
    uint8_t piece[PIECE_SIZE];
    uint64_t at = 0;
    snprintf(path, sizeof path, "%s/.paxfs-backup-XXXXXX", scratch_default_parent());
    int copy = mkostemp(path, O_CLOEXEC);
    if (copy < 0)
        return -errno;
    int rc = disk_remove(path);
    for (ssize_t got; rc == 0 && (got = read_piece(f, at, piece)) != 0; at += (uint64_t)got) {
        rc = got < 0 ? -errno : disk_append(copy, path, piece, (size_t)got);
        if (progress)
            progress("copying", at, f->size);
    }
    close(f->fd);
    f->fd = copy;
    f->size = at;
    return rc;
}

static int map_file(struct chain_file *f, struct salvage_source *source, chain_progress *progress,
                    char *error, size_t error_size)
{
    int rc = is_readable_file(f, progress) ? 0 : replace_with_copy(f, progress);
    if (rc == -EISDIR) {
        snprintf(error, error_size, "not a paxfs backup: it is a directory");
        return -EBADMSG;
    }
    if (rc) {
        snprintf(error, error_size,
                 "cannot copy the backup to %s: %s; set TMPDIR to a directory with room for it",
                 scratch_default_parent(), strerror(-rc));
        return rc;
    }
    const void *bytes = f->size ? mmap(NULL, f->size, PROT_READ, MAP_PRIVATE, f->fd, 0) : "";
    if (bytes == MAP_FAILED)
        return -errno;
    *source = (struct salvage_source){.bytes = bytes, .size = f->size, .fd = f->fd};
    salvage_identify(source);
    f->header = source->header;
    return 0;
}

/* A wrong chain is a mistake, not damage, so it is refused as usual. */
static int check_place(const struct chain *c, const struct salvage_source *sources, size_t i,
                       char *error, size_t error_size)
{
    const char *problem = NULL;
    if (sources[i].header.level > level_known())
        problem = LEVEL_UNKNOWN;
    else if (sources[i].is_whole_store && c->count > 1)
        problem = "it is not a snapshot backup, so it cannot be part of a chain; name it alone";
    if (problem) {
        snprintf(error, error_size, "%s", problem);
        return -EBADMSG;
    }
    bool is_known = sources[i].has_header && (i == 0 || sources[i - 1].has_header);
    return is_known ? chain_check_place(c, i, error, error_size) : 0;
}

int chain_salvage(struct chain *c, struct store *s, chain_progress *progress, char *error,
                  size_t error_size)
{
    struct salvage_source *sources = calloc(c->count, sizeof *sources);
    if (!sources)
        return -ENOMEM;
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < c->count; i++) {
        c->current = c->files[i].name;
        rc = map_file(&c->files[i], &sources[i], progress, error, error_size);
        if (rc == 0)
            rc = check_place(c, sources, i, error, error_size);
    }
    if (rc == 0 &&
        (rc = salvage_unpack(sources, c->count, s, c->outline, progress, &c->losses)) == -EBADMSG)
        snprintf(error, error_size, "%s; use another backup",
                 sources->has_header ? "no file in it can be recovered"
                                     : "not a paxfs backup, or no file in it can be recovered");
    for (size_t i = 0; i < c->count; i++)
        if (sources[i].size)
            munmap((void *)(uintptr_t)sources[i].bytes, sources[i].size);
    free(sources);
    return rc;
}
