#include "backup/read/whole_backup.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "backup/format/framing_reader.h"
#include "base/level.h"
#include "fs/store/maintenance/loader.h"

static void show_progress(struct whole_backup *b, uint64_t bytes)
{
    b->bytes = bytes;
    if (b->progress)
        b->progress(b->step, bytes, b->chain->files[0].size);
}

static int take_pages(void *backup, const void *bytes, size_t size)
{
    struct whole_backup *b = backup;
    show_progress(b, b->bytes + size);
    return b->import ? store_import_write(b->import, bytes, size) : 0;
}

static int load_frames(struct whole_backup *b, struct framing_reader *reader, struct loader *loader,
                       char *error, size_t error_size)
{
    struct backup_frame f;
    int rc;
    while ((rc = framing_read(reader, &f)) > 0) {
        show_progress(b, reader->offset);
        rc = b->import ? loader_put_frame(loader, f.payload, f.size) : 0;
        if (rc == -EBADMSG)
            snprintf(error, error_size, "the backup has a malformed record; use another backup");
        if (rc)
            return rc;
    }
    if (rc)
        return framing_explain(rc, error, error_size);
    return b->import ? loader_finish(loader) : 0;
}

static int read_frames(struct whole_backup *b, const uint8_t *header, char *error,
                       size_t error_size)
{
    struct loader loader = {.store = NULL};
    struct framing_reader *reader =
        framing_reader_new(b->chain->files[0].fd, header, BACKUP_HEADER_SIZE, BACKUP_HEADER_SIZE);
    if (!reader)
        return -ENOMEM;
    int rc = b->import ? loader_open(&loader, b->import) : 0;
    if (rc == 0)
        rc = load_frames(b, reader, &loader, error, error_size);
    loader_close(&loader);
    free(reader);
    return rc;
}

int whole_backup_read(struct whole_backup *b, char *error, size_t error_size)
{
    uint8_t header[BACKUP_HEADER_SIZE];
    const int fd = b->chain->files[0].fd;
    size_t size = lseek(fd, 0, SEEK_SET) == 0 ? 0 : b->chain->start_size;
    memcpy(header, b->chain->start, size);
    for (ssize_t got;
         size < sizeof header && (got = read(fd, header + size, sizeof header - size)) > 0;)
        size += (size_t)got;
    if (size == sizeof header && !backup_header_decode(header, &b->header) &&
        b->header.level >= LEVEL_EIGHTH && b->header.level <= level_known())
        return read_frames(b, header, error, error_size);
    int rc = backup_read_rest(fd, header, size, &b->header, take_pages, b, error, error_size);
    return rc == -EIO && !b->import ? framing_explain(rc, error, error_size) : rc;
}
