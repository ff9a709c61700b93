/* fs/store/records/chunk_reference.h: the stored form of shared chunks.
 *
 * Shared data can be charged once only if every host stores it once, however the host got its
 * store. The sharing is therefore expressed in replicated records. A shared chunk is an ordinary
 * chunk under SAVED_CHUNKS_ID, and never changes. Each live or saved chunk with its data is a
 * reference: a value without data, in which the number and the size of the shared chunk take the
 * place of the checksum.
 *
 * References are counted by owner. An owner is the slot of the snapshot whose versions contain the
 * references, or OWNER_LIVE. Functions return 0 or -errno. */
#ifndef FS_STORE_CHUNK_REFERENCE_H
#define FS_STORE_CHUNK_REFERENCE_H

#include "fs/store/records/past.h"

#define OWNER_NONE UINT64_C(0)
#define OWNER_LIVE UINT64_MAX
/* Set in the number of a shared chunk that was not a saved chunk before. */
#define SHARED_FROM_LIVE (UINT64_C(1) << 63)

enum { CHUNK_REFERENCE_SIZE = CHUNK_HEAD_SIZE, CHUNK_OWNER_KEY_SIZE = 1 + 8 + 8 };

struct chunk_reference {
    uint64_t number; /* the index of the shared chunk under SAVED_CHUNKS_ID */
    uint64_t size;   /* of its data */
};

void chunk_reference_encode(struct chunk_reference ref, uint64_t slot,
                            uint8_t value[CHUNK_REFERENCE_SIZE]);
/* Returns false, and clears @ref, if a value of DB_CHUNKS is not a reference. */
bool chunk_reference_decode(const uint8_t *value, size_t size, struct chunk_reference *ref);
/* Finds the shared chunk and its key. -EBADMSG: it is missing or has a different size. */
int chunk_reference_follow(const struct store *s, MDB_txn *txn, struct chunk_reference ref,
                           uint8_t key[CHUNK_KEY_SIZE], struct record *shared);

struct chunk_owner {
    uint64_t number, owner;
    uint64_t references;
};

MDB_val chunk_owner_key(uint8_t key[CHUNK_OWNER_KEY_SIZE], uint64_t number, uint64_t owner);
/* -ENOENT: this record of DB_HISTORY is of a different kind. */
int chunk_owner_decode(MDB_val key, MDB_val value, struct chunk_owner *o);
/* Finds the first entry at or after @o, by ascending number and then descending owner. -ENOENT at
 * the end. */
int chunk_owner_seek(const struct store *s, MDB_txn *txn, struct chunk_owner *o);
/* Counts the references to a shared chunk. It may stop once it has found more than @limit. */
int chunk_reference_count(const struct store *s, MDB_txn *txn, uint64_t number, uint64_t limit,
                          uint64_t *count);

#endif
