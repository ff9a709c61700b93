#include "fs/writebehind/dependencies.h"

#include <assert.h>
#include <sys/stat.h>

#include "fs/store/claims.h"
#include "fs/store/dirent.h"
#include "fs/store/inode.h"
#include "fs/store/reader.h"

static_assert(2 * TOUCHED_INOS_MAX + TOUCHED_NAMES_MAX <= CLAIMER_INODES_MAX,
              "each inode with its directory, and the inode behind each name");

/* A lock changes nothing that is read, but the locks of one file must keep their order. */
static bool is_lock(enum fs_op op)
{
    return (op >= FS_LOCK && op <= FS_LOCK_BREAK) || op == FS_LOCK_STANDS;
}

static bool has_directory(const struct store *s, MDB_txn *txn, uint64_t dir, uint64_t generation)
{
    struct claim_place place;
    return claims_place(s, txn, dir, &place) == 0 && place.term == generation;
}

/* Other hosts' kernels may use the owner, ACL and special mode of an inode through a cached dentry
 * in its parent. Only a synchronous change or a claim of the parent blocks that dentry
 * (kcache_invalidate_owner() in fs/fuse/cache/kcache.h). */
static bool is_exposed_by_parent(const struct store *s, MDB_txn *txn, const struct touched *t,
                                 uint64_t generation)
{
    struct inode inode;
    if ((!t->given && !t->masked) || inode_read(s, txn, t->inos[0], &inode) < 0 ||
        !inode_is_dir(&inode))
        return false;
    if (!t->given && inode.xattr_count == 0 && !((inode.attr.mode ^ t->mode) & S_ISVTX))
        return false;
    return !has_directory(s, txn, inode.parent, generation);
}

/* The same for a file that is claimed without its directory. */
static bool is_file_exposed(const struct store *s, MDB_txn *txn, const struct touched *t)
{
    struct inode inode;
    if (t->given || t->masked)
        return true;
    return t->drops_setuid &&
           (inode_read(s, txn, t->inos[0], &inode) < 0 || (inode.attr.mode & (S_ISUID | S_ISGID)));
}

/* Recursive commands remove files or change their attributes. A program that creates a tree needs
 * no prediction, because a new directory inherits the claim of its parent. */
static bool is_typical_of_walk(const struct fs_command *c)
{
    return c->op == FS_UNLINK || c->op == FS_RMDIR || c->op == FS_SET_ACL || c->op == FS_SETXATTR ||
           c->op == FS_REMOVEXATTR || (c->op == FS_SETATTR && !(c->set & FS_SET_SIZE));
}

/* The generation that last claimed the directory of @place. 0: there is none, or the file has its
 * own claim from another generation. */
static uint64_t covering_generation(const struct store *s, MDB_txn *txn,
                                    const struct claim_place *place)
{
    bool is_covered = place->holder == place->dir || has_directory(s, txn, place->dir, place->term);
    return is_covered ? place->term : 0;
}

/* @ino has a name in a directory of @generation, and a further claim there would adopt it. */
static bool is_adoptable(const struct store *s, MDB_txn *txn, uint64_t ino, uint64_t generation)
{
    struct inode inode;
    return inode_read(s, txn, ino, &inode) == 0 &&
           (inode_is_stray(&inode) || (inode_has_own_claim(&inode) && inode.claim != generation));
}

struct dependencies dependencies_find(const struct store *s, MDB_txn *txn,
                                      const struct fs_command *c, uint64_t generation)
{
    struct dependencies d = {.is_claimed = generation != 0};
    struct touched touched = touched_by(c);
    if (is_lock(c->op))
        touched.inos[0] = c->ino;
    for (size_t i = 0; i < TOUCHED_INOS_MAX; i++) {
        uint64_t ino = touched.inos[i];
        struct claim_place place;
        if (ino == 0)
            continue;
        int rc = claims_place(s, txn, ino, &place);
        bool has_source = c->op == FS_RENAME && d.is_claimed; /* then the target needs a claim */
        d.is_claimed &= rc == 0 && place.term == generation;
        d.inodes.inos[2 * i] = ino;
        d.inodes.inos[2 * i + 1] = rc ? 0 : place.dir;
        if (rc == 0 && (d.dir == 0 || (has_source && !d.is_claimed))) {
            d.dir = place.dir;
            d.inodes.dir_generation = covering_generation(s, txn, &place);
        }
        if (i == 0 && d.is_claimed && place.holder != place.dir)
            d.inodes.is_single = !has_directory(s, txn, place.dir, generation);
    }
    d.inodes.has_names = touched.names[0].size > 0;
    if (d.is_claimed)
        d.is_claimed = d.inodes.is_single ? !is_file_exposed(s, txn, &touched)
                                          : !is_exposed_by_parent(s, txn, &touched, generation);
    d.file = c->op == FS_WRITE && !d.is_claimed ? c->ino : 0;
    /* A change of such a file that is in flight may have found it in another directory. */
    uint64_t *behind = &d.inodes.inos[CLAIMER_INODES_MAX - TOUCHED_NAMES_MAX];
    for (size_t i = 0; i < TOUCHED_NAMES_MAX; i++) {
        const struct touched_name *t = &touched.names[i];
        const struct dirent_name name = {t->parent, t->name, t->size};
        struct dirent entry;
        if (t->is_hidden && t->size > 0 && dirent_get(s, txn, &name, &entry) == 0)
            behind[i] = entry.ino;
        if (behind[i] && t->parent == d.dir &&
            is_adoptable(s, txn, behind[i], d.inodes.dir_generation))
            d.inodes.dir_generation = 0;
    }
    if (is_typical_of_walk(c))
        d.visited = c->op == FS_RMDIR ? behind[0] : d.dir;
    d.is_claim_useless = c->op == FS_RMDIR ? d.is_claimed : touched.given == d.dir;
    return d;
}

struct dependencies dependencies_find_in_store(struct store *store, const struct fs_command *c)
{
    struct dependencies d = {.dir = 0};
    struct store_reader *reader;
    if (store_look(store, &reader) < 0)
        return d;
    d = dependencies_find(reader->s, reader->txn, c, 0);
    store_look_end(reader);
    return d;
}
