/* fs/store/records/chunk_stub.h: the stored form of a chunk without its data.
 *
 * A stub has the size of the chunk's data and the slot that wrote it, but neither the data nor its
 * checksum. It is encoded like a reference (chunk_reference.h) to the number 0, which no shared
 * chunk has. References are the same in both kinds of store.
 *
 * All chunks of a light store are stubs. A full store has a stub where a change has needed bytes
 * that were lost, until a repair supplies the chunk. `meta.stubs` counts those. */
#ifndef FS_STORE_CHUNK_STUB_H
#define FS_STORE_CHUNK_STUB_H

#include "fs/store/records/record.h"

enum { CHUNK_STUB_SIZE = CHUNK_HEAD_SIZE };

static inline bool chunk_is_stub(const uint8_t *value, size_t size)
{
    if (size != CHUNK_STUB_SIZE || record_key_read_u64(value) != 0)
        return false;
    uint64_t data_size = record_key_read_u64(value + 8);
    return data_size > 0 && data_size <= CHUNK_SIZE;
}

/* Returns a view of @stub. */
MDB_val chunk_stub_encode(size_t data_size, uint64_t slot, uint8_t stub[CHUNK_STUB_SIZE]);
/* The size of the data that a value of DB_CHUNKS contains or, as a stub, stands for. It is 0 for a
 * reference. Only the head of @value is read. */
size_t chunk_data_size(const uint8_t *value, size_t size);
/* The amount by which the sum of the record hashes would change if @chunk became a stub. Does not
 * use `chunk->bytes`, which a change of the batch can invalidate. */
struct term chunk_stub_difference(MDB_val key, const struct record *chunk);

#endif
