#include "fs/store/read/room_query.h"

#include <errno.h>

#include "fs/store/read/automatic_snapshots.h"
#include "fs/store/inode.h"
#include "fs/store/read/tree_snapshot_query.h"
#include "fs/store/records/chunk_reference.h"
#include "fs/store/records/quota.h"
#include "fs/store/sharing/restore_reserve.h"
#include "fs/store/space.h"
#include "fs/store/versions.h"

enum { EXAMINED_CHUNKS_MAX = 1024 };

int store_room(struct store_reader *r, struct store_room *room)
{
    struct tree_snapshot_totals totals;
    struct store_usage usage;
    uint64_t reserve = 0;
    int rc = store_usage(r, &usage);
    if (rc == 0)
        rc = tree_snapshots_read(r->s, r->txn, &totals);
    if (rc == 0)
        rc = restore_reserve_read(r->s, r->txn, &reserve);
    if (rc)
        return rc;
    uint64_t needed = versions_reserve_in(r->s, r->txn, usage.inodes, totals.saved_chunks);
    const uint64_t reserved = ordinary_snapshots_reserve(&totals);
    *room = (struct store_room){.limit = usage.capacity ? usage.capacity + reserve : 0,
                                .used = store_usage_used(&usage),
                                .snapshot_price = needed > reserved ? needed - reserved : 0,
                                .snapshot_count = ordinary_snapshot_count(&totals),
                                .deleting_count = totals.deleted};
    return 0;
}

bool store_is_freeing(struct store_reader *r)
{
    struct meta meta;
    return store_meta_read(r->s, r->txn, &meta) == 0 && meta.garbage > 0;
}

static int add_freed(struct store_reader *r, const struct record *chunk,
                     struct store_file_room *room)
{
    struct chunk_reference ref;
    uint64_t count = 0;
    int rc = 0;
    if (chunk_reference_decode(chunk->bytes, chunk->size, &ref))
        rc = chunk_reference_count(r->s, r->txn, ref.number, 1, &count);
    room->freed += space_of_chunk_record(chunk->bytes, chunk->size);
    room->freed_shared += count == 1 ? space_of_chunk(ref.size) : 0;
    return rc;
}

/* No snapshot holds a chunk that was written after the slot @newest. */
static int examine_chunks(struct store_reader *r, uint64_t data, uint64_t newest, uint64_t end,
                          struct store_file_room *room)
{
    for (int count = 0; room->next < end; count++) {
        uint8_t bytes[CHUNK_KEY_SIZE];
        MDB_val key = record_val(bytes, sizeof bytes);
        struct record chunk;
        if (count == EXAMINED_CHUNKS_MAX)
            return 0;
        record_key_u64(bytes, data);
        record_key_u64(bytes + 8, (room->next + CHUNK_SIZE - 1) / CHUNK_SIZE);
        int rc = record_seek(r->s, r->txn, DB_CHUNKS, &key, &chunk);
        if (rc && rc != -ENOENT)
            return rc;
        if (rc || key.mv_size != CHUNK_KEY_SIZE || record_key_read_u64(key.mv_data) != data)
            break;
        if (chunk.size < CHUNK_HEAD_SIZE)
            return -EBADMSG;
        uint64_t start = record_key_read_u64((const uint8_t *)key.mv_data + 8) * CHUNK_SIZE;
        struct chunk_reference ref;
        room->references += start < end && chunk_reference_decode(chunk.bytes, chunk.size, &ref);
        if (start < end && chunk.slot > newest)
            rc = add_freed(r, &chunk, room);
        if (rc)
            return rc;
        room->next = start + CHUNK_SIZE;
    }
    room->next = 0;
    return 0;
}

int store_file_room(struct store_reader *r, uint64_t ino, uint64_t start, uint64_t end,
                    struct store_file_room *room)
{
    struct tree_snapshot_totals totals;
    struct tree_snapshot newest = {.watermark.slot = 0};
    struct inode inode;
    struct quota q;
    int rc = inode_read(r->s, r->txn, ino, &inode);
    if (rc == 0)
        rc = quota_resolve(r->s, r->txn, inode.quota, &q);
    if (rc == 0)
        rc = tree_snapshots_read(r->s, r->txn, &totals);
    if (rc == 0 && ordinary_snapshot_count(&totals) > 0)
        rc = ordinary_snapshot_newest(r->s, r->txn, &newest);
    if (rc)
        return rc;
    const bool is_whole = start == 0 && end == inode.attr.size;
    *room = (struct store_file_room){.quota = q.id ? q.root : 0,
                                     .is_new = watermark_is_new_id(&newest.watermark, ino),
                                     .freed = is_whole ? inode.preallocated.cost.space : 0,
                                     .next = start};
    return examine_chunks(r, inode.data, tree_snapshot_slot(&newest), end, room);
}
