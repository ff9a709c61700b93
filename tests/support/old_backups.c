#include "tests/support/old_backups.h"

#include "base/assert.h"
#include "base/cursor.h"
#include "base/hash.h"
#include "migrate/backup/old_blocks.h"
#include "migrate/backup/old_whole.h"

static void append(struct buffer *out, const void *bytes, size_t size)
{
    ASSERT(size == 0 || buffer_append(out, bytes, size) == 0);
}

static void append_u64(struct buffer *out, uint64_t number)
{
    uint8_t bytes[8];
    struct writer w = writer_of(bytes, sizeof bytes);
    write_u64(&w, number);
    append(out, bytes, sizeof bytes);
}

void old_backup_whole(const struct backup_header *h, const void *body, size_t size,
                      struct buffer *out)
{
    const size_t start = out->size;
    uint8_t header[BACKUP_HEADER_SIZE];
    backup_header_encode(h, header);
    append(out, header, sizeof header);
    append(out, body, size);
    append_u64(out, OLD_WHOLE_TRAILER_MAGIC);
    append_u64(out, size);
    append_u64(out, XXH3_64bits(out->bytes + start, out->size - start));
}

void old_backup_block(const void *records, size_t size, uint64_t *checksum, struct buffer *out)
{
    uint8_t head[OLD_BLOCK_HEAD_SIZE];
    struct writer w = writer_of(head, sizeof head);
    *checksum = old_block_checksum(records, size, *checksum);
    write_u32(&w, (uint32_t)size);
    write_u64(&w, *checksum);
    append(out, head, sizeof head);
    append(out, records, size);
}
