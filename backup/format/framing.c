#include "backup/format/framing.h"

#include <errno.h>
#include <string.h>

#include "base/cursor.h"
#include "base/hash.h"

enum { CHECKED_FROM = FRAMING_MARKER_SIZE + 8 };

static uint64_t checksum_of(const uint8_t *frame, size_t payload_size, uint64_t id)
{
    return XXH3_64bits_withSeed(frame + CHECKED_FROM,
                                FRAMING_HEAD_SIZE - CHECKED_FROM + payload_size, id);
}

size_t framing_encode(const struct backup_frame *f, uint64_t id, uint8_t *to)
{
    struct writer w = writer_of(to + CHECKED_FROM, FRAMING_HEAD_SIZE - CHECKED_FROM);
    write_u8(&w, (uint8_t)f->kind);
    write_u32(&w, (uint32_t)f->size);
    write_u64(&w, f->number);
    write_u64(&w, f->subject);
    if (f->payload)
        memcpy(to + FRAMING_HEAD_SIZE, f->payload, f->size);
    else
        memset(to + FRAMING_HEAD_SIZE, 0, f->size);
    w = writer_of(to, CHECKED_FROM);
    write_bytes(&w, FRAMING_MARKER, FRAMING_MARKER_SIZE);
    write_u64(&w, checksum_of(to, f->size, id));
    return FRAMING_HEAD_SIZE + f->size;
}

int framing_decode(const uint8_t *bytes, size_t size, struct backup_frame *f)
{
    if (size < FRAMING_HEAD_SIZE)
        return -ENODATA;
    struct cursor c = cursor_of(bytes + CHECKED_FROM, size - CHECKED_FROM);
    uint8_t kind = cursor_u8(&c);
    f->size = cursor_u32(&c);
    f->number = cursor_u64(&c);
    f->subject = cursor_u64(&c);
    f->payload = c.at;
    if (memcmp(bytes, FRAMING_MARKER, FRAMING_MARKER_SIZE) != 0 || kind < FRAMING_RECORDS ||
        kind > FRAMING_LAST_LABEL || f->size > FRAMING_PAYLOAD_MAX || f->number > INT64_MAX)
        return -EBADMSG;
    f->kind = (enum framing_kind)kind;
    return f->size > c.left ? -ENODATA : 0;
}

bool framing_is_intact(const struct backup_frame *f, uint64_t id)
{
    const uint8_t *frame = f->payload - FRAMING_HEAD_SIZE;
    struct cursor c = cursor_of(frame + FRAMING_MARKER_SIZE, 8);
    return cursor_u64(&c) == checksum_of(frame, f->size, id);
}
