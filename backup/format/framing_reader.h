/* backup/format/framing_reader.h: reads frames (backup/format/framing.h) from a file or a pipe,
 * and refuses any damage. backup/salvage/frame_scan.h reads past damage. */
#ifndef BACKUP_FRAMING_READER_H
#define BACKUP_FRAMING_READER_H

#include "backup/format/framing.h"

struct framing_reader {
    int fd;
    uint64_t id, next_number;
    uint64_t offset; /* of the next frame */
    bool has_all_records, has_last_label;
    size_t header_size;
    size_t from, end; /* the unused bytes in `buffer` */
    uint8_t header[FRAMING_HEADER_MAX];
    uint8_t buffer[FRAMING_FRAME_MAX];
};

/* @start: the bytes that were already read from @fd, of which the first @header_size are the
 * header. Returns NULL without memory. Release the result with free(). */
struct framing_reader *framing_reader_new(int fd, const uint8_t *start, size_t start_size,
                                          size_t header_size);
/* Returns 1 and the next frame with records, which is valid until the next call; 0 at the end of a
 * complete backup; -ENODATA if it is truncated; -EMSGSIZE if bytes follow its end; -EBADMSG if it
 * is damaged; or -errno. */
int framing_read(struct framing_reader *r, struct backup_frame *f);
/* Turns an error of framing_read() into a message with a remedy. Returns -EBADMSG. */
int framing_explain(int rc, char *error, size_t error_size);

#endif
