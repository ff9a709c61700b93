#include "fs/store/orphans/orphan.h"

#include <errno.h>

#include "base/assert.h"
#include "fs/store/chunk.h"
#include "fs/store/orphans/holds.h"
#include "fs/store/preallocation/preallocation.h"
#include "fs/store/records/record.h"
#include "fs/store/stale.h"
#include "fs/store/tree_snapshots.h"
#include "fs/store/xattr.h"

enum {
    FREED_AT_ONCE_BLOCKS = 256 * 8, /* a chunk has 8 blocks at least: 256 chunks at most */
    NUMBERS_SIZE_MAX = 1 + 2 * 8,   /* version, numbers */
};

bool orphan_is_large(const struct inode *inode)
{
    return inode_data_blocks(inode) > FREED_AT_ONCE_BLOCKS;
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
    ASSERT(inode->preallocated.ranges == 0);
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
    uint64_t chunks = orphan_is_large(inode) ? 0 : inode_data_blocks(inode) / 8;
    return chunks + inode->preallocated.ranges + inode->xattr_count + 1;
}

/* Free what the slot may still delete of @inode, which nobody holds; *@is_done: all of it. */
static int free_some(struct store *s, struct inode *inode, bool *is_done)
{
    *is_done = false;
    int rc = preallocation_remove_some(s, inode);
    if (rc || inode->preallocated.ranges > 0)
        return rc ? rc : inode_put(s, inode);
    rc = orphan_is_large(inode) ? orphan_shed_data(s, inode, s->meta.next_ino++) : 0;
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

/* As release(); @ino may be 0. */
static int release_ino(struct store *s, uint64_t ino)
{
    struct inode inode;
    int rc = ino ? inode_get(s, ino, &inode) : 0;
    return rc || !ino ? rc : release(s, &inode);
}

int orphan_add(struct store *s, struct inode *inode)
{
    ASSERT(inode->attr.nlink == 0);
    s->meta.orphans++;
    uint64_t released;
    int rc = hold_add(s, inode->attr.ino, 0, &released);
    return rc || !released ? rc : release(s, inode);
}

int orphan_add_tmpfile(struct store *s, const struct inode *inode, uint64_t node)
{
    ASSERT(inode->attr.nlink == 0);
    s->meta.orphans++;
    uint64_t released;
    return hold_add(s, inode->attr.ino, node, &released);
}

int orphan_adopt(struct store *s, uint64_t ino)
{
    int rc = hold_remove(s, ino);
    if (rc)
        return rc;
    ASSERT(s->meta.orphans > 0);
    s->meta.orphans--;
    return 0;
}

int orphan_forget(struct store *s, uint64_t ino, uint64_t node)
{
    uint64_t released;
    int rc = hold_forget(s, ino, node, &released);
    return rc ? rc : release_ino(s, released);
}

int64_t orphan_list(const struct store *s, MDB_txn *txn, uint64_t node, uint64_t from,
                    uint64_t *inos, size_t room)
{
    struct holder_table table;
    struct hold h;
    size_t count = 0;
    int rc = holder_table_read(s, txn, &table);
    while (rc == 0 && count < room && (rc = hold_seek(s, txn, HELD, from, &h)) == 0) {
        if (holders_have(&h.holders, holder_id(&table, node)))
            inos[count++] = h.ino;
        from = h.ino + 1;
    }
    return rc && rc != -ENOENT ? rc : (int64_t)count;
}

int orphan_forget_all(struct store *s, uint64_t node)
{
    uint64_t numbers[] = {s->meta.applied, 0};
    return s->meta.orphans ? garbage_set(s, ENDED, node, numbers, 2) : 0;
}

/* A partly freed inode would read as zeroes on a host that has it open. The inode therefore goes in
 * this slot, even if that exceeds the slot's deletions by those of one file. */
int orphan_reclaim(struct store *s)
{
    struct inode inode;
    uint64_t slot = UINT64_MAX, ino = 0;
    int rc = hold_seek_in_order(s, s->txn, &slot, &ino);
    if (rc)
        return rc;
    rc = hold_remove(s, ino);
    if (rc == 0)
        rc = inode_get(s, ino, &inode);
    if (rc)
        return rc == -ENOENT ? -EIO : rc;
    if (s->deletions_left >= cost_of(&inode))
        return release(s, &inode);
    s->deletions_left = cost_of(&inode);
    rc = release(s, &inode);
    s->deletions_left = 0;
    return rc;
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
    struct hold h;
    int rc = hold_seek(s, s->txn, HELD, *ino, &h);
    if (rc)
        return rc;
    *ino = h.ino + 1;
    s->deletions_left--;
    return h.holders.slot < slot ? orphan_forget(s, h.ino, node) : 0;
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
    if (rc == 0 && inode.attr.nlink == 0)
        rc = hold_on_changed(s, &inode);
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
    if (rc == -ENOENT && holder_table_is_used(s))
        rc = holds_sweep_held(s, &number);
    if (rc == 0)
        return release_ino(s, number);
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

/* Stops at a file that must be freed later, so that such files do not accumulate as used space. */
int orphan_reap_waiting(struct store *s)
{
    bool is_freeing = false;
    int rc = holder_table_is_used(s) ? 0 : -ENOENT;
    while (rc == 0 && s->deletions_left > 0 && !is_freeing) {
        uint64_t released;
        rc = holds_sweep_waiting(s, &released);
        if (rc == 0)
            rc = release_ino(s, released);
        if (rc == 0 && released)
            rc = garbage_note(s, RELEASED, UINT64_MAX, &is_freeing);
    }
    return rc == -ENOENT ? 0 : rc;
}
