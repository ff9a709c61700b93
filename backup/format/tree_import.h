/* backup/format/tree_import.h: builds a store from the records of a chain of snapshot
 * backups (backup/format/tree_format.h). No daemon runs on the store.
 *
 * The records are not trusted. Each one is validated before it is applied, each inode is compared
 * with its TREE_CHECK, and at the end of each backup the link counts of the whole tree must match
 * its directory entries. Inode numbers are kept; cookies are new.
 *
 * Functions return 0; -EILSEQ if the records are invalid or do not fit the tree; or another -errno.
 * After an error, the store can only be closed. */
#ifndef BACKUP_TREE_IMPORT_H
#define BACKUP_TREE_IMPORT_H

#include "backup/format/tree_format.h"

struct outline;

struct tree_import {
    struct store *s;
    struct outline *outline; /* nullptr, or the outline of `s`, which takes the data of files */
    size_t batch_size;       /* of the records in the open batch, without such data */
    bool is_at_end;          /* of the current backup */
    const char *problem;     /* after -EILSEQ */
    uint64_t ino;            /* of the latest record; 0: the problem concerns no single inode */
    bool is_incomplete;      /* the current backup has a TREE_CHUNK_LOST */

    bool is_in_inode; /* between TREE_INODE and TREE_CHECK */
    bool is_summed;   /* the latest TREE_CHECK has proved that its inode is correct */
    struct inode inode;
    /* A sum of hashes: each entry adds the link that it provides, and each inode subtracts the
     * links that it counts. */
    uint64_t balance;
};

/* Starts the next backup of the chain. For the first one, @i is zeroed except for `outline`, and @s
 * is a new store. */
int tree_import_begin(struct tree_import *i, struct store *s, const struct tree_header *h);
/* With an outline, the batch can stay open until the backup ends. */
int tree_import_block(struct tree_import *i, const uint8_t *records, size_t size);
/* The steps of tree_import_block(), in an open batch. After -EILSEQ, the batch remains usable, but
 * the tree may be inconsistent. */
int tree_import_record(struct tree_import *i, struct cursor record);
int tree_import_commit(struct tree_import *i);
/* Call after the last backup. */
int tree_import_finish(struct tree_import *i);

#endif
