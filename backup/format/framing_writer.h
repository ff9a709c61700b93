/* backup/format/framing_writer.h: puts records into frames (backup/format/framing.h).
 * Functions return 0, or the first error of the sink. */
#ifndef BACKUP_FRAMING_WRITER_H
#define BACKUP_FRAMING_WRITER_H

#include <sys/uio.h>

#include "backup/format/framing.h"

enum { FRAMING_WRITE_SIZE = 256 << 10 };

struct framing_sink {
    int (*put)(void *context, const uint8_t *bytes, size_t size);
    void *context;
};

struct framing_copies {
    size_t size;
    uint8_t bytes[FRAMING_BATCH_SIZE + FRAMING_FRAME_MAX];
};

/* Large; do not put it on the stack. Start with zeroes, and set `sink`. */
struct framing_writer {
    struct framing_sink sink;
    int rc;
    uint64_t id;
    uint64_t offset;          /* of the next frame */
    struct backup_frame open; /* the frame that is being filled */
    uint64_t subject;         /* of the next record; set by the caller */
    size_t header_size, buffered, batch_size;
    int batch; /* the index of the current batch in `copies` */
    uint8_t header[FRAMING_HEADER_MAX];
    uint8_t records[FRAMING_PAYLOAD_MAX];
    uint8_t buffer[FRAMING_WRITE_SIZE + FRAMING_FRAME_MAX];
    struct framing_copies copies[2];
};

int framing_write_header(struct framing_writer *w, const uint8_t *header, size_t size);
/* Adds one record, given in @count parts. Returns -EBADMSG if it exceeds FRAMING_PAYLOAD_MAX. */
int framing_write_record(struct framing_writer *w, const struct iovec *parts, size_t count,
                         bool is_file_data);
/* Without this call, the output is a truncated backup. */
int framing_write_end(struct framing_writer *w);

#endif
