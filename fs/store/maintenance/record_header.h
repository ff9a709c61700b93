/* fs/store/maintenance/record_header.h: precedes the key and the value of each record in a backup
 * (backup/format/dump.h) and in a transfer of stubs (fs/store/stub_transfer/stub_stream.h). */
#ifndef FS_RECORD_HEADER_H
#define FS_RECORD_HEADER_H

#include "base/cursor.h"

enum { RECORD_HEADER_SIZE = 1 + 2 + 4 };

struct record_header {
    unsigned table;
    size_t key_size, value_size;
};

static inline void record_header_encode(struct record_header h, uint8_t to[RECORD_HEADER_SIZE])
{
    struct writer w = writer_of(to, RECORD_HEADER_SIZE);
    write_u8(&w, (uint8_t)h.table);
    write_u16(&w, (uint16_t)h.key_size);
    write_u32(&w, (uint32_t)h.value_size);
}

static inline struct record_header record_header_read(struct cursor *c)
{
    struct record_header h = {.table = cursor_u8(c)};
    h.key_size = cursor_u16(c);
    h.value_size = cursor_u32(c);
    return h;
}

#endif
