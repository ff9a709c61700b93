#include "fs/store/orphans/waiting_price.h"

#include <errno.h>

#include "fs/store/records/chunk_reference.h"
#include "fs/store/space.h"
#include "fs/store/tree_snapshots.h"

enum { CHUNKS_PER_STEP = 32 }; /* reading them costs about as much as one deletion */

static int add_chunk(struct store *s, const struct record *chunk, struct waiting_price *price)
{
    struct chunk_reference ref;
    uint64_t count = 0;
    price->space += space_of_chunk_record(chunk->bytes, chunk->size);
    if (!chunk_reference_decode(chunk->bytes, chunk->size, &ref))
        return 0;
    int rc = chunk_reference_count(s, s->txn, ref.number, 1, &count);
    *(count == 1 ? &price->space : &price->shared_space) += space_of_chunk(ref.size);
    return rc;
}

/* Adds the chunks that were written after the slot @snapshot. -ENOENT at the end of the file. */
static int add_chunks(struct store *s, struct record_cursor *cursor, uint64_t data,
                      uint64_t snapshot, struct price_progress *p)
{
    uint8_t start[CHUNK_KEY_SIZE];
    MDB_val key = record_val(start, sizeof start);
    record_key_u64(start, data);
    record_key_u64(start + 8, p->next_index);
    for (int i = 0; i < CHUNKS_PER_STEP; i++) {
        struct record chunk;
        int rc =
            record_cursor_peek(s, cursor, DB_CHUNKS, &key, &chunk, i ? MDB_NEXT : MDB_SET_RANGE);
        if (rc)
            return rc;
        if (key.mv_size != CHUNK_KEY_SIZE || chunk.size < CHUNK_HEAD_SIZE)
            return -EBADMSG;
        const struct chunk_position position = record_key_read_position(key);
        if (position.data != data)
            return -ENOENT;
        p->next_index = position.index + 1;
        rc = chunk.slot > snapshot ? add_chunk(s, &chunk, &p->price) : 0;
        if (rc)
            return rc;
    }
    return -EAGAIN;
}

int waiting_price_step(struct store *s, const struct inode *inode, uint64_t slot,
                       struct price_progress *p)
{
    struct tree_snapshot t;
    struct record_cursor cursor;
    int rc = inode_is_tmpfile(inode) ? -ENOENT : tree_snapshot_before(s, s->txn, slot, &t);
    if (rc && rc != -ENOENT)
        return rc;
    uint64_t snapshot = rc ? 0 : tree_snapshot_slot(&t);
    rc = record_cursor_open(s, s->txn, DB_CHUNKS, &cursor);
    if (rc)
        return rc;
    rc = add_chunks(s, &cursor, inode->data, snapshot, p);
    record_cursor_close(&cursor);
    if (rc != -ENOENT)
        return rc;
    /* A snapshot has paid for its version of the inode. Attributes cost at least their size. */
    p->price.space += SPACE_INODE + (snapshot ? 0 : inode->xattr_bytes);
    p->price.space += inode->preallocated.cost.space;
    return 0;
}
