/* More threads than cells use one cache, so that cells are reused while they are read. No hit may
 * have a wrong byte, and such a race must neither count as an error nor lose a cell. */
#include <pthread.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/prng.h"
#include "fs/store/cache/chunk_cache.h"
#include "fs/store/records/chunk_checksum.h"
#include "tests/support/random/reached.h"
#include "tests/support/seed.h"

enum { THREADS = 4, CELLS = 3, VERSIONS = 6, ROUNDS = 30000, HITS_MIN = 1000, SIZE = 5000 };

static struct chunk_cache *cache;
static struct version {
    struct chunk_name name;
    uint8_t bytes[SIZE], hash[CHUNK_HASH_SIZE];
} versions[VERSIONS + CELLS];

static void put(const struct version *v)
{
    chunk_cache_put(cache, v->name, v->bytes, SIZE, v->hash);
}

/* There are no hits while the main thread is descheduled with the cache shrunk to nothing. */
static void *use_cache(void *prng)
{
    uint8_t found[SIZE];
    for (int i = 0, hits = 0; i < ROUNDS || (hits < HITS_MIN && i < 1000 * ROUNDS); i++) {
        const struct version *v = &versions[prng_below(prng, VERSIONS)];
        if (prng_below(prng, 4) == 0) {
            chunk_cache_retire(cache, v->name);
        } else if (chunk_cache_get(cache, v->name, SIZE, found)) {
            ASSERT(memcmp(found, v->bytes, SIZE) == 0);
            hits++;
        } else {
            put(v);
        }
    }
    return NULL;
}

int main(void)
{
    char dir[] = "/tmp/paxfs-cache.XXXXXX";
    pthread_t threads[THREADS];
    struct prng prngs[THREADS];
    for (uint64_t i = 0; i < THREADS; i++)
        prngs[i] = (struct prng){test_seed_from(i + 1)};
    ASSERT(mkdtemp(dir) && chunk_cache_open(dir, CELLS * CHUNK_SIZE, &cache) == 0);
    ASSERT(rmdir(dir) == 0);
    for (int i = 0; i < VERSIONS + CELLS; i++) {
        versions[i].name = (struct chunk_name){1, 0, (uint64_t)i + 1};
        chunk_checksum(memset(versions[i].bytes, i + 1, SIZE), SIZE, versions[i].hash);
    }
    for (int i = 0; i < THREADS; i++)
        ASSERT(pthread_create(&threads[i], NULL, use_cache, &prngs[i]) == 0);
    for (int i = 0; i < 100; i++) {
        chunk_cache_fit(cache, UINT64_MAX);
        chunk_cache_fit(cache, 0);
        usleep(100);
    }
    for (int i = 0; i < THREADS; i++)
        ASSERT(pthread_join(threads[i], NULL) == 0);
    for (int i = 0; i < CELLS; i++)
        put(&versions[VERSIONS + i]);
    const struct chunk_cache_totals totals = chunk_cache_totals(cache);
    ASSERT(totals.errors == 0 && totals.entries == CELLS);
    chunk_cache_close(cache);
    expect_reached("hits", totals.hits, HITS_MIN);
    expect_reached("misses", totals.misses, 5000);
    return reached_all() ? 0 : 1;
}
