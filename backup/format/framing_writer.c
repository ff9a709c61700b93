#include "backup/format/framing_writer.h"

#include <errno.h>
#include <string.h>
#include <sys/param.h>
#include <sys/random.h>

#include "base/assert.h"

enum {
    PACKED_MAX = 2048, /* small records share a frame of up to this size */
    /* Padding separates the last frames from their copies. */
    PADDING_MIN = 4096,
    PADDING_PART = 32, /* of the backup */
};

static void put(struct framing_writer *w, const uint8_t *bytes, size_t size)
{
    if (w->rc == 0 && size > 0)
        w->rc = w->sink.put(w->sink.context, bytes, size);
}

static void flush(struct framing_writer *w)
{
    put(w, w->buffer, w->buffered);
    w->buffered = 0;
}

static void put_frame(struct framing_writer *w, const struct backup_frame *f)
{
    size_t size = framing_encode(f, w->id, w->buffer + w->buffered);
    w->buffered += size;
    w->offset += size;
    if (w->buffered >= FRAMING_WRITE_SIZE)
        flush(w);
}

static void put_label(struct framing_writer *w, enum framing_kind kind)
{
    put_frame(w, &(struct backup_frame){kind, w->offset, w->id, w->header, w->header_size});
    flush(w);
}

/* Writes the copies of the previous batch. */
static void begin_batch(struct framing_writer *w)
{
    w->batch = !w->batch;
    w->batch_size = 0;
    struct framing_copies *copies = &w->copies[w->batch];
    flush(w);
    put(w, copies->bytes, copies->size);
    w->offset += copies->size;
    copies->size = 0;
}

static void close_frame(struct framing_writer *w, bool has_copy)
{
    struct framing_copies *copies = &w->copies[w->batch];
    struct backup_frame copy = w->open;
    copy.kind = FRAMING_COPY;
    put_frame(w, &w->open);
    if (has_copy)
        copies->size += framing_encode(&copy, w->id, copies->bytes + copies->size);
    w->batch_size += FRAMING_HEAD_SIZE + w->open.size;
    w->open.number++;
    w->open.size = 0;
    if (w->batch_size >= FRAMING_BATCH_SIZE) {
        put_label(w, FRAMING_LABEL);
        begin_batch(w);
    }
}

int framing_write_header(struct framing_writer *w, const uint8_t *header, size_t size)
{
    ASSERT(size <= sizeof w->header && w->offset == 0);
    if (getrandom(&w->id, sizeof w->id, 0) < 0)
        return -errno;
    memcpy(w->header, header, size);
    w->offset = w->header_size = size;
    w->open = (struct backup_frame){.kind = FRAMING_RECORDS, .payload = w->records};
    put(w, header, size);
    put_label(w, FRAMING_LABEL);
    return w->rc;
}

int framing_write_record(struct framing_writer *w, const struct iovec *parts, size_t count,
                         bool is_file_data)
{
    size_t size = 0;
    for (size_t i = 0; i < count; i++)
        size += parts[i].iov_len;
    if (size > FRAMING_PAYLOAD_MAX)
        return -EBADMSG;
    if (w->open.size > 0 && (is_file_data || w->open.size + size > PACKED_MAX))
        close_frame(w, true);
    if (w->open.size == 0)
        w->open.subject = w->subject;
    for (size_t i = 0; i < count; i++) {
        memcpy(w->records + w->open.size, parts[i].iov_base, parts[i].iov_len);
        w->open.size += parts[i].iov_len;
    }
    if (is_file_data)
        close_frame(w, false);
    return w->rc;
}

int framing_write_end(struct framing_writer *w)
{
    if (w->open.size > 0)
        close_frame(w, true);
    close_frame(w, true);
    size_t padding = MIN(w->offset / PADDING_PART, FRAMING_BATCH_SIZE);
    put_frame(w,
              &(struct backup_frame){.kind = FRAMING_PADDING, .size = MAX(padding, PADDING_MIN)});
    begin_batch(w);
    begin_batch(w);
    put_label(w, FRAMING_LAST_LABEL);
    return w->rc;
}
