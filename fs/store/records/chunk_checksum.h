/* fs/store/records/chunk_checksum.h: the checksum of a chunk's bytes, in its stored form. */
#ifndef FS_STORE_CHUNK_CHECKSUM_H
#define FS_STORE_CHUNK_CHECKSUM_H

#include <assert.h>
#include <string.h>

#include "base/hash.h"
#include "base/limits.h"

static_assert(sizeof(XXH128_canonical_t) == CHUNK_HASH_SIZE, "128 bits");

static inline void chunk_checksum(const uint8_t *bytes, size_t size, uint8_t to[CHUNK_HASH_SIZE])
{
    XXH128_canonical_t canonical;
    XXH128_canonicalFromHash(&canonical, XXH3_128bits(bytes, size));
    memcpy(to, canonical.digest, CHUNK_HASH_SIZE);
}

static inline bool chunk_checksum_is(const uint8_t stored[CHUNK_HASH_SIZE], XXH128_hash_t hash)
{
    XXH128_canonical_t canonical;
    XXH128_canonicalFromHash(&canonical, hash);
    return memcmp(stored, canonical.digest, CHUNK_HASH_SIZE) == 0;
}

static inline bool chunk_has_checksum(const uint8_t *bytes, size_t size,
                                      const uint8_t expected[CHUNK_HASH_SIZE])
{
    return chunk_checksum_is(expected, XXH3_128bits(bytes, size));
}

#endif
