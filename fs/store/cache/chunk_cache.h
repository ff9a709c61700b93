/* fs/store/cache/chunk_cache.h: the file data that a light member has at hand.
 *
 * An entry is one version of a chunk. Its name includes the slot that wrote it, so an entry never
 * becomes wrong, and nothing is invalidated. The entries are cells of CHUNK_SIZE in an unlinked
 * file. The index and the checksums are in memory. The least recently used entry is evicted.
 *
 * The file is read and written without the lock. Every read verifies the checksum, which detects
 * both corruption and a cell that was reused meanwhile. All functions are thread-safe. */
#ifndef FS_STORE_CHUNK_CACHE_H
#define FS_STORE_CHUNK_CACHE_H

#include <stddef.h>

#include "base/limits.h"

#define CHUNK_CACHE_SIZE_MAX (1024 * GIB)

struct chunk_name {
    uint64_t data, index;
    uint64_t slot; /* the entry has the bytes that the chunk had at the end of this slot */
};

struct chunk_cache;

/* Creates an empty cache of @size bytes in the directory @dir. Returns 0, -EINVAL if @size is not
 * between CHUNK_SIZE and CHUNK_CACHE_SIZE_MAX, or -errno. */
int chunk_cache_open(const char *dir, uint64_t size, struct chunk_cache **out);
void chunk_cache_close(struct chunk_cache *c);
/* The number of cells that may be used at present. */
uint64_t chunk_cache_capacity(const struct chunk_cache *c);
/* The size of the index in bytes. */
uint64_t chunk_cache_memory(const struct chunk_cache *c);
/* Shrinks the cache, or lets it grow up to its original size, so that it leaves @reserve bytes of
 * its disk free even when it is full. May wait for that disk. One thread at a time. */
void chunk_cache_fit(struct chunk_cache *c, uint64_t reserve);

/* Copies an entry of exactly @size bytes. False: a miss, after which @to is undefined. */
bool chunk_cache_get(struct chunk_cache *c, struct chunk_name name, size_t size, uint8_t *to);
/* Does not read the entry, and does not count as a use. */
bool chunk_cache_has(struct chunk_cache *c, struct chunk_name name);
/* Adds an entry, unless it exists or the file cannot be written. */
void chunk_cache_put(struct chunk_cache *c, struct chunk_name name, const uint8_t *bytes,
                     size_t size, const uint8_t hash[CHUNK_HASH_SIZE]);
/* Makes an entry the next to be evicted, because its chunk was replaced or removed. */
void chunk_cache_retire(struct chunk_cache *c, struct chunk_name name);

struct chunk_cache_totals {
    uint64_t entries;
    uint64_t hits, misses; /* of chunk_cache_get() */
    uint64_t errors;       /* corrupt entries, and failed reads and writes of the file */
};
struct chunk_cache_totals chunk_cache_totals(struct chunk_cache *c);

#endif
