#include "fs/writebehind/own_load.h"

#include "base/assert.h"

#define BYTES_MIN        (128 * KIB) /* 0.5 s at 2 Mbit/s */
#define FAST_NS_PER_BYTE 400         /* 20 Mbit/s */
#define REMEMBER_NS      (5 * NS_PER_S)

void own_load_add(struct own_load *l, uint64_t size, uint64_t now_ns)
{
    l->bytes += size;
    if (l->timed_bytes > 0 || l->bytes < BYTES_MIN)
        return;
    l->timed_bytes = l->bytes;
    l->due_ns = now_ns + l->bytes * FAST_NS_PER_BYTE;
}

void own_load_remove(struct own_load *l, uint64_t size, uint64_t now_ns)
{
    ASSERT(size <= l->bytes);
    l->bytes -= size;
    if (size < l->timed_bytes) {
        l->timed_bytes -= size;
    } else if (l->timed_bytes > 0) {
        l->timed_bytes = 0;
        l->fast_until_ns = now_ns <= l->due_ns ? now_ns + REMEMBER_NS : 0;
    }
}

bool own_load_is_heavy(const struct own_load *l, uint64_t now_ns)
{
    return l->bytes >= BYTES_MIN && now_ns >= l->fast_until_ns;
}
