#include "fs/doubted_sizes.h"

#include <stdatomic.h>

void doubted_sizes_add(struct doubted_sizes *d, uint64_t ino)
{
    _Atomic uint64_t *largest = &d->largest[ino % DOUBTED_SIZES];
    uint64_t found = atomic_load(largest);
    while (found < ino && !atomic_compare_exchange_weak(largest, &found, ino))
        continue;
}

void doubted_sizes_set_limit(struct doubted_sizes *d, uint64_t limit)
{
    atomic_store(&d->limit, limit);
}

bool doubted_sizes_has(const struct doubted_sizes *d, uint64_t ino)
{
    return ino < atomic_load(&d->limit) || ino <= atomic_load(&d->largest[ino % DOUBTED_SIZES]);
}
