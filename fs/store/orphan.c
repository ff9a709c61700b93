#include "fs/store/orphan.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/cursor.h"
#include "fs/store/chunk.h"
#include "fs/store/records/kind_key.h"
#include "fs/store/records/record.h"
#include "fs/store/stale.h"
#include "fs/store/tree_snapshots.h"
#include "fs/store/xattr.h"

enum {
    FREED_AT_ONCE_BLOCKS = 256 * 8, /* a chunk has 8 blocks at least: 256 chunks at most */
    ORPHAN_VERSION = 1,
    /* version, slot of the orphaning, count, node ids in ascending order */
    HELD_SIZE_MAX = 1 + 8 + 1 + SESSIONS_MAX * 8,
    NUMBERS_SIZE_MAX = 1 + 2 * 8, /* version, numbers */
};

enum kind {
    HELD = 0,     /* ino -> who holds it */
    GARBAGE = 1,  /* data id -> blocks of the chunks still there; if a snapshot existed, also the
                     slot from which on no named file has had them */
    RELEASED = 2, /* ino: nobody holds it; to be freed */
    ENDED = 3,    /* node -> slot at which its session ended, inode number from which on to look:
                     it holds nothing any more of what was an orphan then */
};

struct holders {
    uint64_t slot;
    uint32_t count;
    uint64_t nodes[SESSIONS_MAX];
};

static MDB_val holders_encode(const struct holders *h, uint8_t bytes[HELD_SIZE_MAX])
{
    struct writer w = writer_of(bytes, HELD_SIZE_MAX);
    write_u8(&w, ORPHAN_VERSION);
    write_u64(&w, h->slot);
    write_u8(&w, (uint8_t)h->count);
    for (uint32_t i = 0; i < h->count; i++)
        write_u64(&w, h->nodes[i]);
    ASSERT(!w.failed);
    return record_val(bytes, w.size);
}

static int holders_decode(MDB_val value, struct holders *h)
{
    struct cursor c = cursor_of(value.mv_data, value.mv_size);
    if (cursor_u8(&c) != ORPHAN_VERSION)
        return -EBADMSG;
    h->slot = cursor_u64(&c);
    h->count = cursor_u8(&c);
    if (h->count > SESSIONS_MAX)
        return -EBADMSG;
    for (uint32_t i = 0; i < h->count; i++)
        h->nodes[i] = cursor_u64(&c);
    return cursor_done(&c) ? 0 : -EBADMSG;
}

static int compare_nodes(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return x < y ? -1 : x > y;
}

/* The nodes of all sessions, sorted: the table's order is not the same on every replica. */
static void holders_of_all(const struct store *s, struct holders *h)
{
    h->count = 0;
    for (size_t i = 0; i < SESSIONS_MAX; i++) {
        const struct session *session = &s->sessions->sessions[i];
        if (session->node != 0 && !session->is_expired)
            h->nodes[h->count++] = session->node;
    }
    qsort(h->nodes, h->count, sizeof h->nodes[0], compare_nodes);
}

static bool holders_remove(struct holders *h, uint64_t node)
{
    for (uint32_t i = 0; i < h->count; i++) {
        if (h->nodes[i] != node)
            continue;
        h->count--;
        memmove(&h->nodes[i], &h->nodes[i + 1], (h->count - i) * sizeof h->nodes[0]);
        return true;
    }
    return false;
}

bool orphan_is_large(const struct inode *inode)
{
    return inode->attr.blocks > FREED_AT_ONCE_BLOCKS;
}

/* A record of @kind that says what waits to be reaped; counted where it is new. */
static int garbage_put(struct store *s, enum kind kind, uint64_t number, const uint64_t *numbers,
                       uint32_t count, bool is_new)
{
    uint8_t key[KIND_KEY_SIZE], value[NUMBERS_SIZE_MAX];
    struct writer w = writer_of(value, sizeof value);
    write_u8(&w, ORPHAN_VERSION);
    for (uint32_t i = 0; i < count; i++)
        write_u64(&w, numbers[i]);
    ASSERT(!w.failed);
    if (is_new)
        s->meta.garbage++;
    return record_put(s, DB_ORPHANS, kind_key(key, kind, number), record_val(value, w.size));
}

static int garbage_decode(MDB_val value, uint64_t *numbers, uint32_t count)
{
    struct cursor c = cursor_of(value.mv_data, value.mv_size);
    if (cursor_u8(&c) != ORPHAN_VERSION)
        return -EBADMSG;
    for (uint32_t i = 0; i < count; i++)
        numbers[i] = cursor_u64(&c);
    return cursor_done(&c) ? 0 : -EBADMSG;
}

static int garbage_remove(struct store *s, enum kind kind, uint64_t number)
{
    uint8_t bytes[KIND_KEY_SIZE];
    MDB_val key = kind_key(bytes, kind, number), value;
    int rc = record_get(s, s->txn, DB_ORPHANS, key, &value);
    if (rc)
        return rc;
    ASSERT(s->meta.garbage > 0);
    s->meta.garbage--;
    return record_remove(s, DB_ORPHANS, key, value);
}

/* Removes the chunks of @data, which no named file has had since @slot. */
static int remove_chunks(struct store *s, uint64_t data, uint64_t slot, uint64_t *blocks)
{
    struct chunk_range all = {0, CHUNK_INDEX_MAX};
    struct chunk_removal removal = {.written_before = UINT64_MAX, .unused_since = slot};
    return chunk_remove(s, data, &all, removal, blocks);
}

/* Finds a slot such that the orphan @inode has no name in the snapshots from that slot on. Its last
 * change is not enough: a program may go on writing to a deleted file. */
static int find_unnamed_since(struct store *s, const struct inode *inode, uint64_t *slot)
{
    *slot = inode->slot;
    if (s->snapshots->totals.newest == 0)
        return 0;
    struct tree_snapshot t;
    const struct past past = {.live = s, .watermark = &t.watermark};
    struct store view;
    past_open(&view, &past);
    for (;; *slot = tree_snapshot_slot(&t)) {
        struct inode old;
        int rc = tree_snapshot_before(s, s->txn, *slot, &t);
        if (rc == 0)
            rc = inode_read(&view, s->txn, inode->attr.ino, &old);
        if (rc || old.attr.nlink > 0)
            return rc == -ENOENT ? 0 : rc;
    }
}

int orphan_shed_data(struct store *s, struct inode *inode, uint64_t new_id)
{
    uint64_t numbers[] = {inode->attr.blocks, s->meta.applied};
    uint32_t count = s->snapshots->totals.newest ? 2 : 1;
    int rc = inode->attr.nlink ? 0 : find_unnamed_since(s, inode, &numbers[1]);
    if (rc == 0)
        rc = garbage_put(s, GARBAGE, inode->data, numbers, count, true);
    if (rc)
        return rc;
    inode->data = new_id;
    inode->attr.blocks = 0;
    return 0;
}

/* Deletions that free_some() needs for all of @inode, at most. */
static uint64_t cost_of(const struct inode *inode)
{
    uint64_t chunks = orphan_is_large(inode) ? 0 : inode->attr.blocks / 8;
    return chunks + inode->xattr_count + 1;
}

/* Free what the slot may still delete of @inode, which nobody holds; *@is_done: all of it. */
static int free_some(struct store *s, struct inode *inode, bool *is_done)
{
    int rc = orphan_is_large(inode) ? orphan_shed_data(s, inode, s->meta.next_ino++) : 0;
    uint64_t slot = 0;
    if (rc == 0 && inode->attr.blocks)
        rc = find_unnamed_since(s, inode, &slot);
    if (rc == 0 && inode->attr.blocks)
        rc = remove_chunks(s, inode->data, slot, &inode->attr.blocks);
    if (rc == 0 && inode->xattr_count)
        rc = xattr_remove_some(s, inode);
    if (rc)
        return rc;
    *is_done = s->deletions_left > 0;
    if (!*is_done)
        return inode_put(s, inode);
    ASSERT(inode->attr.blocks == 0 && inode->xattr_count == 0 && s->meta.orphans > 0);
    s->deletions_left--;
    s->meta.orphans--;
    return inode_remove(s, inode->attr.ino);
}

/* Nobody holds @inode any more. */
static int release(struct store *s, struct inode *inode)
{
    if (cost_of(inode) > s->deletions_left)
        return garbage_put(s, RELEASED, inode->attr.ino, NULL, 0, true);
    bool is_done = false;
    int rc = free_some(s, inode, &is_done);
    ASSERT(rc || is_done);
    return rc;
}

static int hold(struct store *s, uint64_t ino, struct holders *h)
{
    uint8_t key[KIND_KEY_SIZE], value[HELD_SIZE_MAX];
    h->slot = s->meta.applied;
    return record_insert(s, DB_ORPHANS, kind_key(key, HELD, ino), holders_encode(h, value));
}

int orphan_add(struct store *s, struct inode *inode)
{
    ASSERT(inode->attr.nlink == 0);
    s->meta.orphans++;
    struct holders h;
    holders_of_all(s, &h);
    return h.count ? hold(s, inode->attr.ino, &h) : release(s, inode);
}

int orphan_add_tmpfile(struct store *s, const struct inode *inode, uint64_t node)
{
    ASSERT(inode->attr.nlink == 0);
    s->meta.orphans++;
    struct holders h = {.count = 1, .nodes = {node}};
    return hold(s, inode->attr.ino, &h);
}

int orphan_adopt(struct store *s, uint64_t ino)
{
    uint8_t bytes[KIND_KEY_SIZE];
    MDB_val key = kind_key(bytes, HELD, ino), value;
    int rc = record_get(s, s->txn, DB_ORPHANS, key, &value);
    if (rc)
        return rc;
    ASSERT(s->meta.orphans > 0);
    s->meta.orphans--;
    return record_remove(s, DB_ORPHANS, key, value);
}

/* @value: of the held orphan @ino, as stored. */
static int forget_at(struct store *s, uint64_t ino, MDB_val value, uint64_t node)
{
    struct holders h;
    int rc = holders_decode(value, &h);
    if (rc || !holders_remove(&h, node))
        return rc;
    uint8_t bytes[KIND_KEY_SIZE], left[HELD_SIZE_MAX];
    MDB_val key = kind_key(bytes, HELD, ino);
    if (h.count > 0)
        return record_put(s, DB_ORPHANS, key, holders_encode(&h, left));
    rc = record_remove(s, DB_ORPHANS, key, value);
    if (rc)
        return rc;
    struct inode inode;
    rc = inode_get(s, ino, &inode);
    return rc ? rc : release(s, &inode);
}

int orphan_forget(struct store *s, uint64_t ino, uint64_t node)
{
    uint8_t key[KIND_KEY_SIZE];
    MDB_val value;
    int rc = record_get(s, s->txn, DB_ORPHANS, kind_key(key, HELD, ino), &value);
    if (rc)
        return rc == -ENOENT ? 0 : rc;
    return forget_at(s, ino, value, node);
}

static bool holders_has(const struct holders *h, uint64_t node)
{
    for (uint32_t i = 0; i < h->count; i++)
        if (h->nodes[i] == node)
            return true;
    return false;
}

int64_t orphan_list(const struct store *s, MDB_txn *txn, uint64_t node, uint64_t from,
                    uint64_t *inos, size_t room)
{
    size_t count = 0;
    for (uint64_t ino = from; count < room; ino++) {
        MDB_val value;
        struct holders h;
        int rc = kind_key_seek(s, txn, HELD, &ino, &value);
        if (rc == -ENOENT)
            break;
        if (rc == 0)
            rc = holders_decode(value, &h);
        if (rc)
            return rc;
        if (holders_has(&h, node))
            inos[count++] = ino;
    }
    return (int64_t)count;
}

int orphan_forget_all(struct store *s, uint64_t node)
{
    if (s->meta.orphans == 0)
        return 0;
    uint8_t key[KIND_KEY_SIZE];
    MDB_val value;
    int rc = record_get(s, s->txn, DB_ORPHANS, kind_key(key, ENDED, node), &value);
    if (rc && rc != -ENOENT)
        return rc;
    uint64_t numbers[] = {s->meta.applied, 0};
    return garbage_put(s, ENDED, node, numbers, 2, rc == -ENOENT);
}

static int reap_data(struct store *s, uint64_t number, MDB_val value)
{
    uint64_t numbers[2] = {0, 0}; /* blocks, slot */
    uint32_t count = value.mv_size == NUMBERS_SIZE_MAX ? 2 : 1;
    int rc = garbage_decode(value, numbers, count);
    if (rc == 0)
        rc = remove_chunks(s, number, numbers[1], &numbers[0]);
    if (rc)
        return rc;
    return numbers[0] ? garbage_put(s, GARBAGE, number, numbers, count, false)
                      : garbage_remove(s, GARBAGE, number);
}

static int reap_inode(struct store *s, uint64_t ino)
{
    struct inode inode;
    bool is_done = false;
    int rc = inode_get(s, ino, &inode);
    if (rc == 0)
        rc = free_some(s, &inode, &is_done);
    else if (rc == -ENOENT)
        rc = -EIO; /* the store contradicts itself */
    return rc || !is_done ? rc : garbage_remove(s, RELEASED, ino);
}

/* The next held orphan at or above *@ino: @node does not hold it if it was one before @slot. */
static int end_one(struct store *s, uint64_t node, uint64_t slot, uint64_t *ino)
{
    MDB_val value = {0};
    struct holders h;
    int rc = kind_key_seek(s, s->txn, HELD, ino, &value);
    if (rc == 0)
        rc = holders_decode(value, &h);
    if (rc)
        return rc;
    uint64_t found = *ino;
    *ino = found + 1;
    s->deletions_left--;
    return h.slot < slot ? forget_at(s, found, value, node) : 0;
}

static int reap_session(struct store *s, uint64_t node, MDB_val value)
{
    uint64_t numbers[2]; /* slot, ino */
    int rc = garbage_decode(value, numbers, 2);
    while (rc == 0 && s->deletions_left > 0)
        rc = end_one(s, node, numbers[0], &numbers[1]);
    if (rc == 0)
        return garbage_put(s, ENDED, node, numbers, 2, false);
    if (rc != -ENOENT)
        return rc;
    s->deletions_left--;
    return garbage_remove(s, ENDED, node);
}

/* The stale chunks of a file; those of an inode that is gone, or was emptied, are garbage already.
 * -ENOENT: there are none. */
static int reap_stale(struct store *s)
{
    struct stale t;
    struct inode inode;
    int rc = stale_first(s, &t);
    if (rc)
        return rc;
    rc = inode_get(s, t.ino, &inode);
    if (rc && rc != -ENOENT)
        return rc;
    if (rc == -ENOENT || inode.data != t.data) {
        t.range = (struct chunk_range){1, 0};
        return stale_shrink(s, &t);
    }
    uint64_t before = inode.attr.blocks;
    struct chunk_removal removal = {.written_before = t.slot, .unused_since = t.slot};
    rc = chunk_remove(s, t.data, &t.range, removal, &inode.attr.blocks);
    if (rc == 0 && inode.attr.blocks != before)
        rc = inode_put(s, &inode);
    return rc ? rc : stale_shrink(s, &t);
}

/* -ENOENT: there is none. */
static int reap_one(struct store *s)
{
    uint64_t number = 0;
    MDB_val value = {0};
    int rc = kind_key_seek(s, s->txn, ENDED, &number, &value);
    if (rc == 0)
        return reap_session(s, number, value);
    number = 0;
    if (rc == -ENOENT)
        rc = kind_key_seek(s, s->txn, RELEASED, &number, &value);
    if (rc == 0)
        return reap_inode(s, number);
    number = 0;
    if (rc == -ENOENT)
        rc = kind_key_seek(s, s->txn, GARBAGE, &number, &value);
    if (rc == 0)
        return reap_data(s, number, value);
    return rc == -ENOENT ? reap_stale(s) : rc;
}

int orphan_reap(struct store *s)
{
    int rc = 0;
    while (rc == 0 && s->deletions_left > 0)
        rc = reap_one(s);
    return rc == -ENOENT ? 0 : rc;
}
