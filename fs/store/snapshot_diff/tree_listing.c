#include "fs/store/snapshot_diff/tree_listing.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/hash.h"
#include "base/tally.h"
#include "fs/store/chunk.h"
#include "fs/store/dirent.h"
#include "fs/store/records/damage.h"

enum { RECORD_SIZE_MAX = 128 + FILE_NAME_MAX, QUOTA_BLOCK_SIZE = 4096 };

struct array {
    void *items;
    size_t count, room;
};

struct entry {
    uint64_t parent, ino;
    size_t name; /* offset in `names` */
    bool is_dir, is_partial;
};

struct listed_file {
    uint64_t ino;
    bool is_described;
};

struct lister {
    struct tree_diff *diff;
    struct tree_changes *changes;
    const struct tree_listing_scope *scope;
    struct array keys;                /* the tree_names of both states, by directory and text */
    struct array entries[TREE_SIDES]; /* breadth first */
    struct array files[TREE_SIDES];   /* by inode number, with duplicates */
    struct array names, ranges, out;  /* bytes */
    enum tree_side side;              /* the state and the entry that are being listed */
    uint64_t position;
    int rc;
};

static int append(struct array *a, const void *items, size_t count, size_t size)
{
    if (count > a->room - a->count) {
        void *larger = tally_reallocarray(TALLY_DIFFS, a->items, 2 * a->room + count, size);
        if (!larger)
            return -ENOMEM;
        a->items = larger;
        a->room = 2 * a->room + count;
    }
    memcpy((char *)a->items + a->count * size, items, count * size);
    a->count += count;
    return 0;
}

static struct entry *entry_at(const struct lister *l, enum tree_side side, uint64_t position)
{
    return (struct entry *)l->entries[side].items + position;
}

static enum tree_side other_side(enum tree_side side)
{
    return side == TREE_OLD ? TREE_NEW : TREE_OLD;
}

static int check_cancelled(const struct lister *l)
{
    return atomic_load(l->diff->paths[TREE_OLD].is_cancelled) ? -ECANCELED : 0;
}

static int read_inode(const struct lister *l, enum tree_side side, uint64_t ino, struct inode *out)
{
    int rc = check_cancelled(l);
    if (rc == 0)
        rc = inode_read(l->changes->sides[side], l->changes->txn, ino, out);
    return rc == 0 && out->attr.nlink == 0 ? -ENOENT : rc;
}

/* ---- choosing the entries ---- */

static int by_key(const void *left, const void *right)
{
    const struct tree_name *a = *(void *const *)left, *b = *(void *const *)right;
    return a->dir == b->dir ? strcmp(a->text, b->text) : a->dir < b->dir ? -1 : 1;
}

static int collect_keys(struct lister *l)
{
    int rc = 0;
    l->keys.count = 0;
    for (int side = 0; side < TREE_SIDES; side++)
        for (const struct tree_node *n = l->diff->paths[side].nodes; n; n = n->hh.next)
            for (const struct tree_name *name = n->names; rc == 0 && name; name = name->next)
                rc = append(&l->keys, &name, 1, sizeof(void *));
    if (l->keys.count > 0)
        qsort(l->keys.items, l->keys.count, sizeof(void *), by_key);
    return rc;
}

static int on_entry(void *lister, const struct dirent *d, const char *name, size_t size)
{
    struct lister *l = lister;
    const struct entry e = {l->position, d->ino, l->names.count, .is_dir = S_ISDIR(d->mode)};
    l->rc = size ? append(&l->names, name, size, 1) : 0;
    if (l->rc == 0)
        l->rc = append(&l->names, "", 1, 1);
    if (l->rc == 0)
        l->rc = append(&l->entries[l->side], &e, 1, sizeof e);
    if (l->rc == 0)
        l->rc = check_cancelled(l);
    return l->rc != 0;
}

static int list_name(struct lister *l, uint64_t dir, const char *text)
{
    const struct dirent_name name = {dir, text, strlen(text)};
    struct dirent d;
    int rc = dirent_get(l->changes->sides[l->side], l->changes->txn, &name, &d);
    if (rc)
        return rc == -ENOENT ? 0 : rc;
    return on_entry(l, &d, text, name.size) ? l->rc : 0;
}

static int list_keys(struct lister *l, uint64_t dir)
{
    const struct tree_name *const *keys = l->keys.items;
    size_t first = 0;
    int rc = 0;
    for (size_t end = l->keys.count; first < end;) {
        size_t middle = first + (end - first) / 2;
        if (keys[middle]->dir < dir)
            first = middle + 1;
        else
            end = middle;
    }
    for (size_t i = first; rc == 0 && i < l->keys.count && keys[i]->dir == dir; i++)
        if (i == first || strcmp(keys[i]->text, keys[i - 1]->text) != 0)
            rc = list_name(l, dir, keys[i]->text);
    return rc;
}

/* Returns 1 if the equal entries of @dir can be omitted, 0 if not, or -errno. */
static int may_omit(const struct lister *l, uint64_t dir)
{
    enum tree_side other = other_side(l->side);
    if (l->scope->is_complete || l->scope->only[0])
        return 0;
    if (l->position == 0)
        return dir == l->scope->dirs[other];
    for (struct inode inode; dir != FS_ROOT_INO; dir = inode.parent) {
        int rc = read_inode(l, other, dir, &inode);
        if (rc)
            return rc == -ENOENT ? 0 : rc;
        if (inode.parent == l->scope->dirs[other])
            return 1;
    }
    return 0;
}

static int list_dir(struct lister *l, uint64_t dir)
{
    if (l->position == 0 && l->scope->only[0])
        return list_name(l, dir, l->scope->only);
    int rc = may_omit(l, dir);
    entry_at(l, l->side, l->position)->is_partial = rc > 0;
    if (rc)
        return rc < 0 ? rc : list_keys(l, dir);
    rc = dirent_walk(l->changes->sides[l->side], l->changes->txn, dir, 0, on_entry, l);
    return rc ? rc : l->rc;
}

static int list_side(struct lister *l, enum tree_side side)
{
    struct inode root;
    int rc = read_inode(l, side, l->scope->dirs[side], &root);
    if (rc || !inode_is_dir(&root))
        return rc && rc != -ENOENT ? rc : -ESTALE;
    l->side = side;
    l->position = l->entries[side].count = 0;
    if (on_entry(l, &(struct dirent){.ino = l->scope->dirs[side], .mode = S_IFDIR}, "", 0))
        return l->rc;
    for (; rc == 0 && l->position < l->entries[side].count; l->position++)
        if (entry_at(l, side, l->position)->is_dir)
            rc = list_dir(l, entry_at(l, side, l->position)->ino);
    return rc;
}

/* A lost hard link is restored from a name that the file has kept, so those must be listed too. */
static int find_other_names(struct lister *l)
{
    struct tree_paths *paths = &l->diff->paths[TREE_OLD];
    int rc = collect_keys(l);
    if (rc == 0)
        rc = list_side(l, TREE_OLD);
    for (size_t i = 0; rc == 0 && i < l->entries[TREE_OLD].count; i++) {
        struct inode inode;
        uint64_t ino = entry_at(l, TREE_OLD, i)->ino;
        rc = read_inode(l, TREE_OLD, ino, &inode);
        if (rc == 0 && !inode_is_dir(&inode) && inode.attr.nlink > 1)
            rc = tree_paths_want(paths, ino);
    }
    l->names.count = 0;
    return rc ? rc : tree_paths_resolve(paths);
}

static int by_ino(const void *left, const void *right)
{
    const struct listed_file *a = left, *b = right;
    return (a->ino > b->ino) - (a->ino < b->ino);
}

static int index_files(struct lister *l, enum tree_side side)
{
    for (size_t i = 0; i < l->entries[side].count; i++) {
        const struct listed_file file = {.ino = entry_at(l, side, i)->ino};
        if (append(&l->files[side], &file, 1, sizeof file) < 0)
            return -ENOMEM;
    }
    qsort(l->files[side].items, l->files[side].count, sizeof(struct listed_file), by_ino);
    return 0;
}

static struct listed_file *find_file(const struct lister *l, enum tree_side side, uint64_t ino)
{
    const struct listed_file key = {.ino = ino};
    return bsearch(&key, l->files[side].items, l->files[side].count, sizeof key, by_ino);
}

/* ---- records ---- */

static size_t encode_entry(const struct tree_listing_record *r, void *bytes, size_t room)
{
    struct writer w = writer_of(bytes, room);
    write_u8(&w, (uint8_t)r->kind);
    write_u64(&w, r->parent);
    write_u64(&w, r->ino);
    write_u64(&w, r->size);
    write_u64(&w, r->bytes);
    write_u32(&w, r->mode);
    write_u32(&w, r->uid);
    write_u32(&w, r->nlink);
    write_u8(&w, r->is_common);
    write_bytes(&w, r->attribute_digest, sizeof r->attribute_digest);
    write_bytes(&w, r->data_digest, sizeof r->data_digest);
    write_bytes(&w, r->name, strlen(r->name) + 1);
    return w.size;
}

static int put_range(struct lister *l, enum tree_listing_kind kind, uint64_t start, uint64_t end)
{
    uint8_t bytes[RECORD_SIZE_MAX];
    struct writer w = writer_of(bytes, sizeof bytes);
    write_u8(&w, (uint8_t)kind);
    write_u64(&w, start);
    write_u64(&w, end);
    return append(&l->ranges, bytes, w.size, 1);
}

bool tree_listing_read(struct cursor *c, struct tree_listing_record *r)
{
    uint8_t kind = cursor_u8(c);
    *r = (struct tree_listing_record){.kind = (enum tree_listing_kind)kind};
    if (kind >= LISTED_DATA) {
        r->start = cursor_u64(c);
        r->end = cursor_u64(c);
        return !c->failed && kind < LISTED_KINDS && r->start < r->end;
    }
    r->parent = cursor_u64(c);
    r->ino = cursor_u64(c);
    r->size = cursor_u64(c);
    r->bytes = cursor_u64(c);
    r->mode = cursor_u32(c);
    r->uid = cursor_u32(c);
    r->nlink = cursor_u32(c);
    r->is_common = cursor_u8(c);
    const uint8_t *digests = cursor_bytes(c, sizeof r->attribute_digest + sizeof r->data_digest);
    if (c->failed)
        return false;
    memcpy(r->attribute_digest, digests, sizeof r->attribute_digest);
    memcpy(r->data_digest, digests + sizeof r->attribute_digest, sizeof r->data_digest);
    r->name = (const char *)cursor_bytes(c, strnlen((const char *)c->at, c->left) + 1);
    return !c->failed;
}

/* ---- describing the files ---- */

static void mix(uint8_t digest[TREE_LISTING_DIGEST_SIZE], const void *bytes, size_t size)
{
    XXH128_hash_t both[2] = {XXH3_128bits(bytes, size)};
    memcpy(&both[1], digest, sizeof both[1]);
    both[0] = XXH3_128bits(both, sizeof both);
    memcpy(digest, &both[0], sizeof both[0]);
}

static uint64_t quota_bytes(size_t size)
{
    return (size + QUOTA_BLOCK_SIZE - 1) / QUOTA_BLOCK_SIZE * QUOTA_BLOCK_SIZE;
}

static int digest_attributes(const struct lister *l, const struct inode *inode,
                             struct tree_listing_record *r)
{
    const struct store *s = l->changes->sides[l->side];
    const struct fs_attr *a = &inode->attr;
    const uint64_t fields[] = {a->mode, a->uid, a->gid, a->mtime_ns};
    struct history_key key;
    mix(r->attribute_digest, fields, sizeof fields);
    tree_key_start(&key, r->ino);
    for (uint32_t i = 0; i < inode->xattr_count; i++) {
        MDB_val value;
        int rc = tree_key_next(s, l->changes->txn, DB_XATTRS, &key);
        if (rc == 0)
            rc = record_get(s, l->changes->txn, DB_XATTRS, history_val(&key), &value);
        if (rc)
            return rc;
        mix(r->attribute_digest, tree_key_name(&key), tree_key_name_size(&key));
        mix(r->attribute_digest, value.mv_data, value.mv_size);
    }
    return 0;
}

/* A restore must replace a corrupt chunk even by one that has the same hash. Such a chunk therefore
 * gets another identity in the new state. Data is read only while the store has lost chunks. */
static int identify_chunk(const struct lister *l, enum tree_side side, uint64_t data,
                          uint64_t index, size_t *size, uint8_t hash[CHUNK_HASH_SIZE])
{
    const struct store *s = l->changes->sides[side];
    struct chunk_view view;
    int rc = chunk_identity(s, l->changes->txn, data, index, size, hash);
    if (rc || side == TREE_OLD || lost_set_totals(damage_lost_chunks(s)).count == 0)
        return rc;
    rc = chunk_read(s, l->changes->txn, data, index, &view);
    if (view.loss == CHUNK_NOT_LOST)
        return rc;
    hash[0] ^= 1;
    return 0;
}

/* Also counts the bytes, because st_blocks includes truncated data that is not freed yet. */
static int digest_data(const struct lister *l, const struct inode *inode,
                       struct tree_listing_record *r)
{
    const struct store *s = l->changes->sides[l->side];
    const uint64_t fields[] = {inode->attr.size, inode->attr.rdev};
    mix(r->data_digest, fields, sizeof fields);
    r->bytes = 0;
    for (uint64_t index = 0; index * CHUNK_SIZE < inode->attr.size; index++) {
        uint8_t hash[CHUNK_HASH_SIZE];
        size_t size;
        int rc = chunk_next(s, l->changes->txn, inode->data, &index, &size);
        if (rc)
            return rc == -ENOENT ? 0 : rc;
        rc = identify_chunk(l, l->side, inode->data, index, &size, hash);
        if (rc || (rc = check_cancelled(l)))
            return rc;
        mix(r->data_digest, &index, sizeof index);
        mix(r->data_digest, hash, sizeof hash);
        r->bytes += quota_bytes(size);
    }
    return 0;
}

static int compare_chunk(struct lister *l, const struct inode_pair *p, uint64_t index,
                         struct tree_listing_record *r)
{
    uint8_t hashes[TREE_SIDES][CHUNK_HASH_SIZE];
    size_t sizes[TREE_SIDES] = {0};
    uint64_t start = index * CHUNK_SIZE;
    int rc = check_cancelled(l);
    for (int side = 0; rc == 0 && side < TREE_SIDES; side++)
        rc = identify_chunk(l, (enum tree_side)side, p->of[side].data, index, &sizes[side],
                            hashes[side]);
    if (rc || memcmp(hashes[TREE_OLD], hashes[TREE_NEW], CHUNK_HASH_SIZE) == 0)
        return rc;
    r->bytes += quota_bytes(sizes[TREE_OLD]) - quota_bytes(sizes[TREE_NEW]);
    if (sizes[TREE_OLD] > 0)
        rc = put_range(l, LISTED_DATA, start, start + sizes[TREE_OLD]);
    if (rc == 0 && sizes[TREE_OLD] < sizes[TREE_NEW] && start + sizes[TREE_OLD] < r->size)
        rc = put_range(l, LISTED_HOLE, start + sizes[TREE_OLD], start + CHUNK_SIZE);
    return rc;
}

static int compare_data(struct lister *l, const struct inode *old, struct tree_listing_record *r)
{
    struct inode_pair p = {r->ino, {true, true}, {*old}};
    int rc = read_inode(l, TREE_NEW, r->ino, &p.of[TREE_NEW]);
    r->bytes = inode_data_blocks(&p.of[TREE_NEW]) * 512;
    for (uint64_t index = 0; rc == 0; index++) {
        rc = tree_changes_next_chunk(l->changes, &p, &index);
        if (rc)
            return rc == -ENOENT ? 0 : rc;
        rc = compare_chunk(l, &p, index, r);
    }
    return rc;
}

static int describe(struct lister *l, const struct entry *e, struct tree_listing_record *r)
{
    struct inode inode;
    int rc = read_inode(l, l->side, e->ino, &inode);
    if (rc)
        return rc;
    r->size = inode.attr.size;
    r->bytes = inode.attr.blocks * 512;
    r->mode = inode.attr.mode;
    r->uid = inode.attr.uid;
    r->nlink = inode.attr.nlink;
    r->is_common = e->is_dir ? e->is_partial
                             : !l->scope->is_complete && find_file(l, other_side(l->side), e->ino);
    rc = digest_attributes(l, &inode, r);
    if (rc || e->is_dir)
        return rc;
    if (!r->is_common)
        return digest_data(l, &inode, r);
    return l->side == TREE_OLD ? compare_data(l, &inode, r) : 0;
}

static int put_side(struct lister *l, enum tree_side side)
{
    int rc = 0;
    l->side = side;
    for (size_t i = 0; rc == 0 && i < l->entries[side].count; i++) {
        const struct entry *e = entry_at(l, side, i);
        struct listed_file *file = find_file(l, side, e->ino);
        uint8_t bytes[RECORD_SIZE_MAX];
        struct tree_listing_record r = {.kind = side == TREE_OLD ? LISTED_OLD : LISTED_NEW,
                                        .parent = e->parent,
                                        .name = (const char *)l->names.items + e->name,
                                        .ino = e->ino};
        l->ranges.count = 0;
        rc = file->is_described ? 0 : describe(l, e, &r);
        file->is_described = true;
        if (rc == 0)
            rc = append(&l->out, bytes, encode_entry(&r, bytes, sizeof bytes), 1);
        if (rc == 0 && l->ranges.count > 0)
            rc = append(&l->out, l->ranges.items, l->ranges.count, 1);
    }
    return rc;
}

int tree_listing_compute(struct tree_diff *d, struct store_reader *r,
                         const struct tree_listing_scope *scope, void **bytes, size_t *size)
{
    static int (*const passes[])(struct lister *, enum tree_side) = {list_side, index_files,
                                                                     put_side};
    struct lister l = {.diff = d, .changes = &d->changes, .scope = scope};
    int rc = tree_changes_begin(l.changes, r);
    if (rc == 0)
        rc = find_other_names(&l);
    if (rc == 0)
        rc = collect_keys(&l);
    for (size_t i = 0; i < ARRAY_COUNT(passes); i++)
        for (int side = 0; rc == 0 && side < TREE_SIDES; side++)
            rc = passes[i](&l, (enum tree_side)side);
    tree_changes_end(l.changes);
    for (int side = 0; side < TREE_SIDES; side++) {
        tally_free(TALLY_DIFFS, l.entries[side].items);
        tally_free(TALLY_DIFFS, l.files[side].items);
    }
    tally_free(TALLY_DIFFS, l.keys.items);
    tally_free(TALLY_DIFFS, l.names.items);
    tally_free(TALLY_DIFFS, l.ranges.items);
    *bytes = l.out.items;
    *size = l.out.count;
    return rc == -ENOENT ? -EBADMSG : rc;
}
