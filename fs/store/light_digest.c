#include "fs/store/light_digest.h"

#include <errno.h>
#include <string.h>

#include "base/clock.h"
#include "fs/store/digest.h"
#include "fs/store/records/chunk_stub.h"
#include "fs/store/records/damage.h"
#include "migrate/old_formats.h"

static const struct chunk_position scan_end = {UINT64_MAX, UINT64_MAX};

static bool is_complete(const struct meta *m)
{
    return m->is_light || !chunk_position_is_before(m->light.next, scan_end);
}

void light_digest_fold(const struct meta *m, uint64_t digest[2])
{
    digest[0] = digest[1] = 0;
    if (!is_complete(m))
        return;
    digest_fold(m, digest);
    term_add(digest, (struct term){{m->light.difference[0], m->light.difference[1]}});
}

bool light_digest_can_scan(const struct store *s)
{
    return old_format_has(s->membership.level, PART_LIGHT_DIGEST) && !is_complete(&s->meta) &&
           !store_is_unsound(s);
}

/* Returns -ENOENT if no chunk is left before @end. */
static int add_chunk(const struct store *s, struct record_cursor *cursor, MDB_cursor_op op,
                     struct chunk_position end, struct light_sum *sum)
{
    uint8_t bytes[CHUNK_KEY_SIZE];
    record_key_u64(bytes, sum->next.data);
    record_key_u64(bytes + 8, sum->next.index);
    MDB_val key = record_val(bytes, sizeof bytes);
    struct record chunk;
    int rc = record_cursor_peek(s, cursor, DB_CHUNKS, &key, &chunk, op);
    if (rc)
        return rc;
    if (key.mv_size != CHUNK_KEY_SIZE)
        return damage_note(s, DB_CHUNKS, key);
    struct chunk_position at = record_key_read_position(key);
    if (!chunk_position_is_before(at, end))
        return -ENOENT;
    term_add(sum->difference, chunk_stub_difference(key, &chunk));
    sum->next = (struct chunk_position){at.data, at.index + 1};
    return 0;
}

/* Extends @sum towards @end by up to @count chunks. It remains valid after an error. */
static int extend(const struct store *s, MDB_txn *txn, struct chunk_position end, uint64_t count,
                  struct light_sum *sum)
{
    struct record_cursor cursor;
    int rc = record_cursor_open(s, txn, DB_CHUNKS, &cursor);
    if (rc)
        return rc;
    for (uint64_t i = 0; rc == 0 && i < count; i++)
        rc = add_chunk(s, &cursor, i ? MDB_NEXT : MDB_SET_RANGE, end, sum);
    record_cursor_close(&cursor);
    if (rc != -ENOENT)
        return rc;
    sum->next = end;
    return 0;
}

int light_digest_scan(struct store *s, uint64_t count)
{
    int rc = extend(s, s->txn, scan_end, count, &s->meta.light);
    return rc == -EBADMSG ? 0 : rc;
}

int light_digest_step(struct store *s, uint64_t until_ns)
{
    for (int n = 0; n < LIGHT_SCAN_STEP && light_digest_can_scan(s); n += LIGHT_SCAN_PIECE) {
        int rc = light_digest_scan(s, LIGHT_SCAN_PIECE);
        if (rc || clock_now_ns() > until_ns)
            return rc;
    }
    return 0;
}

int light_digest_check(const struct store *s, MDB_txn *txn, const struct light_sum *sum)
{
    struct light_sum found = {.next = {0, 0}};
    int rc = extend(s, txn, sum->next, UINT64_MAX, &found);
    return rc == 0 && memcmp(&found, sum, sizeof found) != 0 ? -EBADMSG : rc;
}
