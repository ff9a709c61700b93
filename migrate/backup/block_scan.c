#include "migrate/backup/block_scan.h"

#include "backup/format/tree_format.h"
#include "base/hash.h"
#include "migrate/backup/old_blocks.h"

struct block {
    struct cursor records;
    uint64_t checksum;
    size_t end;
};

/* Sets b->checksum even if the size is invalid. */
static bool decode(const struct block_scan *s, size_t at, struct block *b)
{
    struct cursor c = cursor_of(s->bytes + at, s->size - at);
    size_t size = cursor_u32(&c);
    b->checksum = cursor_u64(&c);
    b->records = cursor_of(c.at, size);
    b->end = at + OLD_BLOCK_HEAD_SIZE + size;
    return !c.failed && size > 0 && size <= TREE_BLOCK_SIZE_MAX && size <= c.left;
}

/* Parsing comes first, because it rejects most wrong offsets after a few bytes. */
static bool verify(const struct block_scan *s, size_t at, uint64_t seed, struct block *b)
{
    if (!decode(s, at, b))
        return false;
    for (struct cursor c = b->records; c.left > 0;)
        if (tree_record_skip(&c) == TREE_MALFORMED)
            return false;
    return old_block_checksum(b->records.at, b->records.left, seed) == b->checksum;
}

/* A shorter run of blocks could belong to a backup that is stored as file data. */
static bool precedes_long_run(const struct block_scan *s, struct block b)
{
    const size_t start = b.end;
    while (verify(s, b.end, b.checksum, &b))
        if (b.end == s->size || b.end - start > TREE_RECORD_SIZE_MAX)
            return true;
    return false;
}

/* The damage may be in the records of the block at s->offset, in its checksum or in its size. */
static bool skip_damage(struct block_scan *s, struct block *b)
{
    struct block bad, other;
    if (decode(s, s->offset, &bad) &&
        (verify(s, bad.end, bad.checksum, b) ||
         verify(s, bad.end, old_block_checksum(bad.records.at, bad.records.left, s->seed), b)))
        return true;
    for (size_t at = s->offset + 1; at < s->size; at++) {
        if (!decode(s, at, &other))
            continue;
        if (verify(s, at, bad.checksum, b))
            return true;
        if (precedes_long_run(s, other)) {
            s->is_unproven |= at != bad.end;
            return verify(s, other.end, other.checksum, b);
        }
    }
    return false;
}

void block_scan_start(struct block_scan *s, const uint8_t *bytes, size_t size)
{
    struct block first;
    *s = (struct block_scan){.bytes = bytes, .size = size, .offset = size};
    if (size < TREE_HEADER_SIZE)
        return;
    struct cursor stored = cursor_of(bytes + TREE_HEADER_SIZE - 8, 8);
    uint64_t computed = XXH3_64bits(bytes, TREE_HEADER_SIZE - 8);
    s->offset = TREE_HEADER_SIZE;
    s->seed = verify(s, s->offset, computed, &first) ? computed : cursor_u64(&stored);
}

bool block_scan_next(struct block_scan *s, struct cursor *records)
{
    struct block b;
    if (s->offset == s->size)
        return false;
    s->follows_gap = !verify(s, s->offset, s->seed, &b);
    if (s->follows_gap && !skip_damage(s, &b))
        return false;
    s->offset = b.end;
    s->seed = b.checksum;
    *records = b.records;
    return true;
}
