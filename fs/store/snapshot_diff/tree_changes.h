/* fs/store/snapshot_diff/tree_changes.h: finds what may differ between two states of the directory
 * tree, with work in proportion to the change.
 *
 * A key that differs between the snapshots S and T is either above the watermark of S, or is in the
 * index of a snapshot N with S <= N < T (fs/store/versions.h). Every change of a file's names, data
 * or extended attributes also changes an inode, so the search starts from the inodes.
 *
 * The functions return candidates, which the caller compares. They return them in key order across
 * all N, because the sweep moves index entries to older snapshots. An iteration can therefore
 * continue in a later read transaction. An inode without a name counts as absent, because snapshots
 * do not keep its data.
 *
 * Functions return 0 or -errno; -ENOENT at the end of an iteration. One thread at a time. */
#ifndef FS_TREE_CHANGES_H
#define FS_TREE_CHANGES_H

#include "fs/store/inode.h"
#include "fs/store/read/tree_snapshot_query.h"
#include "fs/store/versions.h"

enum tree_side { TREE_OLD, TREE_NEW, TREE_SIDES };

/* One inode in both states. */
struct inode_pair {
    uint64_t ino;
    bool has[TREE_SIDES];
    struct inode of[TREE_SIDES];
};

/* The next index entry of each snapshot, in one database. */
struct index_merge {
    struct index_head *heads;
    struct history_key position;
};

/* The file @ino has no chunk from `from` up to `found`. */
struct chunk_gap {
    uint64_t ino, from, found;
};

struct tree_changes {
    /* Slot 0 stands for an empty tree as the old state, and for the present as the new one. */
    struct tree_snapshot snapshots[TREE_SIDES];
    enum tree_side deleted; /* after -EIDRM */
    uint64_t visited;       /* candidates and other records so far */
    struct chunk_gap gaps[TREE_SIDES];

    /* These last for one read transaction. */
    MDB_txn *txn;
    const struct store *live, *sides[TREE_SIDES];
    struct tree_snapshot_view views[TREE_SIDES];
    uint64_t *slots; /* every N */
    size_t slot_count;
    struct index_merge merges[DB_COUNT];
    uint64_t next_created; /* a cached result; 0: none */
};

/* Either snapshot may be NULL, but not both. @old is not later than @new. */
void tree_changes_init(struct tree_changes *c, const struct tree_snapshot *old,
                       const struct tree_snapshot *new);
/* Starts to use the open read of @r. Returns -EIDRM if one of the snapshots has been deleted. Call
 * tree_changes_end() afterwards, whatever the result. */
int tree_changes_begin(struct tree_changes *c, struct store_reader *r);
void tree_changes_end(struct tree_changes *c);

/* Moves @p to the next inode after p->ino. It may be absent from both states. */
int tree_changes_next_inode(struct tree_changes *c, struct inode_pair *p);
/* Moves @p to the inode @ino, which need not be a candidate. */
int tree_changes_read_inode(struct tree_changes *c, uint64_t ino, struct inode_pair *p);

/* Sets @key to the position before all keys of the inode @ino. */
void tree_key_start(struct history_key *key, uint64_t ino);
/* Moves @key to the next key of the same inode in DB_DIRENTS or DB_XATTRS of @s. */
int tree_key_next(const struct store *s, MDB_txn *txn, enum db db, struct history_key *key);
/* The same for the keys of @p that may differ. */
int tree_changes_next_key(struct tree_changes *c, const struct inode_pair *p, enum db db,
                          struct history_key *key);

static inline const char *tree_key_name(const struct history_key *key)
{
    return (const char *)key->bytes + 8;
}

static inline size_t tree_key_name_size(const struct history_key *key)
{
    return key->size - 8;
}

/* Finds the first chunk of @p at or after *@index that may differ. @p is in the new state. */
int tree_changes_next_chunk(struct tree_changes *c, const struct inode_pair *p, uint64_t *index);

/* These compare one candidate. They return 1 if it differs, 0 if not, or -errno. */

/* @inos receives the inode that the name refers to in each state, or 0. @mode is the new type. */
int tree_changes_compare_entry(struct tree_changes *c, const struct inode_pair *p,
                               const struct history_key *key, uint64_t inos[TREE_SIDES],
                               uint32_t *mode);
int tree_changes_compare_xattr(struct tree_changes *c, const struct inode_pair *p,
                               const struct history_key *key);
int tree_changes_compare_chunk(struct tree_changes *c, const struct inode_pair *p, uint64_t index);

/* Returns 1 if the new state has a truncation record (fs/store/stale.h) for the data of @p from a
 * slot after @slot, 0 if not, or -errno. */
int tree_changes_has_stale(struct tree_changes *c, const struct inode_pair *p, uint64_t slot);

#endif
