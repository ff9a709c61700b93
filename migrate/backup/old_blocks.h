/* migrate/backup/old_blocks.h: the blocks that snapshot backups had instead of frames, below
 * feature level 8 (backup/format/tree_format.h).
 *
 * A block has a head, with the size and the checksum of its records, and then the records. Each
 * checksum is seeded with the previous one, and the first with that of the header. A block is
 * therefore valid only at its own place in its own file. */
#ifndef MIGRATE_OLD_BLOCKS_H
#define MIGRATE_OLD_BLOCKS_H

#include <stddef.h>
#include <stdint.h>

constexpr size_t OLD_BLOCK_HEAD_SIZE = 4 + 8;

[[nodiscard]] uint64_t old_block_checksum(const uint8_t *records, size_t size, uint64_t previous);
/* Returns the size of the records that follow @head, or 0 if that size is invalid. */
[[nodiscard]] size_t old_block_size(const uint8_t head[OLD_BLOCK_HEAD_SIZE]);
/* Advances *@checksum from the previous block to this one. Returns false if @head has another. */
[[nodiscard]] bool old_block_verify(const uint8_t head[OLD_BLOCK_HEAD_SIZE], const uint8_t *records,
                                    uint64_t *checksum);

#endif
