/* backup/format/framing.h: the layout of all backups, which confines damage
 * to the file data that it hits. docs/internals/disk-format.md has the byte offsets.
 *
 * The header is followed by frames. Each frame can be found and verified without its neighbours,
 * and frames with records are numbered, so that a missing one is noticed. A record of file data has
 * its own frame. All other records are written twice, far apart, and labels repeat the header.
 *
 * Checksums are seeded with a random ID. So neither the remains of another backup, nor a backup
 * that is stored as file data, can pass for a part of this one. */
#ifndef BACKUP_FRAMING_H
#define BACKUP_FRAMING_H

#include <stddef.h>
#include <stdint.h>

/* As a number, it exceeds the size of any block of the earlier format. */
#define FRAMING_MARKER "\xf0\x66\x72\xd7"

enum {
    FRAMING_MARKER_SIZE = 4,
    FRAMING_HEAD_SIZE = FRAMING_MARKER_SIZE + 8 + 1 + 4 + 2 * 8,
    FRAMING_PAYLOAD_MAX = (1 << 20) + 4096,
    FRAMING_FRAME_MAX = FRAMING_HEAD_SIZE + FRAMING_PAYLOAD_MAX,
    FRAMING_HEADER_MAX = 512,
    /* The copies of one batch of frames are written after the next batch. */
    FRAMING_BATCH_SIZE = 1 << 20,
};

enum framing_kind {
    FRAMING_RECORDS = 1, /* the last one is empty */
    FRAMING_COPY = 2,
    FRAMING_PADDING = 3,
    FRAMING_LABEL = 4,
    FRAMING_LAST_LABEL = 5,
};

struct backup_frame {
    enum framing_kind kind;
    uint64_t number;  /* 0, 1, ...; in a label, its own offset in the file */
    uint64_t subject; /* the inode or table of the first record; in a label, the ID */
    const uint8_t *payload;
    size_t size;
};

static inline bool framing_is_label(const struct backup_frame *f)
{
    return f->kind == FRAMING_LABEL || f->kind == FRAMING_LAST_LABEL;
}

/* Returns the number of bytes written. A NULL payload stands for zeroes. */
size_t framing_encode(const struct backup_frame *f, uint64_t id, uint8_t *to);
/* Decodes the frame at the start of @bytes, without verifying it. Returns 0; -ENODATA if it is
 * longer than @size; or -EBADMSG. */
int framing_decode(const uint8_t *bytes, size_t size, struct backup_frame *f);
/* @f is a result of framing_decode(). */
bool framing_is_intact(const struct backup_frame *f, uint64_t id);

#endif
