/* fs/store/shared_chunks.h: the reference counts and the space of shared chunks
 * (fs/store/records/chunk_reference.h).
 *
 * A shared chunk is charged once, to its newest owner. It counts as live data while a file refers
 * to it, and afterwards as held by the newest snapshot that does. Functions return 0 or -errno. */
#ifndef FS_STORE_SHARED_CHUNKS_H
#define FS_STORE_SHARED_CHUNKS_H

#include "fs/store/records/chunk_reference.h"

/* Count one reference more or fewer, in the batch. The first reference charges the shared chunk,
 * and dropping the last one deletes it. The caller stores and charges the reference itself. Neither
 * function has an effect for a cleared @ref, or in the write buffer. */
int shared_chunk_add_reference(struct store *s, struct chunk_reference ref, uint64_t owner);
int shared_chunk_drop_reference(struct store *s, struct chunk_reference ref, uint64_t owner);

/* For assertions: returns true if the batch has a readable count of references to the chunk
 * @number. Such a chunk must be neither changed nor deleted. */
bool shared_chunk_is_referenced(const struct store *s, uint64_t number);

/* The space of the shared chunks that are charged to the snapshot of @slot. */
int shared_chunks_held(const struct store *s, MDB_txn *txn, uint64_t slot, uint64_t *bytes);

#endif
