#include "fs/store/space.h"

#include <stdbool.h>

#include "base/assert.h"
#include "fs/store/records/chunk_stub.h"

uint64_t space_of_chunk(uint64_t size)
{
    return size ? space_of_record(CHUNK_KEY_SIZE, CHUNK_HEAD_SIZE + size) : 0;
}

uint64_t space_of_chunk_record(const uint8_t *value, size_t size)
{
    size_t data_size = chunk_data_size(value, size);
    return data_size ? space_of_chunk(data_size) : SPACE_REFERENCE;
}

void space_subtract(struct meta *m, uint64_t price)
{
    ASSERT(m->space >= price);
    m->space -= price;
}

void space_change(struct meta *m, int64_t bytes)
{
    if (bytes < 0)
        space_subtract(m, (uint64_t)-bytes);
    else
        space_add(m, (uint64_t)bytes);
}

bool space_fits(uint64_t space, uint64_t limit, uint64_t growth)
{
    return growth == 0 || limit == 0 || (space < limit && growth <= limit - space);
}

uint64_t space_limit_of_mappings(const struct meta *m)
{
    uint64_t limit = m->capacity + m->capacity / 64;
    return limit < m->capacity ? UINT64_MAX : limit;
}
