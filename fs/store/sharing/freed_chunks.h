/* fs/store/sharing/freed_chunks.h: predicts which shared chunks are freed with a set of versions.
 */
#ifndef FS_STORE_FREED_CHUNKS_H
#define FS_STORE_FREED_CHUNKS_H

#include "fs/store/versions.h"

/* The references in the set so far. NULL is the empty set. */
struct freed_chunks;

/* Adds the version @e to the set. If the set now has all references to a shared chunk, adds the
 * price of that chunk to *@bytes. Returns 0 or -errno. */
int freed_chunks_add(struct freed_chunks **set, const struct store *s, MDB_txn *txn,
                     const struct version_entry *e, uint64_t *bytes);
void freed_chunks_free(struct freed_chunks *set);

#endif
