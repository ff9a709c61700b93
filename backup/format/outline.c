#include "backup/format/outline.h"

#include <errno.h>
#include <sys/param.h>

#include "base/cursor.h"
#include "fs/store/chunk_internal.h"
#include "fs/store/records/chunk_checksum.h"
#include "fs/store/space.h"

constexpr size_t PLACED_SIZE = 8 + 4;
constexpr size_t BLOCK_BYTES = 4096;

/* The data of a chunk's record. */
struct placed {
    uint64_t place;
    size_t size;
};

/* A stub has only its size. */
static struct placed placed_in(const struct stored *stored)
{
    if (stored->size == 0 || stored->record.is_stub)
        return (struct placed){PLACE_NONE, stored->size};
    struct cursor c = cursor_of(stored->record.bytes + CHUNK_HEAD_SIZE, stored->size);
    const uint64_t place = cursor_u64(&c);
    return (struct placed){place, cursor_u32(&c)};
}

/* The blocks that a chunk of @size bytes has beyond those of a record with @stored_size. */
static uint64_t missing_blocks(size_t size, size_t stored_size)
{
    return (howmany(size, BLOCK_BYTES) - howmany(stored_size, BLOCK_BYTES)) * (BLOCK_BYTES / 512);
}

/* ---- building ---- */

static int find_place(struct outline *o, const struct inode *file, const uint8_t *bytes,
                      struct placed *placed)
{
    if (o->dump || (places_reads_pipe(&o->places) &&
                    !o->may_read(o->context, o->store, file, o->is_in_last_backup)))
        return 0;
    return places_keep(&o->places, bytes, placed->size, &placed->place);
}

int outline_add_chunk(struct outline *o, struct inode *file, uint64_t index, const uint8_t *bytes,
                      size_t size)
{
    struct store *s = o->store;
    struct placed placed = {PLACE_NONE, size};
    struct stored absent;
    uint8_t head[CHUNK_HEAD_SIZE], data[PLACED_SIZE];
    if (size == 0)
        return 0;
    int rc = find_place(o, file, bytes, &placed);
    if (rc == 0)
        rc = chunk_find(s, s->txn, file->data, index, &absent);
    if (rc)
        return rc;
    chunk_checksum(bytes, size, head);
    record_key_u64(head + CHUNK_HASH_SIZE, s->meta.applied);
    struct writer w = writer_of(data, sizeof data);
    write_u64(&w, placed.place);
    write_u32(&w, (uint32_t)size);
    const struct record_value value = {.prefix = head,
                                       .rest = record_val(data, sizeof data),
                                       .changed = {0, sizeof data},
                                       .is_last = chunk_note_key(s, &absent)};
    rc = record_store(s, DB_CHUNKS, record_val(absent.key, sizeof absent.key), nullptr, &value);
    file->attr.blocks += missing_blocks(size, sizeof data);
    return rc ? rc
              : chunk_count_blocks(s, &absent, sizeof data, space_of_chunk(sizeof data),
                                   &file->attr.blocks);
}

int outline_forget_blocks(const struct outline *o, struct inode *file, uint64_t index)
{
    struct stored old;
    const int rc = chunk_find(o->store, o->store->txn, file->data, index, &old);
    if (rc == 0)
        file->attr.blocks -= missing_blocks(placed_in(&old).size, old.size);
    return rc;
}

int outline_chunk_size(const struct outline *o, const struct inode *file, uint64_t index,
                       size_t *size)
{
    struct stored stored;
    const int rc = chunk_find(o->store, o->store->txn, file->data, index, &stored);
    if (rc == 0)
        *size = placed_in(&stored).size;
    return rc;
}

/* ---- reading ---- */

static struct store_reader *chunk_reader(const struct outline *o, struct store_reader *r)
{
    return o->dump ? dump_outline_reader(o->dump) : r;
}

static int read_placed(struct store_reader *r, struct chunk_position chunk, uint8_t to[CHUNK_SIZE],
                       size_t *size)
{
    struct stored stored;
    const int rc = chunk_find(r->s, r->txn, chunk.data, chunk.index, &stored);
    if (rc)
        return rc;
    const struct placed placed = placed_in(&stored);
    *size = placed.size;
    return placed.size <= CHUNK_SIZE && places_read(placed.place, to, placed.size) == 0 &&
                   chunk_has_checksum(to, placed.size, stored.record.bytes)
               ? 0
               : -EBADMSG;
}

static int read_stored(struct store_reader *r, struct chunk_position chunk, uint8_t to[CHUNK_SIZE],
                       size_t *size)
{
    struct chunk_view view;
    const int rc = chunk_read(r->s, r->txn, chunk.data, chunk.index, &view);
    if (rc)
        return rc;
    chunk_view_copy(&view, view.size, to);
    *size = view.size;
    return 0;
}

int outline_read_next(const struct outline *o, struct store_reader *r, uint64_t ino,
                      uint64_t *index, uint8_t to[CHUNK_SIZE], size_t *size)
{
    struct inode inode;
    r = chunk_reader(o, r);
    int rc = inode_read(r->s, r->txn, ino, &inode);
    if (rc)
        return rc == -ENOENT ? -EBADMSG : rc;
    rc = chunk_next(r->s, r->txn, inode.data, index, size);
    if (rc)
        return rc;
    if (*index > CHUNK_INDEX_MAX)
        return -EBADMSG;
    const struct chunk_position chunk = {inode.data, *index};
    if (o->dump)
        return dump_outline_read(o->dump, chunk, to, size);
    return inode_is_file(&inode) ? read_placed(r, chunk, to, size)
                                 : read_stored(r, chunk, to, size);
}

int outline_read_link(const struct outline *o, struct store_reader *r, const struct fs_attr *link,
                      char to[CHUNK_SIZE])
{
    uint64_t index = 0;
    size_t size;
    const int rc = outline_read_next(o, r, link->ino, &index, (uint8_t *)to, &size);
    if (rc && rc != -ENOENT)
        return rc;
    if (rc || index != 0 || size != link->size || size >= CHUNK_SIZE)
        return -EBADMSG;
    to[size] = '\0';
    return 0;
}

bool outline_may_lack_data(const struct outline *o)
{
    return o->is_all_in_dump ? dump_outline_has_lost_chunks(o->dump) : o->store->meta.stubs > 0;
}

int outline_next_lost(const struct outline *o, struct store_reader *r, uint64_t ino,
                      uint64_t *index)
{
    struct inode inode;
    struct stored found, data;
    size_t size;
    int rc = inode_read(r->s, r->txn, ino, &inode);
    for (; rc == 0 && (rc = chunk_next(r->s, r->txn, inode.data, index, &size)) == 0; ++*index) {
        rc = chunk_find(r->s, r->txn, inode.data, *index, &found);
        if (rc == 0)
            rc = chunk_find_data(r->s, r->txn, &found, &data);
        if (rc)
            return rc;
        const MDB_val key = record_val(data.key, sizeof data.key);
        if (data.record.is_stub ||
            (o->is_all_in_dump && dump_outline_is_lost(o->dump, record_key_read_position(key))))
            return 0;
    }
    return rc;
}
