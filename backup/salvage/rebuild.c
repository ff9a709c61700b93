#include "backup/salvage/rebuild.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/assert.h"

#define COUNTER_MAX (UINT64_C(1) << 62) /* as in a header */

enum { CHANGE_COST = 256, INODE_RECORD_MAX = 128 };

/* ---- nodes and marks ---- */

struct rebuild_node *rebuild_find(const struct rebuild *b, uint64_t ino)
{
    struct rebuild_node *n;
    HASH_FIND(hh, b->nodes, &ino, sizeof ino, n);
    return n;
}

static bool exists(const struct rebuild *b, uint64_t ino)
{
    const struct rebuild_node *n = rebuild_find(b, ino);
    return n && n->type;
}

static int note_change(struct rebuild *b, uint64_t ino, uint32_t mode)
{
    struct rebuild_node *n = rebuild_find(b, ino);
    if (!n) {
        n = calloc(1, sizeof *n);
        if (!n)
            return -ENOMEM;
        n->ino = ino;
        HASH_ADD(hh, b->nodes, ino, sizeof n->ino, n);
    }
    n->type = mode & S_IFMT;
    n->changed_slot = b->import.s->meta.applied;
    return 0;
}

void rebuild_mark(struct rebuild *b, uint64_t ino, enum rebuild_mark mark)
{
    struct rebuild_node *n = rebuild_find(b, ino);
    if (!n)
        return;
    if (n->mark == MARK_NONE)
        n->marked_slot = b->import.s->meta.applied;
    n->mark = MAX(n->mark, mark);
    n->current_cookie = b->first_cookie;
}

int rebuild_seek(const struct store *s, enum db db, uint64_t *number)
{
    struct record_cursor cursor;
    struct record record;
    uint8_t bytes[8];
    record_key_u64(bytes, *number);
    MDB_val key = record_val(bytes, sizeof bytes);
    int rc = record_cursor_open(s, s->txn, db, &cursor);
    if (rc)
        return rc;
    rc = record_cursor_peek(s, &cursor, db, &key, &record, MDB_SET_RANGE);
    if (rc == 0 && key.mv_size < sizeof bytes)
        rc = -EBADMSG;
    if (rc == 0)
        *number = record_key_read_u64(key.mv_data);
    record_cursor_close(&cursor);
    return rc;
}

int rebuild_mark_range(struct rebuild *b, uint64_t after, uint64_t before)
{
    int rc = inode_flush(b->import.s);
    for (uint64_t ino = after + 1;
         rc == 0 && (rc = rebuild_seek(b->import.s, DB_INODES, &ino)) == 0 && ino < before; ino++)
        rebuild_mark(b, ino, MARK_UNCERTAIN);
    return rc == -ENOENT ? 0 : rc;
}

/* ---- inodes ---- */

static int close_inode(struct rebuild *b)
{
    bool is_open = b->import.is_in_inode;
    b->import.is_in_inode = false;
    return is_open ? inode_put(b->import.s, &b->import.inode) : 0;
}

void rebuild_gap(struct rebuild *b)
{
    b->is_in_gap = true;
    if (b->import.is_in_inode)
        rebuild_mark(b, b->import.ino, MARK_DAMAGED);
}

/* All inodes below @ino have had their records. */
static int advance_to(struct rebuild *b, uint64_t ino)
{
    if (b->import.is_in_inode)
        rebuild_gap(b);
    int rc = close_inode(b);
    if (rc == 0 && b->is_in_gap)
        rc = rebuild_mark_range(b, b->import.ino, ino);
    b->is_in_gap = false;
    return rc;
}

static int open_inode(struct rebuild *b, const struct inode *inode)
{
    uint8_t record[INODE_RECORD_MAX];
    struct writer w = writer_of(record, sizeof record);
    struct meta *meta = &b->import.s->meta;
    const uint64_t ino = inode->attr.ino;
    write_u8(&w, TREE_INODE);
    write_u8(&w, !exists(b, ino));
    tree_inode_encode(inode, &w);
    meta->next_ino = MAX(meta->next_ino, ino + 1);
    int rc = tree_import_record(&b->import, cursor_of(record, w.size));
    return rc ? rc : note_change(b, ino, inode->attr.mode);
}

static struct inode private_directory(const struct store *s, uint64_t ino)
{
    struct inode inode = {.attr = {.ino = ino, .mode = S_IFDIR | S_IRWXU, .nlink = 2},
                          .parent = FS_ROOT_INO};
    struct fs_attr *a = &inode.attr;
    a->atime_ns = a->mtime_ns = a->ctime_ns = a->btime_ns = s->meta.time_ns;
    return inode;
}

int rebuild_add_directory(struct rebuild *b, struct rebuild_node **out)
{
    const struct inode inode = private_directory(b->import.s, b->import.s->meta.next_ino);
    b->import.ino = 0;
    int rc = open_inode(b, &inode);
    *out = rebuild_find(b, inode.attr.ino);
    return rc ? rc : close_inode(b);
}

int rebuild_remove(struct rebuild *b, uint64_t ino)
{
    uint8_t record[1 + 8];
    struct writer w = writer_of(record, sizeof record);
    write_u8(&w, TREE_INODE_GONE);
    write_u64(&w, ino);
    b->import.ino = ino - 1;
    int rc = exists(b, ino) ? tree_import_record(&b->import, cursor_of(record, w.size)) : 0;
    return rc ? rc : note_change(b, ino, 0);
}

/* ---- records ---- */

static int take_inode(struct rebuild *b, struct cursor record)
{
    struct inode inode;
    (void)cursor_u8(&record);
    bool is_new = cursor_u8(&record);
    tree_inode_decode(&record, &inode);
    const uint64_t ino = inode.attr.ino;
    bool has_base = exists(b, ino) && (ino != FS_ROOT_INO || !is_new);
    int rc = open_inode(b, &inode);
    if (rc == 0 && is_new == has_base)
        rebuild_mark(b, ino, MARK_DAMAGED);
    b->inode_records += rc == 0;
    return rc;
}

/* The entries of a directory are useful even without its TREE_INODE. */
static int resume_directory(struct rebuild *b, uint64_t ino)
{
    struct inode inode = private_directory(b->import.s, ino);
    int rc = exists(b, ino) ? inode_get(b->import.s, ino, &inode) : 0;
    if (rc == 0)
        rc = open_inode(b, &inode);
    rebuild_mark(b, ino, MARK_DAMAGED);
    return rc;
}

/* Handles the first record of @ino that has survived. Opens the inode if that is possible. */
static int enter_inode(struct rebuild *b, enum tree_record kind, struct cursor record, uint64_t ino)
{
    bool is_in_order = ino > b->import.ino && ino < COUNTER_MAX;
    int rc = is_in_order ? advance_to(b, ino) : -EILSEQ;
    b->has_inode_record = rc == 0 && kind == TREE_INODE;
    if (rc == 0 && kind == TREE_INODE)
        rc = take_inode(b, record);
    else if (rc == 0 && kind == TREE_INODE_GONE)
        rc = rebuild_remove(b, ino);
    else if (rc == 0)
        rc = kind == TREE_ENTRY ? resume_directory(b, ino) : -EILSEQ;
    if (rc != -EILSEQ)
        return rc;
    rebuild_mark(b, ino, MARK_DAMAGED);
    rebuild_gap(b);
    if (is_in_order)
        b->import.ino = ino;
    return close_inode(b);
}

/* An inode that is marked already is expected to refuse records that build on the lost ones. */
static int take_contents(struct rebuild *b, enum tree_record kind, struct cursor record)
{
    struct rebuild_node *n = rebuild_find(b, b->import.ino);
    ASSERT(n);
    b->is_in_gap = false;
    int rc = tree_import_record(&b->import, record);
    if (rc == 0 && kind == TREE_CHECK && b->import.is_summed && b->has_inode_record)
        n->mark = MARK_NONE;
    if (rc != -EILSEQ)
        return rc;
    if (n->mark < MARK_UNCERTAIN)
        rebuild_mark(b, n->ino, MARK_DAMAGED);
    n->mark = MARK_DAMAGED;
    b->import.is_in_inode = true;
    return kind == TREE_CHECK ? close_inode(b) : 0;
}

/* *@ino is the inode to which records currently belong, or 0. */
static int take_record(struct rebuild *b, enum tree_record kind, struct cursor record,
                       uint64_t *ino)
{
    if (kind == TREE_END) {
        b->import.is_at_end = true;
        return advance_to(b, UINT64_MAX);
    }
    if (kind == TREE_INODE || kind == TREE_INODE_GONE) {
        *ino = tree_record_ino(record);
        return enter_inode(b, kind, record, *ino);
    }
    bool continues = b->import.is_in_inode && (*ino ? *ino == b->import.ino : !b->is_in_gap);
    int rc = continues ? 0 : enter_inode(b, kind, record, *ino);
    return rc || !b->import.is_in_inode ? rc : take_contents(b, kind, record);
}

int rebuild_pace(struct rebuild *b, size_t size)
{
    b->batch_cost += CHANGE_COST + size;
    if (b->batch_cost < TREE_BLOCK_SIZE_MAX)
        return 0;
    b->batch_cost = 0;
    int rc = tree_import_commit(&b->import);
    return rc ? rc : store_begin(b->import.s);
}

int rebuild_records(struct rebuild *b, struct cursor records, uint64_t ino)
{
    int rc = 0;
    while (rc == 0 && records.left > 0 && !b->import.is_at_end) {
        struct cursor record = records;
        enum tree_record kind = tree_record_skip(&records);
        if (kind == TREE_MALFORMED) {
            rebuild_gap(b);
            break;
        }
        record.left -= records.left;
        rc = take_record(b, kind, record, &ino);
        if (rc == 0)
            rc = rebuild_pace(b, kind == TREE_CHUNK && b->import.outline ? 0 : record.left);
    }
    return rc;
}

/* ---- backups ---- */

int rebuild_begin(struct rebuild *b, struct store *s, const struct tree_header *h)
{
    struct tree_header known = *h;
    known.next_ino = MAX(h->next_ino % COUNTER_MAX, s->meta.next_ino);
    known.snapshot.slot = MAX(h->snapshot.slot % COUNTER_MAX, s->meta.applied + 1);
    known.snapshot.time_ns = h->snapshot.time_ns ? h->snapshot.time_ns : s->meta.time_ns;
    int rc = s->txn ? store_commit(s) : 0;
    if (rc == 0)
        rc = tree_import_begin(&b->import, s, &known);
    if (rc == 0 && !b->nodes)
        rc = note_change(b, FS_ROOT_INO, S_IFDIR);
    b->first_cookie = s->meta.next_cookie;
    b->is_in_gap = false;
    return rc ? rc : store_begin(s);
}

int rebuild_end(struct rebuild *b)
{
    if (!b->import.is_at_end)
        rebuild_gap(b);
    b->import.is_at_end = false;
    return advance_to(b, UINT64_MAX);
}

void rebuild_deinit(struct rebuild *b)
{
    struct rebuild_node *n = b->nodes;
    HASH_CLEAR(hh, b->nodes);
    while (n) {
        struct rebuild_node *next = n->hh.next;
        free(n->name);
        free(n);
        n = next;
    }
    if (b->import.s && b->import.s->txn)
        store_abort(b->import.s);
}
