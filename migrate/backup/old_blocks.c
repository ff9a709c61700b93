#include "migrate/backup/old_blocks.h"

#include "backup/format/tree_format.h"
#include "base/hash.h"

uint64_t old_block_checksum(const uint8_t *records, size_t size, uint64_t previous)
{
    return XXH3_64bits_withSeed(records, size, previous);
}

size_t old_block_size(const uint8_t head[OLD_BLOCK_HEAD_SIZE])
{
    struct cursor c = cursor_of(head, OLD_BLOCK_HEAD_SIZE);
    size_t size = cursor_u32(&c);
    return size <= TREE_BLOCK_SIZE_MAX ? size : 0;
}

bool old_block_verify(const uint8_t head[OLD_BLOCK_HEAD_SIZE], const uint8_t *records,
                      uint64_t *checksum)
{
    struct cursor c = cursor_of(head, OLD_BLOCK_HEAD_SIZE);
    *checksum = old_block_checksum(records, cursor_u32(&c), *checksum);
    return cursor_u64(&c) == *checksum;
}
