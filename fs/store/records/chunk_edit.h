/* fs/store/records/chunk_edit.h: a change of the bytes of one chunk. */
#ifndef FS_STORE_CHUNK_EDIT_H
#define FS_STORE_CHUNK_EDIT_H

#include <stdint.h>
#include <string.h>

#include "fs/write_mask.h"

/* The chunk is cut, or extended with zeros, to `size` bytes. Then `count` bytes at offset `from`
 * are replaced by `bytes`, or by zeros if that is NULL. If `masked` has a mask, only its new
 * bytes replace them. */
struct edit {
    size_t size, from, count;
    const uint8_t *bytes;
    struct masked_data masked;
};

/* The number of old bytes that @e needs from a chunk of @old_size bytes. */
static inline size_t edit_kept_size(const struct edit *e, size_t old_size)
{
    size_t kept = old_size < e->size ? old_size : e->size;
    return e->from == 0 && e->count >= kept && !e->masked.mask ? 0 : kept;
}

/* Applies @e to @chunk, which begins with the @kept old bytes. */
static inline void edit_apply(const struct edit *e, size_t kept, uint8_t *chunk)
{
    memset(chunk + kept, 0, e->size - kept);
    if (e->masked.mask)
        write_mask_apply(e->masked, e->count, chunk + e->from);
    else if (e->bytes)
        memcpy(chunk + e->from, e->bytes, e->count);
    else
        memset(chunk + e->from, 0, e->count);
}

#endif
