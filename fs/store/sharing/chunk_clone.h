/* fs/store/sharing/chunk_clone.h: copies that share the data of their source.
 *
 * The first clone of a chunk turns the source into a reference too, so data of any feature level
 * can be shared. Functions work in the batch of the store itself, never in the write buffer. */
#ifndef FS_STORE_CHUNK_CLONE_H
#define FS_STORE_CHUNK_CLONE_H

#include "fs/store/chunk.h"

/* A copy of the first `size` bytes of `source` to the start of the live chunk `data`, `index`. */
struct chunk_clone {
    struct chunk_source source;
    uint64_t data, index;
    size_t size;
};

/* True if sharing a chunk of @size bytes takes less space than copying it. */
bool chunk_is_worth_sharing(size_t size);

/* Both return 1 on success, or -errno. They return 0 and do nothing if one of the chunks has data
 * beyond `size`, in which case the caller must copy the bytes. *@blocks is the target's st_blocks,
 * and *@growth an upper bound of the space that the clone takes. */
int chunk_clone(struct store *s, const struct chunk_clone *c, uint64_t *blocks);
int chunk_clone_growth(struct store *s, const struct chunk_clone *c, uint64_t *growth);

#endif
