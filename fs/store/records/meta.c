#include "fs/store/records/meta.h"

#include <errno.h>
#include <string.h>

#include "base/assert.h"
#include "base/cursor.h"

enum { META_VERSION = 3, NUMBERS = sizeof(struct meta) / sizeof(uint64_t) };

static_assert(META_SIZE == 1 + sizeof(struct meta), "the fields are numbers of 8 bytes");

bool meta_is_key(const void *key, size_t size)
{
    return size == sizeof META_KEY - 1 && memcmp(key, META_KEY, size) == 0;
}

void meta_encode(const struct meta *m, uint8_t bytes[META_SIZE])
{
    uint64_t numbers[NUMBERS];
    memcpy(numbers, m, sizeof numbers);
    struct writer w = writer_of(bytes, META_SIZE);
    write_u8(&w, META_VERSION);
    for (size_t i = 0; i < NUMBERS; i++)
        write_u64(&w, numbers[i]);
    ASSERT(!w.failed);
}

int meta_decode(const void *bytes, size_t size, struct meta *m)
{
    struct cursor c = cursor_of(bytes, size);
    uint8_t version = cursor_u8(&c);
    if (version != META_VERSION)
        return version && version < META_VERSION ? -EPROTO : -EBADMSG;
    uint64_t numbers[NUMBERS];
    for (size_t i = 0; i < NUMBERS; i++)
        numbers[i] = cursor_u64(&c);
    memcpy(m, numbers, sizeof numbers);
    return cursor_done(&c) ? 0 : -EBADMSG;
}
