/* backup/format/chunk_import.h: stores the chunks of a backup, and shares those that are equal.
 *
 * A snapshot backup contains the data of each file in full, so it can exceed the capacity of the
 * cluster that it was made from. Equal chunks are found through an index in memory, which takes up
 * to 64 bytes per chunk and is freed with the store. The result depends on that index, so these
 * functions are only for a store that has no replicas yet. */
#ifndef BACKUP_CHUNK_IMPORT_H
#define BACKUP_CHUNK_IMPORT_H

#include "fs/store/chunk.h"

/* As chunk_write(), for all data of chunk @index, which must be absent. Returns 0 or -errno. */
int chunk_import(struct store *s, uint64_t data, uint64_t index, const uint8_t *bytes, size_t size,
                 uint64_t *blocks);

#endif
