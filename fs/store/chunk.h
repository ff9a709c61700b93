/* fs/store/chunk.h: file data in pieces of CHUNK_SIZE. Key: data id, index; value: XXH3_128 of the
 * bytes, the slot that wrote them, then the bytes up to the last one written: what a chunk lacks at
 * its end, a missing chunk, and a stale one (fs/store/stale.h) are zeroes. No byte at or beyond the
 * end of the file is ever stored but in stale chunks. A value can also be a reference to a shared
 * chunk (fs/store/records/chunk_reference.h), which these functions follow. A light store has stubs
 * instead of data (fs/store/records/chunk_stub.h): reading their bytes or hashes gives -EREMOTE.
 *
 * In a full store, a chunk is lost if it is a stub, or if its bytes do not match their hash. Reading
 * it gives -EBADMSG. From LEVEL_LOST_CHUNKS on, a change that needs its bytes stores a stub, so that
 * it has the same outcome as on a host that has them. */
#ifndef FS_CHUNK_H
#define FS_CHUNK_H

#include <lmdb.h>

#include "base/limits.h"
#include "fs/store/records/body.h"
#include "fs/store/records/state.h"
#include "fs/write_mask.h"

/* No file has a chunk with a greater index. */
#define CHUNK_INDEX_MAX ((uint64_t)INT64_MAX / CHUNK_SIZE)

enum { CHUNK_PARTS_MAX = CHUNK_SIZE / BODY_PIECE_SIZE + 1 };

enum chunk_loss {
    CHUNK_NOT_LOST,
    CHUNK_AWAITS_REPAIR,
    CHUNK_HAS_NO_COPY, /* its repair has just failed */
};

/* The stored bytes of a chunk, as views. */
struct chunk_view {
    enum chunk_loss loss; /* tells whether an -EBADMSG concerns only the data */
    size_t size; /* 0: a hole */
    int count;
    struct iovec parts[CHUNK_PARTS_MAX];
};

/* From a reader's snapshot or the batch: the stored bytes, which were compared with their hash
 * (some 3 us for a whole chunk). 0, -EBADMSG, -errno. */
int chunk_read(const struct store *s, MDB_txn *txn, uint64_t data, uint64_t index,
               struct chunk_view *view);
/* Copy the first @size of them. */
void chunk_view_copy(const struct chunk_view *view, size_t size, uint8_t *to);
/* As chunk_read(), for chunk 0 in one piece; *@size is 0 for a hole. -EIO: CHUNK_HAS_NO_COPY. */
int chunk_read_first(const struct store *s, MDB_txn *txn, uint64_t data, const uint8_t **bytes,
                     size_t *size);
/* The size of the stored bytes alone. */
int chunk_size(const struct store *s, MDB_txn *txn, uint64_t data, uint64_t index, size_t *size);
/* The same, and their stored hash, which is all zeroes for a hole. Does not read the bytes. */
int chunk_hash(const struct store *s, MDB_txn *txn, uint64_t data, uint64_t index, size_t *size,
               uint8_t hash[CHUNK_HASH_SIZE]);
/* As chunk_hash(), but a stub in a full store gets a hash that no other record has. */
int chunk_identity(const struct store *s, MDB_txn *txn, uint64_t data, uint64_t index, size_t *size,
                   uint8_t hash[CHUNK_HASH_SIZE]);
/* The first chunk with an index >= @index that is stored. 0, -ENOENT, -errno. */
int chunk_next(const struct store *s, MDB_txn *txn, uint64_t data, uint64_t *index, size_t *size);

/* Changes, in the batch. *@blocks is the owner's st_blocks; the usage is kept with it. 0 or -errno.
 */

/* Bytes @offset.. of the file become @bytes, or zeroes if that is NULL (stored, not a hole). */
int chunk_write(struct store *s, uint64_t data, uint64_t offset, const void *bytes, uint64_t size,
                uint64_t *blocks);
/* As chunk_write(). If @from has a mask, the bytes that it leaves keep their values. */
int chunk_write_masked(struct store *s, uint64_t data, uint64_t offset, struct masked_data from,
                       uint64_t size, uint64_t *blocks);
/* As chunk_write(), with bytes that are lost: the chunks become stubs. */
int chunk_write_lost(struct store *s, uint64_t data, uint64_t offset, uint64_t size,
                     uint64_t *blocks);
struct chunk_source {
    const struct store *store; /* the store itself, or a view of one of its snapshots */
    uint64_t data, index;
};
/* Reads @source so that chunk_write() can store it elsewhere. A light store sets only *@size,
 * because its chunk_write() ignores the bytes for the rest of the slot. Returns 1 if the bytes are
 * lost; *@size is set then too, and the caller must use chunk_write_lost(). */
int chunk_read_for_copy(const struct store *s, struct chunk_source source, uint8_t to[CHUNK_SIZE],
                        size_t *size);
/* By how much chunk_write() would grow the space (fs/store/space.h). */
int chunk_growth(struct store *s, uint64_t data, uint64_t offset, uint64_t size, uint64_t *growth);
struct chunk_range {
    uint64_t first, last; /* empty where first > last */
};
/* The bytes from @offset to @end become zeroes; whole chunks become holes. Where that is more than
 * the slot may delete, @left is what the caller must make stale. */
int chunk_punch(struct store *s, uint64_t data, uint64_t offset, uint64_t end,
                struct chunk_range *left, uint64_t *blocks);
/* By how much chunk_punch() would grow the space, because a chunk that it cuts is kept or shared. */
int chunk_punch_growth(struct store *s, uint64_t data, uint64_t offset, uint64_t end,
                       uint64_t *growth);
struct chunk_removal {
    uint64_t written_before; /* a slot; later chunks stay */
    uint64_t unused_since;   /* the slot from which on no named file has had the chunks */
};
/* Remove chunks from @range, as many as the slot may still delete or look at; @range becomes what
 * was not looked at. */
int chunk_remove(struct store *s, uint64_t data, struct chunk_range *range,
                 struct chunk_removal removal, uint64_t *blocks);

/* The value's bytes have the hash it begins with. */
bool chunk_has_sound_data(MDB_val value);
/* It is a reference, or else has sound data in a full store, and is a stub in a light one. */
bool chunk_is_sound(const struct store *s, MDB_val value);
/* It is a stub or has corrupt data, in a full store. */
bool chunk_is_lost(const struct store *s, MDB_val value);
/* Returns 0 if chunk_is_sound(). Otherwise notes the kind of damage, and returns -EBADMSG. */
int chunk_verify(const struct store *s, MDB_val key, MDB_val value);

struct chunk_scratch *chunk_scratch_new(void);
void chunk_scratch_free(struct chunk_scratch *scratch);
/* Learn from the open batch what is stored. 0 or -errno. */
int chunk_scratch_load(struct store *s);

#endif
