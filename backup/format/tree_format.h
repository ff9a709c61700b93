/* backup/format/tree_format.h: the format of snapshot backups, which hold one snapshot or
 * its difference from an older one. docs/internals/disk-format.md has the byte offsets.
 *
 * A header is followed by records, in frames (backup/format/tree_framing.h) or in the blocks of
 * migrate/backup/old_blocks.h. The records describe one inode after the other, in ascending order.
 * A full backup is the difference from an empty tree. */
#ifndef BACKUP_TREE_FORMAT_H
#define BACKUP_TREE_FORMAT_H

#include "fs/store/snapshot_diff/tree_changes.h"

#define TREE_MAGIC UINT64_C(0x326b7562736678f0)

enum {
    TREE_MAGIC_SIZE = 8,
    TREE_HEADER_SIZE = TREE_MAGIC_SIZE + 4 + 2 * 8 + 1 + 2 * (2 * 8 + TREE_SNAPSHOT_NAME_MAX) + 8,
    TREE_BLOCK_SIZE_MAX = 1 << 20,        /* of the records of one transaction */
    TREE_RECORD_SIZE_MAX = 512 + 0x10000, /* an extended attribute */
};

enum tree_record {
    TREE_MALFORMED = 0, /* never stored */
    TREE_END = 1,
    TREE_INODE = 2,
    TREE_INODE_GONE = 3,
    /* These follow a TREE_INODE and refer to it. */
    TREE_ENTRY = 4,
    TREE_XATTR = 5,
    TREE_XATTR_GONE = 6,
    TREE_CHUNK = 7,
    TREE_CHECK = 8, /* the last record of the inode */
    /* A chunk without a good copy. With the size 0, it only repeats that the chain may lack an
     * unchanged chunk, so that each backup lists all data that it lacks. */
    TREE_CHUNK_LOST = 9,
};

/* The optional fields of TREE_CHECK. */
enum { TREE_CHECK_SUM = 1, TREE_CHECK_BLOCKS = 2 };

struct tree_identity {
    uint64_t slot, time_ns; /* 0: an empty tree */
    char name[TREE_SNAPSHOT_NAME_MAX + 1];
};

struct tree_header {
    uint32_t level;
    uint64_t cluster_id;
    uint64_t next_ino;
    enum membership_ahead ahead;
    struct tree_identity base, snapshot;
};

/* Returns the checksum. */
uint64_t tree_header_encode(const struct tree_header *h, uint8_t bytes[TREE_HEADER_SIZE]);
/* Returns false if the header is corrupt. */
bool tree_header_decode(const uint8_t bytes[TREE_HEADER_SIZE], struct tree_header *h,
                        uint64_t *checksum);

/* Moves @c past one record, and returns its kind. */
enum tree_record tree_record_skip(struct cursor *c);
/* Returns the inode number in a TREE_INODE or TREE_INODE_GONE. */
uint64_t tree_record_ino(struct cursor record);

/* Returns the index in a TREE_CHUNK_LOST. */
uint64_t tree_record_index(struct cursor record);

/* The fields of TREE_INODE. */
void tree_inode_encode(const struct inode *inode, struct writer *to);
void tree_inode_decode(struct cursor *from, struct inode *inode);

/* A sum over all entries, extended attributes and chunk hashes of one inode. It is computed from a
 * store without the help of the index, so it reveals a change that a backup has missed. */
struct tree_sum {
    uint64_t value, count;
    enum db db;      /* DB_COUNT: the sum is complete */
    bool is_unknown; /* a chunk has no hash, so `value` means nothing */
    struct history_key key;
    uint64_t index;
};

void tree_sum_start(struct tree_sum *sum, uint64_t ino);
/* Adds at most one item. Returns 0 or -errno. */
int tree_sum_step(struct tree_sum *sum, const struct store *s, MDB_txn *txn,
                  const struct inode *inode);

#endif
