#include "fs/store/records/head.h"

#include <string.h>
#include <xxhash.h>

#include "base/assert.h"
#include "base/cursor.h"

enum { CHECKSUM_SIZE = 8 };

size_t head_body_size(size_t size)
{
    size_t rest = size % BODY_PIECE_SIZE;
    return rest <= HEAD_TAIL_MAX ? size - rest : size;
}

static uint64_t checksum(enum db db, MDB_val key, const uint8_t *prefix, const uint8_t *fields)
{
    uint64_t sum = XXH3_64bits_withSeed(key.mv_data, key.mv_size, db);
    sum = XXH3_64bits_withSeed(prefix, record_prefix_size(db), sum);
    return XXH3_64bits_withSeed(fields, HEAD_FIELDS_SIZE - CHECKSUM_SIZE, sum);
}

size_t head_encode(enum db db, MDB_val key, const struct record *r, const uint8_t *prefix,
                   const uint8_t *tail, uint8_t to[HEAD_SIZE_MAX])
{
    size_t prefix_size = record_prefix_size(db);
    struct writer w = writer_of(to, HEAD_SIZE_MAX);
    write_bytes(&w, prefix, prefix_size);
    write_bytes(&w, tail, r->size - prefix_size - r->body.size);
    const uint8_t *fields = to + w.size;
    write_u64(&w, r->body.number);
    write_u32(&w, (uint32_t)r->size);
    write_u64(&w, r->term.half[0]);
    write_u64(&w, r->term.half[1]);
    write_u64(&w, checksum(db, key, to, fields));
    ASSERT(!w.failed);
    return w.size;
}

bool head_decode(enum db db, MDB_val key, MDB_val stored, struct record *r)
{
    size_t prefix_size = record_prefix_size(db);
    if (stored.mv_size < prefix_size + HEAD_FIELDS_SIZE || stored.mv_size > HEAD_SIZE_MAX)
        return false;
    size_t inline_size = stored.mv_size - HEAD_FIELDS_SIZE;
    const uint8_t *fields = (const uint8_t *)stored.mv_data + inline_size;
    struct cursor c = cursor_of(fields, HEAD_FIELDS_SIZE);
    r->bytes = stored.mv_data;
    r->slot = record_slot(db, r->bytes);
    r->body.number = cursor_u64(&c);
    r->size = cursor_u32(&c);
    r->term.half[0] = cursor_u64(&c);
    r->term.half[1] = cursor_u64(&c);
    r->body.size = r->size - inline_size;
    return cursor_u64(&c) == checksum(db, key, r->bytes, fields) && r->body.number != 0 &&
           r->size > inline_size && r->size <= BODY_SIZE_MAX &&
           r->body.size == head_body_size(r->size - prefix_size);
}
