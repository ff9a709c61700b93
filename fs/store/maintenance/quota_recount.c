#include "fs/store/maintenance/quota_recount.h"

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fs/store/inode.h"
#include "fs/store/orphans/holds.h"
#include "fs/store/records/quota.h"

struct tally {
    uint64_t id, root, parent;
    uint64_t recorded[QUOTA_COUNTERS], counted[QUOTA_COUNTERS];
    bool has_root; /* its directory exists and refers to it */
};

struct recount {
    const struct store *s;
    MDB_txn *txn;
    void (*report)(void *context, const char *sentence);
    void *context;
    struct tally *tallies; /* in the order of their IDs */
    size_t count;
    struct quota_setup setup;
};

__attribute__((format(printf, 2, 3))) static void say(const struct recount *r, const char *format,
                                                      ...)
{
    char text[256];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    r->report(r->context, text);
}

static int load(struct recount *r)
{
    struct quota q = {.id = 0};
    size_t room = 0;
    int rc;
    while ((rc = quota_next(r->s, r->txn, q.id, &q)) == 0) {
        if (r->count == room) {
            room = 2 * room + 16;
            struct tally *larger = realloc(r->tallies, room * sizeof *larger);
            if (!larger)
                return -ENOMEM;
            r->tallies = larger;
        }
        struct tally *t = &r->tallies[r->count++];
        *t = (struct tally){.id = q.id, .root = q.root, .parent = q.parent};
        memcpy(t->recorded, q.used, sizeof t->recorded);
    }
    return rc == -ENOENT ? quota_setup_read(r->s, r->txn, &r->setup) : rc;
}

static int compare_id(const void *id, const void *tally)
{
    uint64_t x = *(const uint64_t *)id, y = ((const struct tally *)tally)->id;
    return x < y ? -1 : x > y;
}

static struct tally *find(const struct recount *r, uint64_t id)
{
    return r->count ? bsearch(&id, r->tallies, r->count, sizeof *r->tallies, compare_id) : NULL;
}

/* Returns true if the parents of every quota exist and form no cycle. */
static bool check_parents(const struct recount *r)
{
    for (size_t i = 0; i < r->count; i++) {
        const struct tally *t = &r->tallies[i];
        for (size_t depth = 0; t && t->parent && depth < r->count; depth++)
            t = find(r, t->parent);
        if (!t || t->parent) {
            say(r, "quota %" PRIu64 " has an invalid enclosing quota", r->tallies[i].id);
            return false;
        }
    }
    return true;
}

static uint64_t resolve(const struct recount *r, uint64_t id)
{
    const struct tally *t = find(r, id);
    while (t && t->root == 0)
        t = find(r, t->parent);
    return t ? t->id : 0;
}

/* A directory is in the same quota as its parent, apart from a quota of its own. Files are not
 * checked, because one with several names may be counted with any of them. */
static int check_directory(const struct recount *r, const struct inode *dir)
{
    struct tally *own = find(r, dir->quota);
    bool is_root = own && own->root == dir->attr.ino;
    if (is_root)
        own->has_root = true;
    if (r->count == 0 || r->setup.scanning)
        return 0;
    struct inode parent = {.quota = 0};
    int rc = dir->attr.ino == FS_ROOT_INO ? 0 : inode_read(r->s, r->txn, dir->parent, &parent);
    if (rc == 0 && resolve(r, is_root ? own->parent : dir->quota) != resolve(r, parent.quota))
        say(r, "directory %" PRIu64 " is counted in a different quota than its parent",
            dir->attr.ino);
    return rc;
}

static int count_inode(const struct recount *r, uint64_t ino)
{
    struct inode inode;
    int rc = inode_read(r->s, r->txn, ino, &inode);
    if (rc)
        return rc;
    struct hold hold;
    rc = inode.attr.nlink ? -ENOENT : hold_read(r->s, r->txn, WAITING, ino, &hold);
    if (rc && rc != -ENOENT)
        return rc;
    bool is_waiting = rc == 0;
    struct tally *t = find(r, inode.quota);
    if (inode.quota && !t)
        say(r, "inode %" PRIu64 " refers to quota %" PRIu64 ", which does not exist", ino,
            inode.quota);
    for (; t; t = find(r, t->parent)) {
        t->counted[QUOTA_BYTES] += inode.attr.blocks * 512;
        t->counted[QUOTA_INODES]++;
        t->counted[QUOTA_UNLINKED] += inode.attr.nlink == 0;
        t->counted[QUOTA_WAITING_BYTES] += is_waiting ? inode.attr.blocks * 512 : 0;
        t->counted[QUOTA_WAITING_INODES] += is_waiting;
    }
    return inode_is_dir(&inode) && inode.attr.nlink > 0 ? check_directory(r, &inode) : 0;
}

static int count_inodes(const struct recount *r)
{
    struct record_cursor cursor;
    MDB_val key, value;
    int rc = record_cursor_open(r->s, r->txn, DB_INODES, &cursor);
    if (rc)
        return rc;
    int found = record_cursor_get(r->s, &cursor, DB_INODES, &key, &value, MDB_FIRST);
    while (found == 0 && rc == 0) {
        rc = key.mv_size == 8 ? count_inode(r, record_key_read_u64(key.mv_data)) : -EBADMSG;
        found = record_cursor_get(r->s, &cursor, DB_INODES, &key, &value, MDB_NEXT);
    }
    record_cursor_close(&cursor);
    return rc || found == -ENOENT ? rc : found;
}

static void compare(const struct recount *r, const struct tally *t)
{
    static const char *const names[QUOTA_COUNTERS] = {"bytes", "inodes", "unlinked inodes",
                                                      "waiting bytes", "waiting inodes"};
    if (t->root && !t->has_root)
        say(r, "directory %" PRIu64 " does not exist or does not refer to its quota %" PRIu64,
            t->root, t->id);
    for (int i = 0; i < QUOTA_COUNTERS; i++)
        if (t->recorded[i] != t->counted[i])
            say(r,
                "quota %" PRIu64 " of directory %" PRIu64 " has %" PRIu64 " %s, but %" PRIu64
                " are recorded",
                t->id, t->root, t->counted[i], names[i], t->recorded[i]);
}

int quota_recount(const struct store *s, MDB_txn *txn,
                  void (*report)(void *context, const char *sentence), void *context)
{
    struct recount r = {.s = s, .txn = txn, .report = report, .context = context};
    int rc = load(&r);
    if (rc == 0 && check_parents(&r)) {
        rc = count_inodes(&r);
        for (size_t i = 0; rc == 0 && i < r.count; i++)
            compare(&r, &r.tallies[i]);
    }
    free(r.tallies);
    return rc;
}
