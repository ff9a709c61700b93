/* fs/store/maintenance/fsck_snapshot_trees.c: walks each snapshot from its root, and checks names,
 * link counts, extended attributes and file data against the inodes. Files without a name are not
 * part of a snapshot. */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "fs/store/chunk.h"
#include "fs/store/dirent.h"
#include "fs/store/inode.h"
#include "fs/store/maintenance/fsck_snapshots.h"

enum { BLOCK_BYTES = 4096 };

struct walk {
    const struct snapshot_check *check;
    const struct tree_snapshot *snapshot;
    struct store view;
    uint64_t *named; /* the inode of each name found so far, which is also the queue of the walk */
    size_t count, room;
    uint64_t dir, entries, subdirs; /* of the directory that is being listed */
};

#define PROBLEM(w, ...) fsck_snapshot_problem((w)->check, (w)->snapshot, __VA_ARGS__)

static void add_named(struct walk *w, uint64_t ino)
{
    if (w->count == w->room) {
        w->room = w->room ? 2 * w->room : 1024;
        uint64_t *larger = realloc(w->named, w->room * sizeof *larger);
        ASSERT(larger);
        w->named = larger;
    }
    w->named[w->count++] = ino;
}

struct records {
    uint64_t count;
    uint64_t bytes; /* of the values, and of the keys after their number */
};

/* Counts the records of @db whose keys begin with @id. */
static struct records count_records(struct walk *w, enum db db, uint64_t id)
{
    struct records found = {.count = 0};
    struct record_cursor c;
    struct record r;
    uint8_t start[8];
    record_key_u64(start, id);
    MDB_val key = record_val(start, sizeof start);
    int rc = record_cursor_open(&w->view, w->check->txn, db, &c);
    if (rc == 0) {
        MDB_cursor_op op = MDB_SET_RANGE;
        for (; (rc = record_cursor_peek(&w->view, &c, db, &key, &r, op)) == 0; op = MDB_NEXT) {
            found.count++;
            found.bytes += key.mv_size - sizeof start + r.size;
        }
        record_cursor_close(&c);
    }
    if (rc != -ENOENT)
        PROBLEM(w, "the records of inode or data %" PRIu64 " cannot be read", id);
    return found;
}

/* Returns NULL, or what is wrong with the entry. */
static const char *check_entry(struct walk *w, const struct dirent *d, const struct dirent_name *n)
{
    struct dirent by_name;
    struct inode inode;
    if (dirent_get(&w->view, w->check->txn, n, &by_name) || by_name.cookie != d->cookie ||
        by_name.ino != d->ino)
        return "is listed, but cannot be looked up";
    if (inode_read(&w->view, w->check->txn, d->ino, &inode))
        return "refers to an inode that does not exist";
    if ((inode.attr.mode & S_IFMT) != d->mode)
        return "has a different file type than its inode";
    /* This also keeps the walk out of loops. */
    bool has_parent = inode_is_dir(&inode) || inode.parent != 0;
    if (d->ino == FS_ROOT_INO || (has_parent && inode.parent != w->dir))
        return "refers to an inode that has another parent";
    return NULL;
}

static int on_entry(void *context, const struct dirent *d, const char *name, size_t size)
{
    struct walk *w = context;
    const char *problem = check_entry(w, d, &(struct dirent_name){w->dir, name, size});
    w->entries++;
    w->subdirs += S_ISDIR(d->mode);
    if (problem)
        PROBLEM(w, "'%.*s' in directory %" PRIu64 " %s", (int)size, name, w->dir, problem);
    else
        add_named(w, d->ino);
    return 0;
}

static void check_dir(struct walk *w, const struct inode *dir)
{
    w->dir = dir->attr.ino;
    w->entries = w->subdirs = 0;
    if (dirent_walk(&w->view, w->check->txn, w->dir, 0, on_entry, w))
        PROBLEM(w, "directory %" PRIu64 " cannot be listed", w->dir);
    if (count_records(w, DB_DIRENTS, w->dir).count != w->entries)
        PROBLEM(w, "the listing of directory %" PRIu64 " does not match its names", w->dir);
    if (dir->attr.nlink != 2 + w->subdirs)
        PROBLEM(w, "directory %" PRIu64 " has %" PRIu64 " links, but its link count is %" PRIu32,
                w->dir, 2 + w->subdirs, dir->attr.nlink);
}

/* The recorded blocks include stale chunks, which a snapshot neither shows nor keeps. */
static void check_data(struct walk *w, const struct inode *inode)
{
    uint64_t blocks = 0, end = 0, ino = inode->attr.ino;
    size_t size;
    int rc;
    for (uint64_t index = 0;
         (rc = chunk_next(&w->view, w->check->txn, inode->data, &index, &size)) == 0; index++) {
        blocks += (size + BLOCK_BYTES - 1) / BLOCK_BYTES * (BLOCK_BYTES / 512);
        end = index * CHUNK_SIZE + size;
    }
    if (rc != -ENOENT)
        PROBLEM(w, "the data of inode %" PRIu64 " cannot be read", ino);
    else if (end > inode->attr.size)
        PROBLEM(w, "inode %" PRIu64 " has data beyond its size", ino);
    else if (blocks > inode->attr.blocks ||
             (blocks < inode->attr.blocks && count_records(w, DB_STALE, inode->data).count == 0))
        PROBLEM(w, "inode %" PRIu64 " has %" PRIu64 " blocks, but %" PRIu64 " are recorded", ino,
                blocks, inode->attr.blocks);
}

/* @names: how many the walk has found. */
static void check_inode(struct walk *w, const struct inode *inode, uint64_t names)
{
    uint64_t ino = inode->attr.ino, links = inode_is_dir(inode) ? 1 : inode->attr.nlink;
    if (names != links)
        PROBLEM(w, "inode %" PRIu64 " has %" PRIu64 " names instead of %" PRIu64, ino, names,
                links);
    struct records xattrs = count_records(w, DB_XATTRS, ino);
    if (xattrs.count != inode->xattr_count || xattrs.bytes != inode->xattr_bytes)
        PROBLEM(w, "inode %" PRIu64 " has a wrong count or size of extended attributes", ino);
    if (!inode_is_dir(inode))
        check_data(w, inode);
}

static int compare_numbers(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return x < y ? -1 : x > y;
}

static void check_tree(struct walk *w)
{
    struct inode inode;
    add_named(w, FS_ROOT_INO);
    for (size_t i = 0; i < w->count; i++) {
        if (inode_read(&w->view, w->check->txn, w->named[i], &inode))
            PROBLEM(w, "inode %" PRIu64 " does not exist", w->named[i]);
        else if (inode_is_dir(&inode))
            check_dir(w, &inode);
    }
    qsort(w->named, w->count, sizeof *w->named, compare_numbers);
    for (size_t first = 0, end = 0; first < w->count; first = end) {
        while (end < w->count && w->named[end] == w->named[first])
            end++;
        if (inode_read(&w->view, w->check->txn, w->named[first], &inode) == 0)
            check_inode(w, &inode, end - first);
    }
}

void fsck_snapshot_trees(const struct snapshot_check *k)
{
    struct tree_snapshot t = {.watermark.slot = UINT64_MAX};
    const struct past past = {.live = k->store, .watermark = &t.watermark};
    while (tree_snapshot_before(k->store, k->txn, tree_snapshot_slot(&t), &t) == 0) {
        struct walk w = {.check = k, .snapshot = &t};
        past_open(&w.view, &past);
        check_tree(&w);
        free(w.named);
    }
}
