#include "fs/store/inode.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/cursor.h"
#include "fs/store/records/quota.h"
#include "fs/store/records/record.h"
#include "fs/store/space.h"
#include "fs/store/versions.h"

enum {
    INODE_VERSION = 1,
    CLAIMED_VERSION = 2, /* `claim` follows */
    QUOTA_VERSION = 3,   /* `claim`, which may be 0, and `quota` follow */
    MARKED_VERSION = 4,  /* both, which may be 0, and the mark follow */
    CHANGES_VERSION = 5, /* all three, which may be 0, and the two changes follow */
    PREALLOCATED_VERSION = 6, /* all these, which may be 0, and `preallocated` follow */
    INODE_SIZE = 1 + 7 * 4 + 11 * 8,
    INODE_SIZE_MAX = INODE_SIZE + 2 * 8 + 4 + 4 * 8 + 3 * 8,
    CACHE_SIZE = 1024, /* a power of two */
};

struct cached {
    struct inode inode; /* ino 0: free */
    struct term stored;
    bool is_stored, dirty;
};

struct inode_cache {
    struct cached cached[CACHE_SIZE]; /* at ino % CACHE_SIZE */
    uint64_t used[CACHE_SIZE / 64];   /* bits of the places that are not all zeroes */
    uint32_t dirty_count;
    uint16_t dirty[CACHE_SIZE]; /* their places */
    uint64_t ino_max;           /* no stored inode has a larger number */
};

struct inode_cache *inode_cache_new(void)
{
    return calloc(1, sizeof(struct inode_cache));
}

void inode_cache_free(struct inode_cache *cache)
{
    free(cache);
}

void inode_cache_clear(struct inode_cache *cache)
{
    for (uint32_t i = 0; i < CACHE_SIZE / 64; i++) {
        for (; cache->used[i]; cache->used[i] &= cache->used[i] - 1)
            memset(&cache->cached[i * 64 + (uint32_t)__builtin_ctzll(cache->used[i])], 0,
                   sizeof cache->cached[0]);
    }
    cache->dirty_count = 0; /* `ino_max` stays a bound */
}

int inode_cache_load(struct store *s)
{
    MDB_val key;
    int rc = record_last_key(s, DB_INODES, &key);
    if (rc == 0)
        s->inodes->ino_max = record_key_read_u64(key.mv_data);
    return rc == -ENOENT ? 0 : rc;
}

static uint8_t version_of(const struct inode *i)
{
    if (i->preallocated.ranges)
        return PREALLOCATED_VERSION;
    if (i->data_change.slot || i->attr_change.slot)
        return CHANGES_VERSION;
    if (i->attr.mark)
        return MARKED_VERSION;
    if (i->quota)
        return QUOTA_VERSION;
    return i->claim ? CLAIMED_VERSION : INODE_VERSION;
}

static void put_change(struct writer *w, struct inode_change change)
{
    write_u64(w, change.slot);
    write_u64(w, change.author);
}

static struct inode_change get_change(struct cursor *c, uint8_t version)
{
    struct inode_change change = {.slot = 0};
    if (version >= CHANGES_VERSION) {
        change.slot = cursor_u64(c);
        change.author = cursor_u64(c);
    }
    return change;
}

static size_t inode_encode(const struct inode *i, uint8_t bytes[INODE_SIZE_MAX])
{
    struct writer w = writer_of(bytes, INODE_SIZE_MAX);
    uint8_t version = version_of(i);
    write_u8(&w, version);
    write_u32(&w, i->attr.mode);
    write_u32(&w, i->attr.nlink);
    write_u32(&w, i->attr.uid);
    write_u32(&w, i->attr.gid);
    write_u32(&w, i->attr.rdev);
    write_u32(&w, i->xattr_count);
    write_u32(&w, i->xattr_bytes);
    write_u64(&w, i->attr.size);
    write_u64(&w, i->attr.blocks);
    write_u64(&w, i->attr.atime_ns);
    write_u64(&w, i->attr.mtime_ns);
    write_u64(&w, i->attr.ctime_ns);
    write_u64(&w, i->attr.btime_ns);
    write_u64(&w, i->parent);
    write_u64(&w, i->data);
    write_u64(&w, i->slot);
    write_u64(&w, i->author);
    write_u64(&w, i->attr.ino);
    ASSERT(w.size == INODE_SIZE);
    if (version >= CLAIMED_VERSION)
        write_u64(&w, i->claim);
    if (version >= QUOTA_VERSION)
        write_u64(&w, i->quota);
    if (version >= MARKED_VERSION)
        write_u32(&w, i->attr.mark);
    if (version >= CHANGES_VERSION) {
        put_change(&w, i->data_change);
        put_change(&w, i->attr_change);
    }
    if (version >= PREALLOCATED_VERSION) {
        write_u64(&w, i->preallocated.ranges);
        write_u64(&w, i->preallocated.cost.blocks);
        write_u64(&w, i->preallocated.cost.space);
    }
    ASSERT(!w.failed);
    return w.size;
}

static int inode_decode(MDB_val value, uint64_t ino, struct inode *i)
{
    struct cursor c = cursor_of(value.mv_data, value.mv_size);
    uint8_t version = cursor_u8(&c);
    if (version < INODE_VERSION || version > PREALLOCATED_VERSION)
        return -EBADMSG;
    i->attr.mode = cursor_u32(&c);
    i->attr.nlink = cursor_u32(&c);
    i->attr.uid = cursor_u32(&c);
    i->attr.gid = cursor_u32(&c);
    i->attr.rdev = cursor_u32(&c);
    i->xattr_count = cursor_u32(&c);
    i->xattr_bytes = cursor_u32(&c);
    i->attr.size = cursor_u64(&c);
    i->attr.blocks = cursor_u64(&c);
    i->attr.atime_ns = cursor_u64(&c);
    i->attr.mtime_ns = cursor_u64(&c);
    i->attr.ctime_ns = cursor_u64(&c);
    i->attr.btime_ns = cursor_u64(&c);
    i->parent = cursor_u64(&c);
    i->data = cursor_u64(&c);
    i->slot = cursor_u64(&c);
    i->author = cursor_u64(&c);
    i->attr.ino = cursor_u64(&c);
    i->claim = version >= CLAIMED_VERSION ? cursor_u64(&c) : 0;
    i->quota = version >= QUOTA_VERSION ? cursor_u64(&c) : 0;
    i->attr.mark = version >= MARKED_VERSION ? cursor_u32(&c) : 0;
    i->data_change = get_change(&c, version);
    i->attr_change = get_change(&c, version);
    i->preallocated = (struct preallocated){};
    if (version >= PREALLOCATED_VERSION) {
        i->preallocated.ranges = cursor_u64(&c);
        i->preallocated.cost.blocks = cursor_u64(&c);
        i->preallocated.cost.space = cursor_u64(&c);
    }
    return cursor_done(&c) && i->attr.ino == ino ? 0 : -EBADMSG;
}

int inode_read(const struct store *s, MDB_txn *txn, uint64_t ino, struct inode *inode)
{
    uint8_t key[8];
    record_key_u64(key, ino);
    MDB_val value;
    int rc = record_get(s, txn, DB_INODES, record_val(key, sizeof key), &value);
    if (rc == 0)
        rc = inode_decode(value, ino, inode);
    if (rc == 0 && s->past) {
        inode->attr.blocks = inode_data_blocks(inode);
        inode->preallocated = (struct preallocated){};
    }
    return rc;
}

static int cached_write(struct store *s, struct cached *c)
{
    uint8_t key[8], value[INODE_SIZE_MAX];
    record_key_u64(key, c->inode.attr.ino);
    size_t size = inode_encode(&c->inode, value);
    bool is_last = c->inode.attr.ino > s->inodes->ino_max;
    int rc = record_replace(s, DB_INODES, record_val(key, sizeof key), record_val(value, size),
                            is_last, &c->stored, c->is_stored);
    if (rc)
        return rc;
    if (is_last)
        s->inodes->ino_max = c->inode.attr.ino;
    c->is_stored = true;
    c->dirty = false;
    return 0;
}

/* The place for @ino, with whatever other inode was there written and gone. */
static int cache_place(struct store *s, uint64_t ino, struct cached **place)
{
    struct cached *c = &s->inodes->cached[ino % CACHE_SIZE];
    *place = c;
    if (c->inode.attr.ino == ino)
        return 0;
    if (c->dirty) {
        int rc = cached_write(s, c);
        if (rc)
            return rc;
    }
    memset(c, 0, sizeof *c);
    s->inodes->used[ino % CACHE_SIZE / 64] |= UINT64_C(1) << ino % 64;
    return 0;
}

static int cache_load(struct store *s, uint64_t ino, struct cached **place)
{
    int rc = cache_place(s, ino, place);
    struct cached *c = *place;
    if (rc || c->inode.attr.ino == ino)
        return rc;

    uint8_t key[8];
    record_key_u64(key, ino);
    MDB_val value;
    rc = record_get(s, s->txn, DB_INODES, record_val(key, sizeof key), &value);
    if (rc)
        return rc;
    rc = inode_decode(value, ino, &c->inode);
    if (rc) {
        memset(c, 0, sizeof *c);
        return rc;
    }
    c->stored = record_term(DB_INODES, record_val(key, sizeof key), value);
    c->is_stored = true;
    return 0;
}

int inode_get(struct store *s, uint64_t ino, struct inode *inode)
{
    if (ino == 0)
        return -ENOENT;
    struct cached *c;
    int rc = cache_load(s, ino, &c);
    if (rc == 0)
        *inode = c->inode;
    return rc;
}

static void cache_mark_dirty(struct inode_cache *cache, struct cached *c)
{
    if (c->dirty)
        return;
    c->dirty = true;
    /* A place pushed out and dirty again is listed twice at most by chance: a full list means that
     * everything is looked through. */
    if (cache->dirty_count < CACHE_SIZE)
        cache->dirty[cache->dirty_count++] = (uint16_t)(c - cache->cached);
}

/* The version is saved at the first change, not when the cache is written. Batches end at different
 * slots on each host, but the space must be the same after every slot. */
static int save_version(struct store *s, const struct cached *c)
{
    uint8_t key[8];
    record_key_u64(key, c->inode.attr.ino);
    bool is_first = c->is_stored && !c->dirty;
    return is_first ? versions_before_put(s, DB_INODES, record_val(key, sizeof key)) : 0;
}

static struct quota_charge charge_of(const struct inode *i)
{
    return (struct quota_charge){i->quota, {i->attr.blocks * 512, 1, i->attr.nlink == 0}};
}

/* Updates the quotas for the replacement of @before by @after. NULL stands for no inode. */
static int account(struct store *s, const struct inode *before, const struct inode *after)
{
    if (!(before && before->quota) && !(after && after->quota))
        return 0;
    const struct quota_charge none = {.quota = 0};
    const struct quota_charge was = before ? charge_of(before) : none;
    const struct quota_charge is = after ? charge_of(after) : none;
    int rc = quota_account(s, &was, &is);
    bool is_removed_dir = after && inode_is_dir(after) && after->attr.nlink == 0;
    return rc || !is_removed_dir ? rc : quota_on_directory_removed(s, is.quota, after->attr.ino);
}

int inode_put(struct store *s, const struct inode *inode)
{
    ASSERT(inode->attr.ino != 0);
    struct cached *c;
    int rc = cache_load(s, inode->attr.ino, &c);
    const struct inode *before = rc ? NULL : &c->inode;
    if (rc == 0)
        rc = save_version(s, c);
    if (rc == 0 || rc == -ENOENT)
        rc = account(s, before, inode);
    if (rc)
        return rc;
    c->inode = *inode;
    cache_mark_dirty(s->inodes, c);
    return 0;
}

int inode_add(struct store *s, struct inode *inode)
{
    inode->attr.ino = s->meta.next_ino++;
    s->meta.inodes++;
    space_add(&s->meta, SPACE_INODE);
    struct cached *c;
    int rc = cache_place(s, inode->attr.ino, &c);
    if (rc == 0)
        rc = account(s, NULL, inode);
    if (rc)
        return rc;
    c->inode = *inode;
    cache_mark_dirty(s->inodes, c);
    return 0;
}

int inode_remove(struct store *s, uint64_t ino)
{
    struct cached *c;
    int rc = cache_load(s, ino, &c);
    if (rc == 0)
        rc = save_version(s, c);
    if (rc == 0)
        rc = account(s, &c->inode, NULL);
    if (rc)
        return rc;
    ASSERT(s->meta.inodes > 0);
    s->meta.inodes--;
    space_subtract(&s->meta, SPACE_INODE);

    bool is_stored = c->is_stored;
    memset(c, 0, sizeof *c); /* its place may stay listed as dirty: harmless */
    if (!is_stored)
        return 0;
    uint8_t key[8];
    record_key_u64(key, ino);
    MDB_val value;
    rc = record_get(s, s->txn, DB_INODES, record_val(key, sizeof key), &value);
    if (rc)
        return rc;
    return record_remove(s, DB_INODES, record_val(key, sizeof key), value);
}

static int flush_place(struct store *s, uint32_t place)
{
    struct cached *c = &s->inodes->cached[place];
    return c->dirty ? cached_write(s, c) : 0;
}

int inode_flush(struct store *s)
{
    struct inode_cache *cache = s->inodes;
    bool all = cache->dirty_count == CACHE_SIZE;
    uint32_t count = cache->dirty_count;
    cache->dirty_count = 0;
    for (uint32_t i = 0; i < count; i++) {
        int rc = flush_place(s, all ? i : cache->dirty[i]);
        if (rc)
            return rc;
    }
    return 0;
}
