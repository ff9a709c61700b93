#include "backup/format/framing_reader.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/assert.h"
#include "fs/store/maintenance/backup.h"

struct framing_reader *framing_reader_new(int fd, const uint8_t *start, size_t start_size,
                                          size_t header_size)
{
    ASSERT(header_size <= start_size && start_size <= FRAMING_HEADER_MAX);
    struct framing_reader *r = calloc(1, sizeof *r);
    if (!r)
        return NULL;
    r->fd = fd;
    r->offset = r->from = r->header_size = header_size;
    r->end = start_size;
    memcpy(r->header, start, header_size);
    memcpy(r->buffer, start, start_size);
    return r;
}

/* Returns -ENODATA at the end of the file. */
static int read_more(struct framing_reader *r)
{
    ssize_t got;
    memmove(r->buffer, r->buffer + r->from, r->end - r->from);
    r->end -= r->from;
    r->from = 0;
    do
        got = read(r->fd, r->buffer + r->end, sizeof r->buffer - r->end);
    while (got < 0 && errno == EINTR);
    if (got <= 0)
        return got < 0 ? -errno : -ENODATA;
    r->end += (size_t)got;
    return 0;
}

static bool is_in_place(const struct framing_reader *r, const struct backup_frame *f)
{
    if (f->kind == FRAMING_RECORDS)
        return !r->has_all_records && f->number == r->next_number;
    if (!framing_is_label(f))
        return true;
    return f->number == r->offset && (r->has_all_records || f->kind == FRAMING_LABEL) &&
           f->size == r->header_size && memcmp(f->payload, r->header, f->size) == 0;
}

static int read_frame(struct framing_reader *r, struct backup_frame *f)
{
    int rc;
    while ((rc = framing_decode(r->buffer + r->from, r->end - r->from, f)) == -ENODATA)
        if ((rc = read_more(r)) < 0)
            return rc;
    if (rc)
        return rc;
    if (r->offset == r->header_size)
        r->id = f->subject;
    if (!framing_is_intact(f, r->id) || !is_in_place(r, f))
        return -EBADMSG;
    r->from += FRAMING_HEAD_SIZE + f->size;
    r->offset += FRAMING_HEAD_SIZE + f->size;
    return 0;
}

int framing_read(struct framing_reader *r, struct backup_frame *f)
{
    while (!r->has_last_label) {
        int rc = read_frame(r, f);
        if (rc)
            return rc;
        r->has_last_label = f->kind == FRAMING_LAST_LABEL;
        if (f->kind != FRAMING_RECORDS)
            continue;
        r->next_number++;
        if (f->size > 0)
            return 1;
        r->has_all_records = true;
    }
    int rc = r->from == r->end ? read_more(r) : 0;
    if (rc == 0)
        return -EMSGSIZE;
    return rc == -ENODATA ? 0 : rc;
}

int framing_explain(int rc, char *error, size_t error_size)
{
    if (rc == -ENODATA)
        snprintf(error, error_size, "the backup is truncated" BACKUP_REMEDY);
    else if (rc == -EMSGSIZE)
        snprintf(error, error_size, "the backup has extra bytes after its end" BACKUP_REMEDY);
    else if (rc == -EBADMSG)
        snprintf(error, error_size, "the backup has a wrong checksum" BACKUP_REMEDY);
    else
        snprintf(error, error_size, "cannot read it: %s" BACKUP_REMEDY, strerror(-rc));
    return -EBADMSG;
}
