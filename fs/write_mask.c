#include "fs/write_mask.h"

#include <string.h>
#include <sys/param.h>

/* A comparison of two vectors gives all ones in each byte for which it is true. */
typedef int8_t vector __attribute__((vector_size(16), aligned(1), may_alias));

constexpr size_t GROUP_VECTORS = WRITE_MASK_GROUP / sizeof(vector);
static_assert(WRITE_MASK_GROUP % sizeof(vector) == 0 && WRITE_MASK_GROUP <= UINT8_MAX);

/* An odd step reaches every value, and a large one soon leaves a sequence such as 0, 1, 2. */
constexpr uint8_t PLACEHOLDER_STEP = 157;

static vector repeat(uint8_t value)
{
    return (vector){} + (int8_t)value;
}

static bool is_new_value(const vector *bytes, const vector *base, uint8_t value)
{
    const vector values = repeat(value);
    vector found = {};
    for (size_t i = 0; i < GROUP_VECTORS; i++)
        found |= (bytes[i] == values) & (base[i] != values);
    uint64_t words[2];
    memcpy(words, &found, sizeof words);
    return (words[0] | words[1]) != 0;
}

/* Returns the group's placeholder, for which it tries @placeholder first. */
static uint8_t encode_group(const vector *bytes, vector *base, uint8_t placeholder)
{
    while (is_new_value(bytes, base, placeholder))
        placeholder += PLACEHOLDER_STEP;
    const vector placeholders = repeat(placeholder);
    for (size_t i = 0; i < GROUP_VECTORS; i++)
        base[i] = bytes[i] ^ ((bytes[i] ^ placeholders) & (bytes[i] == base[i]));
    return placeholder;
}

void write_mask_encode(const uint8_t *bytes, uint8_t *base, size_t size, uint8_t *mask)
{
    uint8_t placeholder = PLACEHOLDER_STEP;
    size_t at = 0;
    for (; size - at >= WRITE_MASK_GROUP; at += WRITE_MASK_GROUP) {
        placeholder =
            encode_group((const vector *)(bytes + at), (vector *)(base + at), placeholder);
        *mask++ = placeholder;
    }
    if (at == size)
        return;
    vector last[GROUP_VECTORS] = {}, last_base[GROUP_VECTORS] = {};
    memcpy(last, bytes + at, size - at);
    memcpy(last_base, base + at, size - at);
    *mask = encode_group(last, last_base, placeholder);
    memcpy(base + at, last_base, size - at);
}

static void apply_group(const uint8_t *data, uint8_t placeholder, size_t count, uint8_t *to)
{
    const vector placeholders = repeat(placeholder);
    size_t at = 0;
    for (; count - at >= sizeof(vector); at += sizeof(vector)) {
        const vector bytes = *(const vector *)(data + at);
        vector *target = (vector *)(to + at);
        *target ^= (*target ^ bytes) & (bytes != placeholders);
    }
    for (; at < count; at++)
        if (data[at] != placeholder)
            to[at] = data[at];
}

void write_mask_apply(struct masked_data from, size_t count, uint8_t *to)
{
    for (size_t done = 0; done < count;) {
        size_t at = from.offset + done;
        size_t piece = MIN(count - done, WRITE_MASK_GROUP - at % WRITE_MASK_GROUP);
        apply_group(from.data + at, from.mask[at / WRITE_MASK_GROUP], piece, to + done);
        done += piece;
    }
}

bool write_mask_changes(struct masked_data from, size_t index)
{
    size_t at = from.offset + index;
    return from.data[at] != from.mask[at / WRITE_MASK_GROUP];
}
