#include "backup/read/whole_backup.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "backup/format/framing_reader.h"
#include "backup/format/outline.h"
#include "base/level.h"
#include "fs/store/maintenance/import.h"
#include "fs/store/maintenance/loader.h"
#include "migrate/backup/old_whole.h"
#include "migrate/backup/page_scan.h"
#include "migrate/old_formats.h"

static void show_progress(struct whole_backup *b, uint64_t bytes)
{
    b->bytes = bytes;
    if (b->progress)
        b->progress(b->step, bytes, b->chain->files[0].size);
}

static int take_pages(void *backup, const void *bytes, size_t size)
{
    struct whole_backup *b = backup;
    struct outline *o = b->chain->outline;
    uint64_t place;
    show_progress(b, b->bytes + size);
    if (o && places_reads_pipe(&o->places))
        return places_keep(&o->places, bytes, size, &place);
    return b->import ? store_import_write(b->import, bytes, size) : 0;
}

static void show_window(const struct whole_backup *b, uint64_t offset, const uint8_t *bytes)
{
    const struct chain_file *f = b->chain->files;
    if (b->chain->outline)
        b->chain->outline->places.window =
            (struct places_window){f->size ? f->fd : PLACES_PIPE, offset, bytes};
}

/* @loader may be nullptr. */
static int load_frames(struct whole_backup *b, struct framing_reader *reader, struct loader *loader,
                       char *error, size_t error_size)
{
    struct backup_frame f;
    int rc;
    while ((rc = framing_read(reader, &f)) > 0) {
        show_progress(b, reader->offset);
        show_window(b, reader->offset - f.size, f.payload);
        rc = loader ? loader_put_frame(loader, f.payload, f.size) : 0;
        if (rc == -EBADMSG)
            snprintf(error, error_size, "the backup has a malformed record; use another backup");
        if (rc)
            return rc;
    }
    return rc ? framing_explain(rc, error, error_size) : 0;
}

static int read_frames(struct whole_backup *b, const uint8_t *header, char *error,
                       size_t error_size)
{
    struct loader loader = {.store = NULL};
    struct framing_reader *reader =
        framing_reader_new(b->chain->files[0].fd, header, BACKUP_HEADER_SIZE, BACKUP_HEADER_SIZE);
    if (!reader)
        return -ENOMEM;
    struct loader *to = b->import ? &loader : nullptr;
    if (b->chain->outline)
        to = dump_outline_loader(b->chain->outline->dump);
    int rc = b->import ? loader_open(&loader, b->import) : 0;
    if (rc == 0)
        rc = load_frames(b, reader, to, error, error_size);
    if (rc == 0 && b->import)
        rc = loader_finish(&loader);
    loader_close(&loader);
    free(reader);
    return rc;
}

/* The LMDB file of a backup without frames has been verified, and if it came from a pipe, copied to
 * the spool. Its pages are not in the order of their tables. */
static int outline_pages(const struct whole_backup *b, struct outline *o)
{
    const bool is_spooled = places_reads_pipe(&o->places);
    const int fd = is_spooled ? o->places.spool : b->chain->files[0].fd;
    const size_t start = is_spooled ? 0 : BACKUP_HEADER_SIZE;
    bool is_mixed; /* the sum of the records reveals that too */
    uint8_t *bytes = mmap(nullptr, start + b->bytes, PROT_READ, MAP_PRIVATE, fd, 0);
    if (bytes == MAP_FAILED)
        return b->bytes ? -errno : -EBADMSG;
    o->places.window = (struct places_window){fd, 0, bytes};
    int rc = page_scan(bytes + start, b->bytes, dump_outline_loader(o->dump), &is_mixed);
    munmap(bytes, start + b->bytes);
    return rc;
}

static int read_outline(struct whole_backup *b, const uint8_t *header, char *error,
                        size_t error_size)
{
    struct outline *o = b->chain->outline;
    const bool has_frames = old_format_has(b->header.level, PART_FRAMES);
    const struct dump_options options = {has_frames, has_frames ? o->select : nullptr, o->context};
    o->is_all_in_dump = true;
    show_window(b, 0, nullptr);
    int rc = dump_outline_open(o->store, &o->places, options, &o->dump);
    if (rc == 0 && has_frames)
        rc = read_frames(b, header, error, error_size);
    else if (rc == 0)
        rc = old_whole_read(b->chain->files[0].fd, header, take_pages, b, error, error_size);
    if (rc)
        return rc;
    rc = has_frames ? 0 : outline_pages(b, o);
    if (rc == 0)
        rc = dump_outline_finish(o->dump);
    if (rc == 0)
        rc = dump_outline_check_sum(o->dump);
    if (rc == -EBADMSG)
        snprintf(error, error_size,
                 "the backup does not contain a valid paxfs store; use another backup");
    return rc;
}

/* A pipe cannot be rewound, so the bytes that the chain has read come first. Returns 0; -EBADMSG
 * with a message in *@problem; or another -errno. */
static int read_header(struct whole_backup *b, uint8_t header[BACKUP_HEADER_SIZE],
                       const char **problem)
{
    const int fd = b->chain->files[0].fd;
    size_t size = lseek(fd, 0, SEEK_SET) == 0 ? 0 : b->chain->start_size;
    memcpy(header, b->chain->start, size);
    while (!*problem && size < BACKUP_HEADER_SIZE) {
        ssize_t got = read(fd, header + size, BACKUP_HEADER_SIZE - size);
        if (got > 0)
            size += (size_t)got;
        else if (got == 0)
            *problem = "not a paxfs backup: the file is too short";
        else if (errno == EISDIR)
            *problem = "not a paxfs backup: it is a directory";
        else if (errno != EINTR)
            return -errno;
    }
    if (!*problem)
        *problem = backup_header_decode(header, &b->header);
    if (!*problem && b->header.level > level_known())
        *problem = LEVEL_UNKNOWN;
    return *problem ? -EBADMSG : 0;
}

int whole_backup_read(struct whole_backup *b, char *error, size_t error_size)
{
    uint8_t header[BACKUP_HEADER_SIZE];
    const char *problem = nullptr;
    int rc = read_header(b, header, &problem);
    if (problem)
        snprintf(error, error_size, "%s", problem);
    if (rc == 0 && b->chain->outline)
        return read_outline(b, header, error, error_size);
    if (rc == 0 && b->import && b->header.level >= LEVEL_LOST_CHUNKS)
        store_import_accept_corrupt_data(b->import);
    if (rc == 0 && old_format_has(b->header.level, PART_FRAMES))
        return read_frames(b, header, error, error_size);
    if (rc == 0)
        rc = old_whole_read(b->chain->files[0].fd, header, take_pages, b, error, error_size);
    return rc == -EIO && !b->import ? framing_explain(rc, error, error_size) : rc;
}
