/* base/hash.h: xxhash.h for code that hashes file data.
 *
 * On x86, libxxhash uses only SSE2 unless it is called through its dispatcher, which selects AVX2
 * or AVX-512 at run time. The hashes are the same. Not every build of the library has the
 * dispatcher. */
#ifndef BASE_HASH_H
#define BASE_HASH_H

#define XXH_STATIC_LINKING_ONLY /* allows a hash state on the stack */
#include <xxhash.h>

#ifdef PAXFS_XXHASH_DISPATCH
#include <xxh_x86dispatch.h> /* redefines the XXH3 functions */
#endif

#endif
