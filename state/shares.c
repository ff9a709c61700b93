#include "state/shares.h"

#include "base/limits.h"
#include "state/wal/wal.h"

#define SEGMENT_MIN (4 * MIB)

static uint64_t min_u64(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static uint64_t max_u64(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

/* A power of two, so that many of them make up the log on any disk. */
static uint64_t segment_of(uint64_t total)
{
    uint64_t size = WAL_SEGMENT_SIZE;
    while (size > SEGMENT_MIN && size > total / 64)
        size /= 2;
    return size;
}

void shares_take_segment(struct shares *s, uint64_t size)
{
    s->segment = size;
    /* Commands: until a checkpoint begins, while it is written, and not applied yet. Segments: a
     * part at either end, the next one, and one that is kept for its other records. */
    s->log_whole = s->checkpoint + s->log + s->held + 4 * size;
}

struct shares shares_of(uint64_t total)
{
    struct shares s = {
        .log = min_u64(LOG_BYTES_MAX, total / 16),
        .held = min_u64(HELD_BYTES_MAX, max_u64(total / 16, 4 * MIB)),
        .checkpoint = min_u64(CHECKPOINT_BYTES, max_u64(total / 16, 4 * MIB)),
        .held_back = min_u64(HELD_BACK_BYTES, total / 64),
        .watch = min_u64(32 * MIB, total / 256),
        .reserve = min_u64(max_u64(GIB, total / 20), total / 10),
        .floor = min_u64(64 * MIB, total / 25),
    };
    s.ahead = max_u64((s.reserve - s.floor) / COMMAND_SIZE_MAX, 1);
    s.held_back = max_u64(s.held_back, s.checkpoint);
    shares_take_segment(&s, segment_of(total));
    /* Since the last one, while the next one is written, and in pieces too small to be of use. */
    s.slack = 3 * s.held_back;
    return s;
}

struct shares shares_of_arbiter(uint64_t total)
{
    struct shares s = shares_of(total);
    s.held = min_u64(s.held, 16 * MIB);
    s.log = max_u64(s.log, 4 * SEGMENT_MIN);
    shares_take_segment(&s, SEGMENT_MIN);
    return s;
}

uint64_t shares_for_files(const struct shares *s, uint64_t available)
{
    uint64_t others = s->log_whole + s->slack + s->watch + s->reserve;
    return available > others ? available - others : 0;
}

uint64_t shares_least_for_ahead(uint32_t members)
{
    return 10 * SHARES_AHEAD * members;
}

uint64_t shares_beside_ahead(uint64_t bytes, uint32_t members)
{
    uint64_t aside = SHARES_AHEAD * members, least = shares_least_for_ahead(members);
    return bytes <= least ? bytes : max_u64(least, bytes - aside);
}
