/* fs/store/records/quota.h: the records of directory quotas, and their usage counters.
 *
 * Each inode stores the ID of its innermost quota, and each quota that of the next enclosing one.
 * The inode cache reports every change of an inode to quota_account(), so no command can miss a
 * counter. A removed quota stays as a link to its parent until no inode refers to it.
 *
 * The records are in the `orphans` tree, have no versions in snapshots, and are not cached.
 * node/quota/README.md has the rules. Functions return 0 or -errno unless stated otherwise. */
#ifndef FS_QUOTA_H
#define FS_QUOTA_H

#include "fs/store/records/record.h"

/* Indexes of the counters. Only the first QUOTA_LIMITS can have a limit. */
enum {
    QUOTA_BYTES, /* as st_blocks counts them */
    QUOTA_INODES,
    QUOTA_LIMITS,
    QUOTA_UNLINKED = QUOTA_LIMITS, /* the inodes that have no name */
    /* The part of the first two that only waits for absent hosts (fs/store/orphans/holds.h). */
    QUOTA_WAITING_BYTES,
    QUOTA_WAITING_INODES,
    QUOTA_COUNTERS,
};

/* Room that is reserved for the write-behind changes of one claim generation. Both totals only
 * grow, so a claimer that reads an old value of `granted` stays within the current one. */
struct quota_grant {
    uint64_t generation;
    uint64_t granted[QUOTA_LIMITS], spent[QUOTA_LIMITS];
};

/* All zero until the first FS_QUOTA_OWNER. */
struct quota_owner {
    bool is_exclusive;
    bool has_restarted;  /* the mount through which `node` used the quota has ended */
    uint64_t node;       /* the only host that may make changes; 0: none */
    uint64_t generation; /* the slot of the last FS_QUOTA_OWNER */
};

/* The hosts whose changes are refused. */
struct quota_bars {
    uint8_t count;
    uint64_t nodes[MEMBERS_MAX]; /* some may be former members */
};

struct quota {
    uint64_t id;                   /* the slot that created it */
    uint64_t root;                 /* its directory; 0: the quota was removed */
    uint64_t parent;               /* the enclosing quota; 0: none */
    uint64_t limit[QUOTA_LIMITS];  /* 0: none */
    uint64_t used[QUOTA_COUNTERS]; /* including nested quotas */
    uint64_t recalled_ns;          /* when its grants were last recalled */
    struct quota_owner owner;
    struct quota_bars bars;
    uint32_t grant_count;
    struct quota_grant grants[MEMBERS_MAX]; /* some may belong to ended generations */
};

/* The progress of `paxfs quota set`. All zero if there is no record. */
struct quota_setup {
    uint64_t recalled_ns; /* when a command last had to wait for claims */
    uint64_t scanning;    /* the quota whose files are being counted; 0: none */
};

/* What one inode contributes. */
struct quota_charge {
    uint64_t quota; /* 0: none */
    uint64_t amount[QUOTA_COUNTERS];
};

static inline bool quota_has_limit(const struct quota *q)
{
    return q->limit[QUOTA_BYTES] || q->limit[QUOTA_INODES];
}

static inline bool quota_is_barred(const struct quota *q, uint64_t node)
{
    for (uint32_t i = 0; i < q->bars.count; i++)
        if (q->bars.nodes[i] == node)
            return true;
    return false;
}

/* The amount that counts toward limit @which. */
static inline uint64_t quota_usage(const struct quota *q, int which)
{
    return q->used[which] - q->used[QUOTA_WAITING_BYTES + which];
}

/* The unused part of limit @which; UINT64_MAX if there is no such limit. */
static inline uint64_t quota_room(const struct quota *q, int which)
{
    if (q->limit[which] == 0)
        return UINT64_MAX;
    return q->limit[which] > quota_usage(q, which) ? q->limit[which] - quota_usage(q, which) : 0;
}

/* ---- reads, from a read transaction or the batch ---- */

/* -ENOENT: there is no such record. */
int quota_read(const struct store *s, MDB_txn *txn, uint64_t id, struct quota *q);
/* Reads the first record with an ID above @after. -ENOENT: there is none. */
int quota_next(const struct store *s, MDB_txn *txn, uint64_t after, struct quota *q);
/* Reads quota @id or, if it was removed, the nearest enclosing one. q->id is 0 if there is none. */
int quota_resolve(const struct store *s, MDB_txn *txn, uint64_t id, struct quota *q);
/* Finds out whether quota @id, which may be 0, or an enclosing one refuses the changes of @node. */
int quota_excludes(const struct store *s, MDB_txn *txn, uint64_t id, uint64_t node,
                   bool *is_excluded);
int quota_setup_read(const struct store *s, MDB_txn *txn, struct quota_setup *setup);
/* Finds a directory that the scan has yet to finish, and the cookie after which it continues.
 * -ENOENT: there is none. */
int quota_scan_first(const struct store *s, MDB_txn *txn, uint64_t *dir, uint64_t *cookie);

/* ---- changes, in the batch ---- */

/* Stores @q, or deletes it if it was removed and no inode refers to it. */
int quota_put(struct store *s, const struct quota *q);
/* Removes quota @q. Its inodes now count only towards the enclosing quotas. */
int quota_retire(struct store *s, struct quota *q);
/* Replaces the charge @before by @after in their quotas and in all enclosing ones. Has no effect on
 * a write buffer. */
int quota_account(struct store *s, const struct quota_charge *before,
                  const struct quota_charge *after);
/* Removes the quota @id if @dir, which has been deleted, is its directory. */
int quota_on_directory_removed(struct store *s, uint64_t id, uint64_t dir);
int quota_setup_put(struct store *s, const struct quota_setup *setup);
int quota_scan_put(struct store *s, uint64_t dir, uint64_t cookie);
int quota_scan_remove(struct store *s, uint64_t dir);

/* ---- in a write buffer ---- */

/* Replaces @spent with the total after the last buffered change in quota @id, unless the store has
 * applied that change. */
int quota_buffered_read(const struct store *s, uint64_t id, uint64_t spent[QUOTA_LIMITS]);
int quota_buffered_put(struct store *s, uint64_t id, const uint64_t spent[QUOTA_LIMITS]);

#endif
