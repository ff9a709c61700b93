#include "fs/store/records/meta.h"

#include <errno.h>
#include <string.h>

#include "base/assert.h"
#include "base/cursor.h"

enum { META_VERSION = 3, NUMBERS = sizeof(struct meta) / sizeof(uint64_t) };

static_assert(META_SIZE_MAX == 1 + sizeof(struct meta), "the fields are numbers of 8 bytes");

bool meta_is_key(const void *key, size_t size)
{
    return size == sizeof META_KEY - 1 && memcmp(key, META_KEY, size) == 0;
}

size_t meta_encode(const struct meta *m, uint8_t bytes[META_SIZE_MAX])
{
    uint64_t numbers[NUMBERS];
    memcpy(numbers, m, sizeof numbers);
    struct writer w = writer_of(bytes, META_SIZE_MAX);
    write_u8(&w, META_VERSION);
    for (size_t i = 0; i < NUMBERS; i++)
        write_u64(&w, numbers[i]);
    ASSERT(!w.failed);
    if (m->stubs > 0)
        return META_SIZE_MAX;
    static const uint8_t zeros[META_SIZE_LOCAL - META_SIZE];
    return memcmp(bytes + META_SIZE, zeros, sizeof zeros) == 0 ? META_SIZE : META_SIZE_LOCAL;
}

int meta_decode(const void *bytes, size_t size, struct meta *m)
{
    struct cursor c = cursor_of(bytes, size);
    uint8_t version = cursor_u8(&c);
    if (version != META_VERSION)
        return version && version < META_VERSION ? -EPROTO : -EBADMSG;
    uint64_t numbers[NUMBERS] = {0};
    bool is_short = size == META_SIZE || size == META_SIZE_LOCAL;
    size_t count = is_short ? (size - 1) / sizeof numbers[0] : NUMBERS;
    for (size_t i = 0; i < count; i++)
        numbers[i] = cursor_u64(&c);
    memcpy(m, numbers, sizeof numbers);
    return cursor_done(&c) && m->is_light <= 1 && is_short == (m->stubs == 0) ? 0 : -EBADMSG;
}
