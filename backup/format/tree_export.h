/* backup/format/tree_export.h: produces a snapshot backup
 * (backup/format/tree_format.h), one block per read transaction. Snapshots never change,
 * so the store may be written, swept, compacted or replaced between two blocks. Memory use does not
 * depend on the size of the tree.
 *
 * A chunk that cannot be read ends the block, so that the caller can wait for its repair. If it has
 * no good copy, the backup gets a TREE_CHUNK_LOST, and is incomplete. */
#ifndef BACKUP_TREE_EXPORT_H
#define BACKUP_TREE_EXPORT_H

#include "backup/format/lost_chunks.h"
#include "backup/format/tree_format.h"

enum tree_export_phase {
    EXPORT_HEADER,
    EXPORT_INODE,
    EXPORT_ENTRIES,
    EXPORT_XATTRS,
    EXPORT_CHUNKS,
    EXPORT_CHECK,
    EXPORT_DONE,
};

/* Large; do not put it on the stack. */
struct tree_export {
    struct tree_changes changes;
    struct tree_header header;
    uint64_t steps_max; /* per read transaction */
    uint64_t sum_base;  /* the number of items that are summed even for the smallest change */
    enum tree_export_phase phase;

    /* The caller may fill `base_lacks` before the first block. Those chunks are sent even if they
     * have not changed. */
    struct lost_chunks base_lacks, lost;
    bool awaits_repair; /* of the chunk `index` of `pair`, after the latest block */
    bool gives_up;      /* set by the caller: that chunk is not awaited any longer */

    /* The current inode. */
    struct inode_pair pair;
    uint64_t records; /* written for it so far */
    struct history_key key;
    uint64_t index;
    struct tree_sum sum;

    struct writer out;
    uint8_t block[TREE_BLOCK_SIZE_MAX];
};

/* @base is NULL for a full backup, and otherwise older than @snapshot. */
void tree_export_init(struct tree_export *e, struct store *s, uint64_t cluster_id,
                      const struct tree_snapshot *base, const struct tree_snapshot *snapshot);
/* Puts the header, or the next records, into e->block; there may be none. @r is not open. Call
 * until e->phase is EXPORT_DONE. Returns 0; -EIDRM if a snapshot was deleted; -ENODATA if a chunk
 * is lost, and the feature level has no record for that; or -errno. */
int tree_export_next(struct tree_export *e, struct store_reader *r, size_t *size);
void tree_export_deinit(struct tree_export *e);

#endif
