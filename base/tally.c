#include "base/tally.h"

#include <malloc.h>
#include <stdatomic.h>
#include <stdlib.h>

static _Atomic size_t bytes[TALLIES];

/* The allocator keeps one word in front of each block. */
static size_t size_of(void *block)
{
    return block ? malloc_usable_size(block) + sizeof(size_t) : 0;
}

void tally_resize(enum tally t, size_t before, size_t after)
{
    atomic_fetch_add_explicit(&bytes[t], after - before, memory_order_relaxed);
}

void *tally_calloc(enum tally t, size_t count, size_t size)
{
    void *block = calloc(count, size);
    tally_resize(t, 0, size_of(block));
    return block;
}

void *tally_reallocarray(enum tally t, void *block, size_t count, size_t size)
{
    size_t before = size_of(block);
    void *moved = reallocarray(block, count, size);
    if (moved)
        tally_resize(t, before, size_of(moved));
    return moved;
}

void tally_free(enum tally t, void *block)
{
    tally_resize(t, size_of(block), 0);
    free(block);
}

size_t tally_bytes(enum tally t)
{
    return atomic_load_explicit(&bytes[t], memory_order_relaxed);
}
