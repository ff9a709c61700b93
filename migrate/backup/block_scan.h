/* migrate/backup/block_scan.h: finds the intact blocks of a damaged snapshot backup from before
 * feature level 8 (migrate/backup/old_blocks.h).
 *
 * A block can be verified only with the checksum of the previous block. If that is lost, the next
 * block is skipped too, and nothing proves that the later ones are from the same backup. */
#ifndef MIGRATE_BLOCK_SCAN_H
#define MIGRATE_BLOCK_SCAN_H

#include "base/cursor.h"

struct block_scan {
    const uint8_t *bytes;
    size_t size;
    size_t offset; /* of the next block */
    uint64_t seed;
    bool follows_gap; /* blocks are missing before the latest result */
    bool is_unproven; /* the sequence of checksums was interrupted */
};

void block_scan_start(struct block_scan *s, const uint8_t *bytes, size_t size);
/* Returns false at the end. */
bool block_scan_next(struct block_scan *s, struct cursor *records);

#endif
