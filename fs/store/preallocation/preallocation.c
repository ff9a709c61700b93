#include "fs/store/preallocation/preallocation.h"

#include <errno.h>
#include <sys/param.h>

#include "base/assert.h"
#include "fs/store/records/chunk_reference.h"
#include "fs/store/records/chunk_stub.h"
#include "fs/store/records/kind_key.h"
#include "fs/store/space.h"
#include "fs/store/stale.h"
#include "fs/store/versions.h"

enum { RECORD_VERSION = 1, KEY_SIZE = KIND_KEY_SIZE + 8, VALUE_SIZE = 1 + 8 };
enum { BLOCK_SIZE = 4096 }; /* the unit in which a chunk adds to st_blocks */

static uint64_t chunk_start(uint64_t offset)
{
    return offset - offset % CHUNK_SIZE;
}

struct extent extent_of_chunks(struct extent e)
{
    return (struct extent){chunk_start(e.start), chunk_start(e.end + CHUNK_SIZE - 1)};
}

static struct extent overlap(struct extent a, struct extent b)
{
    return (struct extent){MAX(a.start, b.start), MIN(a.end, b.end)};
}

/* ---- costs ---- */

static struct cost plus(struct cost a, struct cost b)
{
    return (struct cost){a.blocks + b.blocks, a.space + b.space};
}

static struct cost minus(struct cost a, struct cost b)
{
    ASSERT(a.blocks >= b.blocks && a.space >= b.space);
    return (struct cost){a.blocks - b.blocks, a.space - b.space};
}

/* If a snapshot exists, a new chunk also needs a version that says that it was absent. */
static uint64_t price_of_chunk(uint64_t size)
{
    return size ? space_of_chunk(size) + VERSION_OVERHEAD : 0;
}

/* The cost of a file of @size bytes without holes. */
static struct cost cost_up_to(uint64_t size)
{
    return (struct cost){.blocks = howmany(size, BLOCK_SIZE) * (BLOCK_SIZE / 512),
                         .space = size / CHUNK_SIZE * price_of_chunk(CHUNK_SIZE) +
                                  price_of_chunk(size % CHUNK_SIZE)};
}

static struct cost cost_of(struct extent e)
{
    return e.start < e.end ? minus(cost_up_to(e.end), cost_up_to(e.start)) : (struct cost){};
}

static void charge(struct store *s, struct inode *inode, struct cost cost)
{
    inode->preallocated.cost = plus(inode->preallocated.cost, cost);
    inode->attr.blocks += cost.blocks;
    s->meta.bytes += cost.blocks * 512;
    space_add(&s->meta, cost.space);
}

static void refund(struct store *s, struct inode *inode, struct cost cost)
{
    inode->preallocated.cost = minus(inode->preallocated.cost, cost);
    inode->attr.blocks -= cost.blocks;
    s->meta.bytes -= cost.blocks * 512;
    space_subtract(&s->meta, cost.space);
}

/* ---- the records ---- */

static MDB_val range_key(uint8_t key[KEY_SIZE], const struct inode *inode, uint64_t end)
{
    (void)kind_key(key, KIND_PREALLOCATION, inode->attr.ino);
    record_key_u64(key + KIND_KEY_SIZE, end);
    return record_val(key, KEY_SIZE);
}

static int decode(MDB_val key, MDB_val value, uint64_t ino, struct extent *range)
{
    const uint8_t *key_bytes = key.mv_data, *bytes = value.mv_data;
    if (key_bytes[0] != KIND_PREALLOCATION)
        return -ENOENT;
    if (key.mv_size != KEY_SIZE || value.mv_size != VALUE_SIZE || bytes[0] != RECORD_VERSION)
        return -EBADMSG;
    *range = (struct extent){record_key_read_u64(bytes + 1),
                             record_key_read_u64(key_bytes + KIND_KEY_SIZE)};
    return record_key_read_u64(key_bytes + 1) == ino ? 0 : -ENOENT;
}

int preallocation_find(const struct store *s, MDB_txn *txn, const struct inode *inode,
                       uint64_t offset, struct extent *range)
{
    struct record_cursor cursor;
    int rc = inode->preallocated.ranges ? record_cursor_open(s, txn, DB_ORPHANS, &cursor) : -ENOENT;
    if (rc)
        return rc;
    uint8_t bytes[KEY_SIZE];
    MDB_val key = range_key(bytes, inode, offset + 1), value;
    rc = record_cursor_get(s, &cursor, DB_ORPHANS, &key, &value, MDB_SET_RANGE);
    if (rc == 0)
        rc = decode(key, value, inode->attr.ino, range);
    record_cursor_close(&cursor);
    return rc;
}

static int insert_range(struct store *s, struct inode *inode, struct extent range)
{
    uint8_t key[KEY_SIZE], value[VALUE_SIZE] = {RECORD_VERSION};
    if (range.start >= range.end)
        return 0;
    record_key_u64(value + 1, range.start);
    inode->preallocated.ranges++;
    charge(s, inode, (struct cost){.space = SPACE_PREALLOCATION});
    return record_insert(s, DB_ORPHANS, range_key(key, inode, range.end),
                         record_val(value, sizeof value));
}

static int remove_range(struct store *s, struct inode *inode, struct extent range)
{
    uint8_t key[KEY_SIZE], value[VALUE_SIZE] = {RECORD_VERSION};
    record_key_u64(value + 1, range.start);
    inode->preallocated.ranges--;
    refund(s, inode, (struct cost){.space = SPACE_PREALLOCATION});
    return record_remove(s, DB_ORPHANS, range_key(key, inode, range.end),
                         record_val(value, sizeof value));
}

int preallocation_in_chunk(const struct store *s, MDB_txn *txn, const struct inode *inode,
                           uint64_t index, size_t *size)
{
    const uint64_t start = index * CHUNK_SIZE;
    struct extent range;
    int rc = preallocation_find(s, txn, inode, start, &range);
    *size = rc == 0 && range.start <= start ? MIN(range.end - start, CHUNK_SIZE) : 0;
    return rc == -ENOENT ? 0 : rc;
}

/* ---- counting the stored chunks ---- */

struct survey {
    struct extent extent; /* its end is lowered if the steps run out */
    uint64_t steps;
    struct cost stored;
    struct preallocation_plan *plan; /* NULL, or where the shared chunks are listed */
    struct extent zeroed;            /* shared chunks in it are not listed */
};

static void spend_steps(uint64_t *steps, uint64_t count)
{
    *steps -= MIN(*steps, count);
}

/* -ENOENT: the survey ends before this record. */
static int survey_chunk(const struct store *s, MDB_txn *txn, struct chunk_position at,
                        const struct record *chunk, struct survey *y)
{
    const uint64_t start = at.index * CHUNK_SIZE;
    if (y->steps == 0 && start > y->extent.start)
        y->extent.end = MIN(y->extent.end, start);
    if (start >= y->extent.end)
        return -ENOENT;
    spend_steps(&y->steps, 1);
    bool is_stale;
    int rc = stale_covers(s, txn, at.data, at.index, chunk->slot, &is_stale);
    if (rc || is_stale)
        return rc;
    struct chunk_reference shared;
    bool is_shared = chunk_reference_decode(chunk->bytes, chunk->size, &shared);
    uint64_t size = is_shared ? shared.size : chunk_data_size(chunk->bytes, chunk->size);
    if (size == 0 || size > CHUNK_SIZE)
        return -EBADMSG;
    y->stored = plus(y->stored, cost_of(overlap((struct extent){start, start + size}, y->extent)));
    bool is_zeroed = y->zeroed.start <= start && start + size <= y->zeroed.end;
    if (is_shared && y->plan && !is_zeroed) {
        y->plan->shared[y->plan->shared_count++] = at.index;
        y->steps = y->plan->shared_count < ARRAY_COUNT(y->plan->shared) ? y->steps : 0;
    }
    return 0;
}

/* Adds to *@unused the cost of the bytes of `y->extent` that are not stored. */
static int survey(const struct store *s, MDB_txn *txn, uint64_t data, struct survey *y,
                  struct cost *unused)
{
    struct record_cursor cursor;
    if (y->extent.start >= y->extent.end)
        return 0;
    int rc = record_cursor_open(s, txn, DB_CHUNKS, &cursor);
    if (rc)
        return rc;
    uint8_t first[CHUNK_KEY_SIZE];
    record_key_u64(first, data);
    record_key_u64(first + 8, y->extent.start / CHUNK_SIZE);
    MDB_val key = record_val(first, sizeof first);
    for (MDB_cursor_op op = MDB_SET_RANGE; rc == 0; op = MDB_NEXT) {
        struct record chunk;
        rc = record_cursor_peek(s, &cursor, DB_CHUNKS, &key, &chunk, op);
        if (rc == 0 && key.mv_size != CHUNK_KEY_SIZE)
            rc = -EBADMSG;
        if (rc)
            break;
        const struct chunk_position at = record_key_read_position(key);
        rc = at.data == data ? survey_chunk(s, txn, at, &chunk, y) : -ENOENT;
    }
    record_cursor_close(&cursor);
    if (rc != -ENOENT)
        return rc;
    *unused = plus(*unused, minus(cost_of(y->extent), y->stored));
    return 0;
}

int preallocation_unused(const struct store *s, MDB_txn *txn, const struct inode *inode,
                         struct extent e, struct cost *unused)
{
    struct extent range = {.end = e.start};
    int rc = 0;
    *unused = (struct cost){};
    while (rc == 0 && range.end < e.end) {
        rc = preallocation_find(s, txn, inode, range.end, &range);
        struct survey y = {.extent = overlap(range, e), .steps = UINT64_MAX};
        if (rc == 0)
            rc = survey(s, txn, inode->data, &y, unused);
    }
    return rc == -ENOENT ? 0 : rc;
}

bool preallocation_is_consistent(const struct store *s, MDB_txn *txn, const struct inode *inode)
{
    const struct preallocated *recorded = &inode->preallocated;
    struct extent range = {};
    uint64_t count = 0;
    int rc;
    for (uint64_t end = 0; (rc = preallocation_find(s, txn, inode, end, &range)) == 0; count++) {
        if (range.start < end || range.start % CHUNK_SIZE || range.start >= range.end)
            return false;
        end = range.end;
    }
    struct cost unused;
    if (rc != -ENOENT || count != recorded->ranges ||
        preallocation_unused(s, txn, inode, (struct extent){0, INT64_MAX}, &unused))
        return false;
    unused.space += count * SPACE_PREALLOCATION;
    if (inode->attr.nlink == 0 && count > 0) /* see preallocation_remove_some() */
        return unused.blocks <= recorded->cost.blocks && unused.space <= recorded->cost.space;
    return unused.blocks == recorded->cost.blocks && unused.space == recorded->cost.space;
}

/* ---- changes of the data ---- */

int preallocation_before_change(struct store *s, const struct inode *inode, struct extent e,
                                struct data_change *change)
{
    change->chunks = extent_of_chunks(e);
    return preallocation_unused(s, s->txn, inode, change->chunks, &change->unused);
}

int preallocation_after_change(struct store *s, struct inode *inode,
                               const struct data_change *change)
{
    struct cost unused;
    int rc = preallocation_unused(s, s->txn, inode, change->chunks, &unused);
    if (rc)
        return rc;
    refund(s, inode, change->unused);
    charge(s, inode, unused);
    return 0;
}

/* The space that writing the stored chunk @index again would take. */
static int add_rewrite(struct store *s, const struct inode *inode, uint64_t index, uint64_t *growth)
{
    uint64_t more = 0;
    int rc = chunk_growth(s, inode->data, index * CHUNK_SIZE, 1, &more);
    *growth += more;
    return rc;
}

int preallocation_add_kept(struct store *s, const struct inode *inode, struct extent e,
                           uint64_t *growth)
{
    for (uint64_t index = e.start / CHUNK_SIZE;; index++) {
        size_t size;
        int rc = chunk_next(s, s->txn, inode->data, &index, &size);
        if (rc || index * CHUNK_SIZE >= e.end)
            return rc == -ENOENT ? 0 : rc;
        rc = add_rewrite(s, inode, index, growth);
        if (rc)
            return rc;
    }
}

/* ---- changes of the ranges ---- */

/* Extends the plan up to the next range, and over that range. Spends the steps of @r. */
static int extend_plan(struct store *s, const struct inode *inode, struct preallocation_request *r,
                       struct preallocation_plan *plan)
{
    const uint64_t end = r->extent.end;
    struct extent next;
    int rc = preallocation_find(s, s->txn, inode, plan->range.end, &next);
    if (rc && rc != -ENOENT)
        return rc;
    bool meets_next = rc == 0 && next.start <= end;
    struct survey y = {.extent = {plan->range.end, meets_next ? next.start : end},
                       .steps = r->steps,
                       .plan = plan,
                       .zeroed = r->zeroed};
    rc = survey(s, s->txn, inode->data, &y, &plan->cost);
    r->steps = y.steps;
    spend_steps(&r->steps, STEPS_PER_DELETION);
    plan->range.end = meets_next && y.extent.end == next.start ? next.end : y.extent.end;
    return rc;
}

int preallocation_plan(struct store *s, const struct inode *inode, struct preallocation_request r,
                       struct preallocation_plan *plan)
{
    const uint64_t start = chunk_start(r.extent.start);
    struct extent first;
    int rc = preallocation_find(s, s->txn, inode, start ? start - 1 : 0, &first);
    if (rc && rc != -ENOENT)
        return rc;
    bool continues_range = rc == 0 && first.start <= start;
    *plan = (struct preallocation_plan){.range = continues_range ? first
                                                                 : (struct extent){start, start}};
    for (rc = 0; rc == 0 && plan->range.end < r.extent.end && r.steps > 0;)
        rc = extend_plan(s, inode, &r, plan);
    plan->growth = plan->cost.space + (continues_range ? 0 : SPACE_PREALLOCATION);
    for (uint32_t i = 0; rc == 0 && i < plan->shared_count; i++)
        rc = add_rewrite(s, inode, plan->shared[i], &plan->growth);
    return rc;
}

static int unshare_chunk(struct store *s, struct inode *inode, uint64_t index)
{
    uint8_t bytes[CHUNK_SIZE];
    size_t size;
    int rc = chunk_read_for_copy(s, (struct chunk_source){s, inode->data, index}, bytes, &size);
    if (rc < 0)
        return rc;
    return rc ? chunk_write_lost(s, inode->data, index * CHUNK_SIZE, size, &inode->attr.blocks)
              : chunk_write(s, inode->data, index * CHUNK_SIZE, bytes, size, &inode->attr.blocks);
}

int preallocation_add(struct store *s, struct inode *inode, const struct preallocation_plan *plan)
{
    struct extent old;
    int rc;
    while ((rc = preallocation_find(s, s->txn, inode, plan->range.start, &old)) == 0 &&
           old.end <= plan->range.end) {
        rc = remove_range(s, inode, old);
        if (rc)
            return rc;
    }
    if (rc && rc != -ENOENT)
        return rc;
    charge(s, inode, plan->cost);
    rc = insert_range(s, inode, plan->range);
    for (uint32_t i = 0; rc == 0 && i < plan->shared_count; i++)
        rc = unshare_chunk(s, inode, plan->shared[i]);
    return rc;
}

/* Takes `y->extent` out of @range. */
static int cut_range(struct store *s, struct inode *inode, struct extent range, struct survey *y)
{
    struct cost unused = {};
    int rc = survey(s, s->txn, inode->data, y, &unused);
    if (rc)
        return rc;
    refund(s, inode, unused);
    rc = remove_range(s, inode, range);
    if (rc == 0)
        rc = insert_range(s, inode, (struct extent){range.start, y->extent.start});
    if (rc == 0)
        rc = insert_range(s, inode, (struct extent){y->extent.end, range.end});
    /* preallocation_remove_some() may have left the space of other ranges for the last one. */
    if (inode->attr.nlink == 0 && inode->preallocated.ranges == 0)
        refund(s, inode, inode->preallocated.cost);
    return rc;
}

/* Removes ranges without counting their chunks, while *@deletions remain. */
static int remove_all(struct store *s, struct inode *inode, uint64_t *deletions)
{
    for (; *deletions > 0 && inode->preallocated.ranges > 0; --*deletions) {
        struct extent range;
        int rc = preallocation_find(s, s->txn, inode, 0, &range);
        if (rc == 0)
            rc = remove_range(s, inode, range);
        if (rc)
            return rc == -ENOENT ? -EIO : rc; /* the store contradicts itself */
    }
    if (inode->preallocated.ranges == 0)
        refund(s, inode, inode->preallocated.cost);
    return 0;
}

int preallocation_release(struct store *s, struct inode *inode, struct extent e, uint64_t steps)
{
    uint64_t deletions = steps / STEPS_PER_DELETION;
    if (e.start == 0 && e.end == INT64_MAX && inode->preallocated.ranges <= deletions)
        return remove_all(s, inode, &deletions);
    for (;;) {
        struct extent range;
        int rc = preallocation_find(s, s->txn, inode, e.start, &range);
        if (rc)
            return rc == -ENOENT ? 0 : rc;
        struct survey y = {.extent = overlap(range, e), .steps = steps};
        y.extent.end = range.end > e.end ? chunk_start(e.end) : range.end;
        if (y.extent.start >= y.extent.end)
            return 0;
        if (steps == 0)
            return 1;
        rc = cut_range(s, inode, range, &y);
        if (rc)
            return rc;
        steps = y.steps;
        spend_steps(&steps, STEPS_PER_DELETION);
    }
}

int preallocation_remove_some(struct store *s, struct inode *inode)
{
    return remove_all(s, inode, &s->deletions_left);
}
