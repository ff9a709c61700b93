#include "backup/format/tree_format.h"

#include <errno.h>
#include <string.h>

#include "base/assert.h"
#include "base/hash.h"
#include "fs/store/chunk.h"
#include "fs/store/dirent.h"

static void identity_encode(const struct tree_identity *id, struct writer *to)
{
    char name[TREE_SNAPSHOT_NAME_MAX] = {0};
    memcpy(name, id->name, strnlen(id->name, sizeof name));
    write_u64(to, id->slot);
    write_u64(to, id->time_ns);
    write_bytes(to, name, sizeof name);
}

static bool identity_decode(struct cursor *from, struct tree_identity *id)
{
    id->slot = cursor_u64(from);
    id->time_ns = cursor_u64(from);
    memcpy(id->name, cursor_bytes(from, TREE_SNAPSHOT_NAME_MAX), TREE_SNAPSHOT_NAME_MAX);
    id->name[TREE_SNAPSHOT_NAME_MAX] = '\0';
    return id->slot == 0 || tree_snapshot_is_name(id->name, strlen(id->name));
}

uint64_t tree_header_encode(const struct tree_header *h, uint8_t bytes[TREE_HEADER_SIZE])
{
    struct writer w = writer_of(bytes, TREE_HEADER_SIZE);
    write_u64(&w, TREE_MAGIC);
    write_u32(&w, h->level);
    write_u64(&w, h->cluster_id);
    write_u64(&w, h->next_ino);
    write_u8(&w, (uint8_t)h->ahead);
    identity_encode(&h->base, &w);
    identity_encode(&h->snapshot, &w);
    uint64_t checksum = XXH3_64bits(bytes, w.size);
    write_u64(&w, checksum);
    ASSERT(!w.failed && w.size == TREE_HEADER_SIZE);
    return checksum;
}

bool tree_header_decode(const uint8_t bytes[TREE_HEADER_SIZE], struct tree_header *h,
                        uint64_t *checksum)
{
    const uint64_t counter_max = UINT64_C(1) << 62; /* so that no counter can overflow */
    struct cursor c = cursor_of(bytes, TREE_HEADER_SIZE);
    uint64_t magic = cursor_u64(&c);
    h->level = cursor_u32(&c);
    h->cluster_id = cursor_u64(&c);
    h->next_ino = cursor_u64(&c);
    uint8_t ahead = cursor_u8(&c);
    if (magic != TREE_MAGIC || ahead > AHEAD_OFF || !identity_decode(&c, &h->base) ||
        !identity_decode(&c, &h->snapshot))
        return false;
    h->ahead = (enum membership_ahead)ahead;
    *checksum = cursor_u64(&c);
    return *checksum == XXH3_64bits(bytes, TREE_HEADER_SIZE - 8) &&
           h->base.slot < h->snapshot.slot && h->snapshot.slot < counter_max &&
           h->next_ino > FS_ROOT_INO && h->next_ino < counter_max;
}

enum tree_record tree_record_skip(struct cursor *c)
{
    struct inode inode;
    uint8_t kind = cursor_u8(c);
    if (kind == TREE_ENTRY || kind == TREE_XATTR || kind == TREE_XATTR_GONE)
        (void)cursor_bytes(c, cursor_u8(c));
    if (kind == TREE_INODE_GONE || kind == TREE_ENTRY || kind == TREE_CHUNK)
        (void)cursor_u64(c);
    if (kind == TREE_INODE || kind == TREE_ENTRY)
        (void)cursor_u8(c);
    if (kind == TREE_INODE)
        tree_inode_decode(c, &inode);
    if (kind == TREE_XATTR || kind == TREE_CHUNK)
        (void)cursor_bytes(c, cursor_u32(c));
    if (kind == TREE_CHUNK_LOST)
        (void)cursor_bytes(c, 8 + 4);
    if (kind == TREE_CHECK) {
        uint8_t fields = cursor_u8(c);
        (void)cursor_bytes(c, 8u + (fields & TREE_CHECK_SUM ? 8u : 0u) +
                                  (fields & TREE_CHECK_BLOCKS ? 8u : 0u));
    }
    return c->failed || kind > TREE_CHUNK_LOST ? TREE_MALFORMED : (enum tree_record)kind;
}

uint64_t tree_record_ino(struct cursor record)
{
    if (cursor_u8(&record) == TREE_INODE)
        (void)cursor_u8(&record);
    return cursor_u64(&record);
}

uint64_t tree_record_index(struct cursor record)
{
    (void)cursor_u8(&record);
    return cursor_u64(&record);
}

void tree_inode_encode(const struct inode *inode, struct writer *to)
{
    const struct fs_attr *a = &inode->attr;
    write_u64(to, a->ino);
    write_u32(to, a->mode);
    write_u32(to, a->nlink);
    write_u32(to, a->uid);
    write_u32(to, a->gid);
    write_u32(to, a->rdev);
    write_u64(to, a->size);
    write_u64(to, a->atime_ns);
    write_u64(to, a->mtime_ns);
    write_u64(to, a->ctime_ns);
    write_u64(to, a->btime_ns);
    write_u64(to, inode->parent);
}

void tree_inode_decode(struct cursor *from, struct inode *inode)
{
    struct fs_attr *a = &inode->attr;
    *inode = (struct inode){.attr.ino = cursor_u64(from)};
    a->mode = cursor_u32(from);
    a->nlink = cursor_u32(from);
    a->uid = cursor_u32(from);
    a->gid = cursor_u32(from);
    a->rdev = cursor_u32(from);
    a->size = cursor_u64(from);
    a->atime_ns = cursor_u64(from);
    a->mtime_ns = cursor_u64(from);
    a->ctime_ns = cursor_u64(from);
    a->btime_ns = cursor_u64(from);
    inode->parent = cursor_u64(from);
}

/* ---- the sum of an inode ---- */

void tree_sum_start(struct tree_sum *sum, uint64_t ino)
{
    *sum = (struct tree_sum){.db = DB_XATTRS};
    tree_key_start(&sum->key, ino);
}

static int add_xattr(struct tree_sum *sum, const struct store *s, MDB_txn *txn)
{
    MDB_val value;
    int rc = tree_key_next(s, txn, DB_XATTRS, &sum->key);
    if (rc == 0)
        rc = record_get(s, txn, DB_XATTRS, history_val(&sum->key), &value);
    if (rc == 0)
        sum->value += record_term(DB_XATTRS, history_val(&sum->key), value).half[0];
    return rc;
}

static int add_entry(struct tree_sum *sum, const struct store *s, MDB_txn *txn, uint64_t ino)
{
    struct dirent d;
    int rc = tree_key_next(s, txn, DB_DIRENTS, &sum->key);
    const struct dirent_name name = {ino, tree_key_name(&sum->key), tree_key_name_size(&sum->key)};
    if (rc == 0)
        rc = dirent_get(s, txn, &name, &d);
    if (rc == 0)
        sum->value += XXH3_64bits_withSeed(name.name, name.size, d.ino);
    return rc;
}

static int add_chunk(struct tree_sum *sum, const struct store *s, MDB_txn *txn,
                     const struct inode *inode)
{
    uint8_t hash[CHUNK_HASH_SIZE];
    size_t size;
    if (inode->attr.size <= sum->index * CHUNK_SIZE)
        return -ENOENT;
    int rc = chunk_next(s, txn, inode->data, &sum->index, &size);
    if (rc == 0)
        rc = chunk_hash(s, txn, inode->data, sum->index, &size, hash);
    if (rc == 0)
        sum->value += XXH3_64bits_withSeed(hash, sizeof hash, sum->index++);
    sum->is_unknown = rc == -EBADMSG;
    return sum->is_unknown ? -ENOENT : rc;
}

int tree_sum_step(struct tree_sum *sum, const struct store *s, MDB_txn *txn,
                  const struct inode *inode)
{
    int rc;
    if (sum->db == DB_XATTRS)
        rc = inode->xattr_count ? add_xattr(sum, s, txn) : -ENOENT;
    else if (sum->db == DB_DIRENTS)
        rc = add_entry(sum, s, txn, inode->attr.ino);
    else
        rc = add_chunk(sum, s, txn, inode);
    sum->count += rc == 0;
    if (rc != -ENOENT)
        return rc;
    enum db contents = inode_is_dir(inode) ? DB_DIRENTS : DB_CHUNKS;
    sum->db = sum->db == DB_XATTRS ? contents : DB_COUNT;
    tree_key_start(&sum->key, inode->attr.ino);
    return 0;
}
