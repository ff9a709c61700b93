/* fs/store/chunk_internal.h: the parts of chunk.c that reads, sharing and light members build on.
 * Functions return 0 or -errno. */
#ifndef FS_STORE_CHUNK_INTERNAL_H
#define FS_STORE_CHUNK_INTERNAL_H

#include "base/hash.h"
#include "fs/store/cache/chunk_cache.h"
#include "fs/store/chunk.h"
#include "fs/store/records/chunk_reference.h"

struct chunk_scratch {
    uint8_t key_max[CHUNK_KEY_SIZE]; /* no stored chunk has a greater key */
    uint8_t bytes[CHUNK_SIZE];
    struct chunk_index *imported; /* NULL, or one allocation of backup/format/chunk_import.c */
    struct rewrites *rewrites;    /* NULL, or one allocation of fs/store/chunk_rewrite.c */
};

/* A chunk that was looked up. */
struct stored {
    struct chunk_name name; /* in its file; the slot is 0 if it is not stored */
    uint8_t key[CHUNK_KEY_SIZE];
    struct record record;
    struct chunk_reference reference; /* cleared unless the record is a reference */
    size_t size;                      /* of the data; 0: the chunk is not stored */
    size_t live;                      /* 0 if the chunk is stale, otherwise `size` */
};

int chunk_find(const struct store *s, MDB_txn *txn, uint64_t data, uint64_t index,
               struct stored *stored);
/* Finds the record with the data and the hash of @stored: its own, or that of a shared chunk. */
int chunk_find_data(const struct store *s, MDB_txn *txn, const struct stored *stored,
                    struct stored *data);
XXH128_hash_t chunk_view_hash(const struct chunk_view *view);
/* Copies the verified live bytes of @stored. On a light member, they come from the write buffer or
 * the cache, and -EREMOTE means that neither has them. */
int chunk_load(const struct store *s, MDB_txn *txn, const struct stored *stored, uint8_t *to);
/* Adds to *@freed the space that replacing or removing the live chunk @old frees, and to *@taken
 * the space of the version that this saves. */
int chunk_add_replacement(struct store *s, const struct stored *old, uint64_t *freed,
                          uint64_t *taken);
/* Call before @stored is written. Returns true if its key is beyond all others. */
bool chunk_note_key(struct store *s, const struct stored *stored);
/* Accounts for the replacement of @old by a chunk of @size bytes whose record costs @price. */
int chunk_count_blocks(struct store *s, const struct stored *old, size_t size, uint64_t price,
                       uint64_t *blocks);
/* Replaces the live chunk @old by a reference. */
int chunk_put_reference(struct store *s, const struct stored *old, struct chunk_reference ref,
                        uint64_t *blocks);

#endif
