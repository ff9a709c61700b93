/* backup/salvage/rebuild.h: applies the records of snapshot backups that have gaps.
 *
 * Records are in the order of their inodes, so a gap can only have changed the inodes between its
 * two neighbours. Those inodes are marked. A later backup of the chain clears the mark if its sum
 * proves that the inode is correct. backup/salvage/prune.h deals with the marks that remain.
 *
 * An invalid record counts as a lost one. Functions return 0 or -errno. The store's batch stays
 * open between calls. */
#ifndef BACKUP_REBUILD_H
#define BACKUP_REBUILD_H

#include <uthash.h>

#include "backup/format/tree_import.h"

/* In ascending order of severity. */
enum rebuild_mark {
    MARK_NONE,
    MARK_XATTRS,    /* only extended attributes are missing */
    MARK_UNCERTAIN, /* a gap may have changed or removed the inode */
    MARK_DAMAGED,   /* records of the inode are missing */
};

struct rebuild_node {
    uint64_t ino;
    uint32_t type; /* S_IFMT bits; 0: the inode was removed */
    enum rebuild_mark mark;
    uint64_t changed_slot;   /* of the latest backup with a record of the inode */
    uint64_t marked_slot;    /* of the first backup that marked it */
    uint64_t current_cookie; /* entries from this cookie on cannot have missed a change */

    /* For backup/salvage/prune.h. */
    struct rebuild_node *dir; /* with `name`: the last known place; NULL: none */
    char *name;
    uint32_t names, subdirectories; /* that are kept */
    bool has_entries, has_several_parents;
    uint64_t visit;

    UT_hash_handle hh;
};

/* Start with zeroes. */
struct rebuild {
    struct tree_import import;
    struct rebuild_node *nodes;
    uint64_t inode_records; /* that were applied */
    uint64_t first_cookie;  /* of the current backup */
    uint64_t batch_cost;
    bool is_in_gap;
    bool has_inode_record; /* of the open inode, in the current backup */
};

/* Starts the next backup. A slot, time or inode counter of 0 in @h means that it is unknown. */
int rebuild_begin(struct rebuild *b, struct store *s, const struct tree_header *h);
/* @ino: the inode of the first record, or 0 if it is unknown. */
int rebuild_records(struct rebuild *b, struct cursor records, uint64_t ino);
/* Records are missing at this point. */
void rebuild_gap(struct rebuild *b);
/* Ends the backup. A missing TREE_END is a gap. */
int rebuild_end(struct rebuild *b);
void rebuild_deinit(struct rebuild *b);

/* Does nothing if the inode does not exist. */
void rebuild_mark(struct rebuild *b, uint64_t ino, enum rebuild_mark mark);
/* Marks the existing inodes above @after and below @before as uncertain. */
int rebuild_mark_range(struct rebuild *b, uint64_t after, uint64_t before);
/* Returns NULL if the inode has never existed. */
struct rebuild_node *rebuild_find(const struct rebuild *b, uint64_t ino);
/* Between backups: creates a private directory without a name. */
int rebuild_add_directory(struct rebuild *b, struct rebuild_node **out);
/* Between backups: removes an inode with its contents. */
int rebuild_remove(struct rebuild *b, uint64_t ino);
/* Accounts for a change of @size bytes, and starts a new batch when one is due. */
int rebuild_pace(struct rebuild *b, size_t size);

/* Raises *@number to the next number with which a key of @db begins. Returns -ENOENT at the end. */
int rebuild_seek(const struct store *s, enum db db, uint64_t *number);

#endif
