/* fs/chunk_position.h: the key of a chunk of file data. */
#ifndef FS_CHUNK_POSITION_H
#define FS_CHUNK_POSITION_H

#include <stdint.h>

struct chunk_position {
    uint64_t data, index;
};

static inline bool chunk_position_is_before(struct chunk_position a, struct chunk_position b)
{
    return a.data < b.data || (a.data == b.data && a.index < b.index);
}

#endif
