/* tests/unit/base/hash.c: hashes do not depend on the instructions that compute them. */
#include <criterion/criterion.h>
#include <xxhash.h>

static XXH64_hash_t (*const portable_64)(const void *, size_t, XXH64_hash_t) = XXH3_64bits_withSeed;
static XXH128_hash_t (*const portable_128)(const void *, size_t) = XXH3_128bits;

#include "base/hash.h"
#include "base/prng.h"

static XXH128_hash_t in_pieces(const uint8_t *bytes, size_t size, size_t piece)
{
    XXH3_state_t state;
    XXH3_INITSTATE(&state);
    XXH3_128bits_reset(&state);
    for (size_t at = 0; at < size; at += piece)
        XXH3_128bits_update(&state, bytes + at, size - at < piece ? size - at : piece);
    return XXH3_128bits_digest(&state);
}

Test(hash, equals_the_portable_hash_at_any_size_and_alignment)
{
    static uint8_t bytes[70000];
    struct prng p = {.state = 1};
    for (size_t i = 0; i < sizeof bytes; i++)
        bytes[i] = (uint8_t)prng_below(&p, 256);
    for (size_t size = 0; size < sizeof bytes - 64; size += size < 2100 ? 1 : 997) {
        const uint8_t *at = bytes + prng_below(&p, 64);
        cr_assert_eq(XXH3_64bits(at, size), portable_64(at, size, 0));
        cr_assert_eq(XXH3_64bits_withSeed(at, size, p.state), portable_64(at, size, p.state));
        cr_assert(XXH128_isEqual(XXH3_128bits(at, size), portable_128(at, size)));
        cr_assert(XXH128_isEqual(in_pieces(at, size, 4080), portable_128(at, size)));
        cr_assert(XXH128_isEqual(in_pieces(at, size, 100), portable_128(at, size)));
    }
}
