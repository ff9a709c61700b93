#include "fs/store/records/chunk_stub.h"

#include "base/assert.h"

MDB_val chunk_stub_encode(size_t data_size, uint64_t slot, uint8_t stub[CHUNK_STUB_SIZE])
{
    ASSERT(data_size > 0);
    record_key_u64(stub, 0);
    record_key_u64(stub + 8, data_size);
    record_key_u64(stub + CHUNK_HASH_SIZE, slot);
    return record_val(stub, CHUNK_STUB_SIZE);
}

size_t chunk_data_size(const uint8_t *value, size_t size)
{
    if (size > CHUNK_HEAD_SIZE)
        return size - CHUNK_HEAD_SIZE;
    return chunk_is_stub(value, size) ? record_key_read_u64(value + 8) : 0;
}

struct term chunk_stub_difference(MDB_val key, const struct record *chunk)
{
    if (chunk->size <= CHUNK_HEAD_SIZE)
        return (struct term){{0, 0}};
    uint8_t bytes[CHUNK_STUB_SIZE];
    MDB_val stub = chunk_stub_encode(chunk->size - CHUNK_HEAD_SIZE, chunk->slot, bytes);
    struct term difference = record_term(DB_CHUNKS, key, stub);
    term_subtract(difference.half, chunk->term);
    return difference;
}
