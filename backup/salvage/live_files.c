#include "backup/salvage/live_files.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "backup/format/outline.h"
#include "fs/store/read/writers.h"
#include "fs/store/chunk.h"
#include "fs/store/dirent.h"
#include "fs/store/members.h"
#include "fs/store/records/chunk_reference.h"
#include "fs/store/records/prefetch.h"

struct copy {
    const struct loader *loader;
    struct store *from;
    struct rebuild *to;
    struct meta meta;
    bool has_meta;
    uint64_t ino;
    int rc; /* the first error other than damage */
    struct writer record;
    uint8_t bytes[TREE_RECORD_SIZE_MAX];
    uint8_t chunk[CHUNK_SIZE];
};

/* Returns true if a read has succeeded. */
static bool is_found(struct copy *c, int rc)
{
    if (c->rc == 0 && rc != -ENOENT && rc != -EBADMSG)
        c->rc = rc;
    return rc == 0 && c->rc == 0;
}

static struct writer *begin_record(struct copy *c, enum tree_record kind)
{
    c->record = writer_of(c->bytes, sizeof c->bytes);
    write_u8(&c->record, (uint8_t)kind);
    return &c->record;
}

static void end_record(struct copy *c)
{
    if (c->rc == 0 && !c->record.failed)
        c->rc = rebuild_records(c->to, cursor_of(c->bytes, c->record.size), c->ino);
}

static int copy_entry(void *copy, const struct dirent *d, const char *name, size_t size)
{
    struct copy *c = copy;
    struct writer *w = begin_record(c, TREE_ENTRY);
    write_u8(w, (uint8_t)size);
    write_bytes(w, name, size);
    write_u64(w, d->ino);
    write_u8(w, (uint8_t)(d->mode >> 12));
    end_record(c);
    return c->rc;
}

/* Each entry is in two tables, and either one is enough. */
static void copy_entries(struct copy *c)
{
    const struct store *s = c->from;
    struct history_key key;
    struct dirent d;
    if (is_found(c, dirent_walk(s, s->txn, c->ino, 0, copy_entry, c)) &&
        loader_has_all(c->loader, DB_COOKIES))
        return;
    tree_key_start(&key, c->ino);
    while (is_found(c, tree_key_next(s, s->txn, DB_DIRENTS, &key))) {
        const struct dirent_name n = {c->ino, tree_key_name(&key), tree_key_name_size(&key)};
        if (is_found(c, dirent_get(s, s->txn, &n, &d)))
            (void)copy_entry(c, &d, n.name, n.size);
    }
}

static void copy_xattrs(struct copy *c)
{
    const struct store *s = c->from;
    struct history_key key;
    MDB_val value;
    tree_key_start(&key, c->ino);
    while (is_found(c, tree_key_next(s, s->txn, DB_XATTRS, &key))) {
        if (!is_found(c, record_get(s, s->txn, DB_XATTRS, history_val(&key), &value)))
            continue;
        struct writer *w = begin_record(c, TREE_XATTR);
        write_u8(w, (uint8_t)tree_key_name_size(&key));
        write_bytes(w, tree_key_name(&key), tree_key_name_size(&key));
        write_u32(w, (uint32_t)value.mv_size);
        write_bytes(w, value.mv_data, value.mv_size);
        end_record(c);
    }
}

/* The chunks that were found, including stale ones, must add up to the block count.
 *
 * If a record of DB_STALE is lost, deleted data reappears. A chunk is then known to be current only
 * if the last change of its file wrote it. */
static bool has_right_chunks(struct copy *c, const struct inode *inode)
{
    const bool has_all_stale =
        loader_has_all(c->loader, DB_STALE) || (c->has_meta && c->meta.garbage == 0);
    struct record_cursor cursor;
    struct record r;
    uint8_t first[CHUNK_KEY_SIZE] = {0};
    MDB_val key = record_val(first, sizeof first);
    uint64_t blocks = 0;
    record_key_u64(first, inode->data);
    if (!is_found(c, record_cursor_open(c->from, c->from->txn, DB_CHUNKS, &cursor)))
        return false;
    for (MDB_cursor_op op = MDB_SET_RANGE;
         is_found(c, record_cursor_peek(c->from, &cursor, DB_CHUNKS, &key, &r, op)) &&
         key.mv_size == CHUNK_KEY_SIZE && record_key_read_u64(key.mv_data) == inode->data;
         op = MDB_NEXT) {
        struct chunk_reference shared;
        bool is_shared = chunk_reference_decode(r.bytes, r.size, &shared);
        if (has_all_stale || record_key_read_u64(r.bytes + CHUNK_HASH_SIZE) == inode->slot)
            blocks += 8 * howmany(is_shared ? shared.size : r.size - CHUNK_HEAD_SIZE, 4096);
    }
    record_cursor_close(&cursor);
    return blocks == inode_data_blocks(inode);
}

/* Fills c->chunk. */
static int read_chunk(struct copy *c, struct chunk_position at, size_t *size)
{
    const struct store *s = c->from;
    struct chunk_view view;
    if (c->to->import.outline)
        return dump_outline_read(c->to->import.outline->dump, at, c->chunk, size);
    prefetch_read(s, s->txn, at.data, at.index, at.index);
    int rc = chunk_read(s, s->txn, at.data, at.index, &view);
    if (rc)
        return rc;
    chunk_view_copy(&view, view.size, c->chunk);
    *size = view.size;
    return 0;
}

/* Returns true if all chunks could be read. */
static bool copy_chunks(struct copy *c, const struct inode *inode)
{
    const struct store *s = c->from;
    size_t size;
    int rc;
    for (uint64_t index = 0; is_found(c, rc = chunk_next(s, s->txn, inode->data, &index, &size));
         index++) {
        if (index > CHUNK_INDEX_MAX ||
            !is_found(c, read_chunk(c, (struct chunk_position){inode->data, index}, &size)))
            return false;
        struct writer *w = begin_record(c, TREE_CHUNK);
        write_u64(w, index);
        write_u32(w, (uint32_t)size);
        write_bytes(w, c->chunk, size);
        end_record(c);
    }
    return rc == -ENOENT;
}

static void copy_inode(struct copy *c, const struct inode *inode)
{
    const struct inode *copied = &c->to->import.inode;
    struct writer *w = begin_record(c, TREE_INODE);
    write_u8(w, true);
    tree_inode_encode(inode, w);
    end_record(c);
    if (inode_is_dir(inode))
        copy_entries(c);
    else if (!has_right_chunks(c, inode) || !copy_chunks(c, inode))
        rebuild_mark(c->to, c->ino, MARK_DAMAGED);
    if (inode->xattr_count > 0)
        copy_xattrs(c);
    if (copied->xattr_count != inode->xattr_count || copied->xattr_bytes != inode->xattr_bytes)
        rebuild_mark(c->to, c->ino, MARK_XATTRS);
    w = begin_record(c, TREE_CHECK);
    write_u8(w, 0);
    write_u32(w, copied->xattr_count);
    write_u32(w, copied->xattr_bytes);
    end_record(c);
}

/* Moves to the next inode that has a record or an entry; UINT64_MAX: there is none. */
static void find_next_inode(struct copy *c)
{
    static const enum db tables[] = {DB_INODES, DB_DIRENTS, DB_COOKIES};
    const uint64_t first = c->ino + 1;
    c->ino = UINT64_MAX;
    for (size_t i = 0; c->rc == 0 && c->ino > first && i < ARRAY_COUNT(tables); i++) {
        uint64_t ino = first;
        int rc = rebuild_seek(c->from, tables[i], &ino);
        if (rc == 0)
            c->ino = MIN(c->ino, ino);
        else if (rc != -ENOENT)
            c->rc = rc;
    }
}

static void copy_inodes(struct copy *c)
{
    for (c->ino = FS_ROOT_INO; c->ino < UINT64_MAX; find_next_inode(c)) {
        struct inode inode;
        if (!is_found(c, inode_read(c->from, c->from->txn, c->ino, &inode))) {
            rebuild_gap(c->to);
            copy_entries(c);
        } else if (inode.attr.nlink > 0) {
            copy_inode(c, &inode);
        }
    }
}

static int begin(struct copy *c, struct tree_header h, struct store *to)
{
    c->has_meta = store_meta_read(c->from, c->from->txn, &c->meta) == 0;
    if (c->has_meta) {
        h.next_ino = c->meta.next_ino;
        h.snapshot.slot = c->meta.applied;
        h.snapshot.time_ns = c->meta.time_ns;
    }
    if (members_load(c->from) == 0 && !membership_is_empty(&c->from->membership)) {
        h.level = c->from->membership.level;
        h.ahead = c->from->membership.ahead;
    }
    return rebuild_begin(c->to, to, &h);
}

static bool has_all_entries(const struct copy *c, const struct store *to)
{
    return record_count(to, to->txn, DB_DIRENTS) == c->loader->expected[DB_DIRENTS] ||
           (c->has_meta && c->loader->loaded[DB_INODES] == c->meta.inodes &&
            c->to->import.balance == 0);
}

/* The records of snapshots and quotas lie between those of the orphans and the writers. */
static bool may_have_snapshots(const struct copy *c)
{
    uint64_t first = (uint64_t)HISTORY_TOTALS << 56;
    int rc = rebuild_seek(c->from, DB_HISTORY, &first);
    return !loader_has_all(c->loader, DB_HISTORY) || (rc != -ENOENT && first >> 56 < KIND_WRITERS);
}

int live_files_copy(const struct loader *from, const struct tree_header *header, struct rebuild *b,
                    struct store *to, struct salvage_losses *losses)
{
    struct copy *c = calloc(1, sizeof *c);
    if (!c)
        return -ENOMEM;
    c->loader = from;
    c->from = from->store;
    c->to = b;
    c->rc = begin(c, *header, to);
    if (c->rc == 0)
        copy_inodes(c);
    int rc = c->rc ? c->rc : rebuild_end(b);
    if (rc == 0 && !has_all_entries(c, to))
        rc = salvage_losses_add(losses, SALVAGE_LOST_ENTRIES, "", NULL);
    if (rc == 0 && may_have_snapshots(c))
        rc = salvage_losses_add(losses, SALVAGE_LOST_SNAPSHOTS, "", NULL);
    free(c);
    return rc;
}
