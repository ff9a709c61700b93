#include "backup/format/tree_import.h"

#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "backup/format/chunk_import.h"
#include "backup/format/outline.h"
#include "base/disk.h"
#include "base/hash.h"
#include "base/level.h"
#include "fs/store/acl.h"
#include "fs/store/chunk.h"
#include "fs/store/dirent.h"
#include "fs/store/members.h"
#include "fs/store/space.h"
#include "fs/store/xattr.h"
#include "migrate/old_formats.h"

/* Only a checkpoint makes freed pages reusable, and the file never shrinks. They must therefore
 * stay within the part of the disk that the daemon allows for them (state/shares.h). */
#define CHECKPOINT_BYTES     (256 * MIB)
#define CHECKPOINT_DISK_PART 32
#define UNLIMITED            (UINT64_C(1) << 40)

static const char malformed[] = "a record is malformed";

static int refuse(struct tree_import *i, const char *problem)
{
    i->problem = problem;
    return -EILSEQ;
}

/* ---- link counts ---- */

/* A name of @ino. That of a directory must be in its parent. */
static uint64_t link_term(uint64_t ino, uint32_t mode, uint64_t dir)
{
    const uint64_t fields[] = {ino, mode & S_IFMT, S_ISDIR(mode) ? dir : 0};
    return XXH3_64bits(fields, sizeof fields);
}

/* The ".." of a subdirectory of @dir. */
static uint64_t subdirectory_term(uint64_t dir)
{
    return link_term(dir, 0, 0);
}

static uint64_t links_provided(uint64_t dir, const struct dirent *d)
{
    return link_term(d->ino, d->mode, dir) + (S_ISDIR(d->mode) ? subdirectory_term(dir) : 0);
}

static uint64_t links_counted(const struct inode *inode)
{
    const struct fs_attr *a = &inode->attr;
    uint64_t name = link_term(a->ino, a->mode, inode->parent);
    if (!inode_is_dir(inode))
        return a->nlink * name;
    return (a->ino == FS_ROOT_INO ? 0 : name) + (a->nlink - 2) * subdirectory_term(a->ino);
}

/* ---- entries, extended attributes and chunks of i->inode ---- */

/* Returns NULL if the name is empty or contains a NUL. */
static const char *read_name(struct cursor *c, char name[UINT8_MAX + 1])
{
    size_t size = cursor_u8(c);
    const uint8_t *bytes = cursor_bytes(c, size);
    if (!bytes || size == 0 || memchr(bytes, '\0', size))
        return NULL;
    memcpy(name, bytes, size);
    name[size] = '\0';
    return name;
}

static bool is_type(uint32_t mode)
{
    return S_ISREG(mode) || S_ISDIR(mode) || S_ISLNK(mode) || S_ISCHR(mode) || S_ISBLK(mode) ||
           S_ISFIFO(mode) || S_ISSOCK(mode);
}

static int remove_entry(struct tree_import *i, const struct dirent_name *n)
{
    struct dirent d;
    int rc = dirent_get(i->s, i->s->txn, n, &d);
    if (rc)
        return rc;
    i->balance -= links_provided(n->parent, &d);
    return dirent_remove(i->s, n, &d);
}

static int take_entry(struct tree_import *i, struct cursor *c)
{
    char buffer[UINT8_MAX + 1];
    const char *name = read_name(c, buffer);
    struct dirent d = {.ino = cursor_u64(c)};
    d.mode = (uint32_t)cursor_u8(c) << 12;
    if (c->failed || !name || strchr(name, '/') || strcmp(name, ".") == 0 ||
        strcmp(name, "..") == 0 || !inode_is_dir(&i->inode) || d.mode > S_IFMT ||
        (d.ino && !is_type(d.mode)))
        return refuse(i, malformed);
    const struct dirent_name n = {i->ino, name, strlen(name)};
    int rc = remove_entry(i, &n);
    if (rc == -ENOENT && d.ino == 0)
        return refuse(i, "it removes a name that does not exist");
    if ((rc && rc != -ENOENT) || d.ino == 0)
        return rc;
    i->balance += links_provided(i->ino, &d);
    return dirent_add(i->s, &n, d.ino, d.mode);
}

static int take_xattr(struct tree_import *i, struct cursor *c)
{
    char buffer[UINT8_MAX + 1];
    const char *name = read_name(c, buffer);
    size_t size = cursor_u32(c);
    const uint8_t *value = cursor_bytes(c, size);
    if (c->failed || !name || size > XATTR_VALUE_SIZE_MAX)
        return refuse(i, malformed);
    if (acl_is_name(name) ? size > ACL_SIZE_MAX || !acl_is_valid(value, size)
                          : xattr_check_name(name, strlen(name)) != 0)
        return refuse(i, "an extended attribute is invalid");
    return xattr_set(i->s, &i->inode, name, strlen(name), record_val(value, size));
}

static int take_xattr_gone(struct tree_import *i, struct cursor *c)
{
    char buffer[UINT8_MAX + 1];
    const char *name = read_name(c, buffer);
    if (!name)
        return refuse(i, malformed);
    int rc = xattr_remove(i->s, &i->inode, name, strlen(name));
    return rc == -ENOENT ? refuse(i, "it removes an extended attribute that does not exist") : rc;
}

static int remove_chunks(struct tree_import *i, uint64_t first, uint64_t last)
{
    struct chunk_range range = {first, last};
    const struct chunk_removal all = {UINT64_MAX, i->s->meta.applied};
    if (i->inode.attr.blocks == 0)
        return 0;
    i->s->deletions_left = UNLIMITED;
    return chunk_remove(i->s, i->inode.data, &range, all, &i->inode.attr.blocks);
}

static bool is_outlined(const struct tree_import *i)
{
    return i->outline && inode_is_file(&i->inode);
}

static int remove_chunk(struct tree_import *i, uint64_t index)
{
    int rc = is_outlined(i) ? outline_forget_blocks(i->outline, &i->inode, index) : 0;
    return rc ? rc : remove_chunks(i, index, index);
}

static bool has_place_for(const struct fs_attr *a, uint64_t index, size_t size)
{
    return index <= CHUNK_INDEX_MAX && size <= CHUNK_SIZE &&
           (S_ISREG(a->mode) || S_ISLNK(a->mode)) &&
           (size == 0 || index * CHUNK_SIZE + size <= a->size);
}

static int take_chunk(struct tree_import *i, struct cursor *c)
{
    struct fs_attr *a = &i->inode.attr;
    uint64_t index = cursor_u64(c);
    size_t size = cursor_u32(c);
    const uint8_t *bytes = cursor_bytes(c, size);
    if (c->failed || !has_place_for(a, index, size) ||
        (S_ISLNK(a->mode) && memchr(bytes, '\0', size)))
        return refuse(i, malformed);
    int rc = remove_chunk(i, index);
    if (rc || !is_outlined(i))
        return rc ? rc : chunk_import(i->s, i->inode.data, index, bytes, size, &a->blocks);
    i->batch_size -= MIN(i->batch_size, size);
    return outline_add_chunk(i->outline, &i->inode, index, bytes, size);
}

static int take_chunk_lost(struct tree_import *i, struct cursor *c)
{
    struct fs_attr *a = &i->inode.attr;
    uint64_t index = cursor_u64(c);
    size_t size = cursor_u32(c);
    if (c->failed || !has_place_for(a, index, size) || i->s->membership.level < LEVEL_LOST_CHUNKS)
        return refuse(i, malformed);
    i->is_incomplete = true;
    if (size == 0)
        return 0;
    int rc = remove_chunk(i, index);
    return rc ? rc : chunk_write_lost(i->s, i->inode.data, index * CHUNK_SIZE, size, &a->blocks);
}

/* ---- inodes ---- */

static bool is_valid_inode(const struct tree_import *i, const struct inode *inode)
{
    const struct fs_attr *a = &inode->attr;
    if (a->ino <= i->ino || a->ino >= i->s->meta.next_ino || a->mode > UINT16_MAX ||
        !is_type(a->mode) || a->size > INT64_MAX)
        return false;
    if (a->ino == FS_ROOT_INO && inode->parent != FS_ROOT_INO)
        return false;
    if (S_ISLNK(a->mode) && (a->size == 0 || a->size > SYMLINK_MAX))
        return false;
    return a->nlink >= (S_ISDIR(a->mode) ? 2 : 1);
}

static int take_inode(struct tree_import *i, struct cursor *c)
{
    struct inode *inode = &i->inode, old;
    bool is_new = cursor_u8(c);
    tree_inode_decode(c, inode);
    if (c->failed || !is_valid_inode(i, inode))
        return refuse(i, malformed);
    i->ino = inode->data = inode->attr.ino;
    inode->slot = i->s->meta.applied;
    int rc = inode_get(i->s, i->ino, &old);
    if (rc && rc != -ENOENT)
        return rc;
    if (i->ino != FS_ROOT_INO && is_new != (rc == -ENOENT))
        return refuse(i, is_new ? "it adds a file that exists"
                                : "it changes a file that does not exist");
    if (rc == -ENOENT) {
        i->s->meta.inodes++;
        space_add(&i->s->meta, SPACE_INODE);
    } else if ((old.attr.mode ^ inode->attr.mode) & S_IFMT) {
        return refuse(i, "it changes the type of a file");
    } else {
        inode->attr.blocks = old.attr.blocks;
        inode->xattr_count = old.xattr_count;
        inode->xattr_bytes = old.xattr_bytes;
        i->balance += links_counted(&old);
    }
    i->balance -= links_counted(inode);
    i->is_in_inode = true;
    return 0;
}

/* No data lies beyond the end of the file, and a symbolic link has its whole target. */
static int check_size(struct tree_import *i)
{
    const struct fs_attr *a = &i->inode.attr;
    uint64_t index = a->size / CHUNK_SIZE, end = 0;
    size_t size;
    int rc = a->blocks ? 0 : -ENOENT;
    while (rc == 0 && end <= a->size &&
           (rc = chunk_next(i->s, i->s->txn, i->inode.data, &index, &size)) == 0) {
        if (is_outlined(i))
            rc = outline_chunk_size(i->outline, &i->inode, index, &size);
        end = index++ * CHUNK_SIZE + size;
    }
    if (rc && rc != -ENOENT)
        return rc;
    bool is_right = S_ISLNK(a->mode) ? end == a->size : end <= a->size;
    return is_right ? 0 : refuse(i, "the data of a file does not match its size");
}

static int check_sum(struct tree_import *i, uint64_t expected)
{
    struct tree_sum sum;
    int rc = 0;
    tree_sum_start(&sum, i->ino);
    while (rc == 0 && sum.db != DB_COUNT)
        rc = tree_sum_step(&sum, i->s, i->s->txn, &i->inode);
    i->is_summed = !sum.is_unknown;
    return rc || sum.is_unknown || sum.value == expected
               ? rc
               : refuse(i, "a restored file has a wrong checksum");
}

static int take_check(struct tree_import *i, struct cursor *c)
{
    const struct inode *inode = &i->inode;
    uint8_t fields = cursor_u8(c);
    uint32_t xattr_count = cursor_u32(c), xattr_bytes = cursor_u32(c);
    uint64_t sum = fields & TREE_CHECK_SUM ? cursor_u64(c) : 0;
    uint64_t blocks = fields & TREE_CHECK_BLOCKS ? cursor_u64(c) : inode->attr.blocks;
    if (c->failed || xattr_count > XATTR_COUNT_MAX || xattr_bytes > XATTR_TOTAL_MAX_BYTES)
        return refuse(i, malformed);
    if (xattr_count != inode->xattr_count || xattr_bytes != inode->xattr_bytes)
        return refuse(i, "a restored file has the wrong extended attributes");
    if (blocks != inode->attr.blocks)
        return refuse(i, "a restored file has the wrong number of blocks");
    i->is_summed = false;
    int rc = check_size(i);
    if (rc == 0 && (fields & TREE_CHECK_SUM))
        rc = check_sum(i, sum);
    i->is_in_inode = false;
    return rc ? rc : inode_put(i->s, inode);
}

static int remove_all(struct tree_import *i, enum db db)
{
    struct history_key key;
    int rc;
    tree_key_start(&key, i->ino);
    while ((rc = tree_key_next(i->s, i->s->txn, db, &key)) == 0) {
        const struct dirent_name n = {i->ino, tree_key_name(&key), tree_key_name_size(&key)};
        rc = db == DB_DIRENTS ? remove_entry(i, &n) : xattr_remove(i->s, &i->inode, n.name, n.size);
        if (rc)
            return rc;
    }
    return rc == -ENOENT ? 0 : rc;
}

static int take_inode_gone(struct tree_import *i, struct cursor *c)
{
    uint64_t ino = cursor_u64(c);
    if (c->failed || ino <= i->ino || ino == FS_ROOT_INO)
        return refuse(i, malformed);
    i->ino = ino;
    int rc = inode_get(i->s, ino, &i->inode);
    if (rc)
        return rc == -ENOENT ? refuse(i, "it removes a file that does not exist") : rc;
    i->balance += links_counted(&i->inode);
    rc = remove_all(i, DB_DIRENTS);
    if (rc == 0)
        rc = remove_all(i, DB_XATTRS);
    if (rc == 0)
        rc = remove_chunks(i, 0, CHUNK_INDEX_MAX);
    return rc ? rc : inode_remove(i->s, ino);
}

/* ---- backups ---- */

static int take_end(struct tree_import *i, struct cursor *c)
{
    (void)c;
    i->is_at_end = true;
    i->ino = 0;
    return i->balance == 0 ? 0 : refuse(i, "the link counts do not match the directory entries");
}

static int take_record(struct tree_import *i, struct cursor *c)
{
    static int (*const takers[])(struct tree_import *i, struct cursor *c) = {
        [TREE_END] = take_end,     [TREE_INODE] = take_inode, [TREE_INODE_GONE] = take_inode_gone,
        [TREE_ENTRY] = take_entry, [TREE_XATTR] = take_xattr, [TREE_XATTR_GONE] = take_xattr_gone,
        [TREE_CHUNK] = take_chunk, [TREE_CHECK] = take_check, [TREE_CHUNK_LOST] = take_chunk_lost,
    };
    uint8_t kind = cursor_u8(c);
    if (i->is_at_end || kind == 0 || kind >= ARRAY_COUNT(takers) ||
        i->is_in_inode != (kind >= TREE_ENTRY))
        return refuse(i, malformed);
    return takers[kind](i, c);
}

/* The store needs a feature level from the start. store_rebase() replaces the member. */
static int begin_membership(struct store *s, const struct tree_header *h)
{
    const struct member nobody = {.node = 1, .name = "backup", .address = "127.0.0.1:1"};
    struct membership m;
    membership_begin(&m, &nobody, 1);
    m.level = h->level;
    m.ahead = h->ahead;
    if (old_format_has(h->level, PART_STALE_ACCESS))
        m.stale_access = STALE_ACCESS_ROOT;
    return store_begin_membership(s, &m);
}

int tree_import_begin(struct tree_import *i, struct store *s, const struct tree_header *h)
{
    int rc = i->s ? 0 : begin_membership(s, h);
    *i = (struct tree_import){.s = s, .outline = i->outline};
    if (rc == 0 && h->next_ino < s->meta.next_ino)
        rc = refuse(i, "its inode numbers are lower than those of the previous backup");
    if (rc == 0)
        rc = store_begin(s);
    if (rc)
        return rc;
    s->meta.applied = h->snapshot.slot;
    s->meta.time_ns = h->snapshot.time_ns;
    s->meta.next_ino = h->next_ino;
    s->membership.level = h->level > s->membership.level ? h->level : s->membership.level;
    s->membership.ahead = h->ahead;
    rc = members_put(s);
    if (rc)
        store_abort(s);
    return rc ? rc : store_commit(s);
}

int tree_import_block(struct tree_import *i, const uint8_t *records, size_t size)
{
    struct cursor c = cursor_of(records, size);
    int rc = i->s->txn ? 0 : store_begin(i->s);
    if (rc)
        return rc;
    i->batch_size += size;
    while (rc == 0 && c.left > 0)
        rc = take_record(i, &c);
    if (rc) {
        store_abort(i->s);
        return rc;
    }
    /* A commit holds back a dozen pages, which is far more than the outline of one block. */
    bool may_grow = i->outline && !i->is_at_end && i->batch_size < TREE_BLOCK_SIZE_MAX;
    return may_grow ? 0 : tree_import_commit(i);
}

int tree_import_record(struct tree_import *i, struct cursor record)
{
    return take_record(i, &record);
}

int tree_import_commit(struct tree_import *i)
{
    struct store_checkpoint *checkpoint;
    int rc = store_commit(i->s);
    i->batch_size = 0;
    uint64_t limit = MIN(CHECKPOINT_BYTES, disk_size(i->s->state_dir) / CHECKPOINT_DISK_PART);
    if (rc || store_held_back(i->s) < limit)
        return rc;
    rc = store_checkpoint_begin(i->s, &checkpoint);
    return rc ? rc : store_checkpoint_finish(i->s, checkpoint);
}

/* The balance cannot cover the `parent` of a file, which is optional. */
static int check_parents(struct tree_import *i, MDB_txn *txn, struct record_cursor *cursor)
{
    MDB_val key, value;
    int rc;
    while ((rc = record_cursor_get(i->s, cursor, DB_DIRENTS, &key, &value, MDB_NEXT)) == 0) {
        struct cursor entry = cursor_of(value.mv_data, value.mv_size);
        struct inode inode;
        i->ino = cursor_u64(&entry);
        rc = inode_read(i->s, txn, i->ino, &inode);
        if (rc && rc != -ENOENT)
            return rc;
        if (rc || (inode.parent && inode.parent != record_key_read_u64(key.mv_data)))
            return refuse(i, "a file is not in its parent directory");
    }
    return rc == -ENOENT ? 0 : rc;
}

int tree_import_finish(struct tree_import *i)
{
    struct store_reader *r;
    struct record_cursor cursor;
    int rc = store_look(i->s, &r);
    if (rc)
        return rc;
    rc = record_cursor_open(i->s, r->txn, DB_DIRENTS, &cursor);
    if (rc == 0) {
        rc = check_parents(i, r->txn, &cursor);
        record_cursor_close(&cursor);
    }
    store_look_end(r);
    return rc;
}
