/* fs/store/tree_snapshots.h: the table of snapshots, their totals and their schedule.
 *
 * A snapshot is identified by the slot that created it. Creating one writes only its entry; the
 * records that it sees are saved when they change (fs/store/versions.h). A deleted snapshot loses
 * its name and tag at once, but stays in the table until FS_REAP has swept its versions.
 *
 * The totals and the newest entry change with every version, so the store caches them and writes
 * them once per batch. Functions return 0 or -errno; -ENOENT if there is no such snapshot. */
#ifndef FS_TREE_SNAPSHOTS_H
#define FS_TREE_SNAPSHOTS_H

#include "fs/store/records/past.h"
#include "fs/tree_snapshot.h"

struct tree_snapshot {
    uint64_t time_ns;
    uint64_t held; /* the space of its versions, which no later snapshot needs */
    uint32_t tag;
    enum tree_snapshot_rule rule;
    bool is_automatic; /* fs/store/read/automatic_snapshots.h */
    bool is_deleted;
    char name[TREE_SNAPSHOT_NAME_MAX + 1];
    struct watermark watermark; /* includes the slot */
};

struct tree_snapshot_totals {
    uint64_t newest;  /* the slot of the newest snapshot that is not deleted; 0: none */
    uint64_t count;   /* of snapshots that are not deleted */
    uint64_t deleted; /* of those that are still to be swept */
    /* Both are part of meta.space: the price of all versions, and the space that is set aside so
     * that deleting files never needs more. */
    uint64_t held, reserve;
    /* Saved chunks include shared ones, and `held` those to which no file refers. */
    uint64_t saved_chunks, last_saved_chunk; /* their count; the highest serial number so far */
    uint64_t last_tag;
    uint64_t access, group; /* enum tree_snapshot_access */
    /* By rule: how many snapshots to keep (0: create none), and the period of the latest one. */
    uint64_t keep[TREE_SNAPSHOT_RULES], period[TREE_SNAPSHOT_RULES];
    /* The newest snapshot with a good backup, which may be deleted. Stored only if there is one. */
    uint64_t backup_slot, backup_time_ns;
    /* From LEVEL_AUTOMATIC_SNAPSHOTS on. Stored only if any of it is set. */
    struct {
        uint64_t count, deleted; /* the automatic snapshots among those counted above */
        /* While `count` is not 0: an upper bound for the reserve of the ordinary snapshots. */
        uint64_t ordinary_reserve;
        /* Bit masks of rules: those that are automatic, and those that have ever been set. */
        uint64_t rules, set_rules;
    } automatic;
};

/* The part that the store caches. */
struct tree_snapshots {
    struct tree_snapshot_totals totals;
    struct tree_snapshot newest; /* if totals.newest is set */
    bool is_changed;
};

static inline uint64_t tree_snapshot_slot(const struct tree_snapshot *t)
{
    return t->watermark.slot;
}

/* ---- in a read transaction, or in the batch; there, `held` of the newest may be out of date ----
 */

/* All zero if there has never been a snapshot. */
int tree_snapshots_read(const struct store *s, MDB_txn *txn, struct tree_snapshot_totals *totals);
/* Finds the first entry after @slot, which may be a deleted one. */
int tree_snapshot_after(const struct store *s, MDB_txn *txn, uint64_t slot,
                        struct tree_snapshot *t);
/* These find only snapshots that are not deleted. */
int tree_snapshot_before(const struct store *s, MDB_txn *txn, uint64_t slot,
                         struct tree_snapshot *t);
int tree_snapshot_by_slot(const struct store *s, MDB_txn *txn, uint64_t slot,
                          struct tree_snapshot *t);
int tree_snapshot_by_tag(const struct store *s, MDB_txn *txn, uint32_t tag,
                         struct tree_snapshot *t);
int tree_snapshot_by_name(const struct store *s, MDB_txn *txn, const char *name, size_t size,
                          struct tree_snapshot *t);

/* ---- in the batch ---- */

int tree_snapshots_load(struct store *s);
int tree_snapshots_flush(struct store *s);
/* Adds @t, of which the name, the time and the rule are set, as the newest snapshot. */
int tree_snapshot_add(struct store *s, struct tree_snapshot *t);
/* Writes an entry that was read after tree_snapshots_flush(), or is not the newest. */
int tree_snapshot_put(struct store *s, const struct tree_snapshot *t);
/* Marks such an entry as deleted. */
int tree_snapshot_delete(struct store *s, struct tree_snapshot *t);
/* Removes a deleted entry that has no versions left. */
int tree_snapshot_remove(struct store *s, const struct tree_snapshot *t);

#endif
