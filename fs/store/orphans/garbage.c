#include "fs/store/orphans/garbage.h"

#include <errno.h>

#include "base/assert.h"
#include "base/cursor.h"

int garbage_put(struct store *s, enum orphan_kind kind, uint64_t number, const uint64_t *numbers,
                uint32_t count, bool is_new)
{
    uint8_t key[KIND_KEY_SIZE], value[1 + 8 * GARBAGE_NUMBERS_MAX];
    struct writer w = writer_of(value, sizeof value);
    write_u8(&w, ORPHAN_VERSION);
    for (uint32_t i = 0; i < count; i++)
        write_u64(&w, numbers[i]);
    ASSERT(!w.failed);
    if (is_new)
        s->meta.garbage++;
    return record_put(s, DB_ORPHANS, kind_key(key, kind, number), record_val(value, w.size));
}

int garbage_set(struct store *s, enum orphan_kind kind, uint64_t number, const uint64_t *numbers,
                uint32_t count)
{
    uint8_t key[KIND_KEY_SIZE];
    MDB_val value;
    int rc = record_get(s, s->txn, DB_ORPHANS, kind_key(key, kind, number), &value);
    if (rc && rc != -ENOENT)
        return rc;
    return garbage_put(s, kind, number, numbers, count, rc == -ENOENT);
}

int garbage_decode(MDB_val value, uint64_t *numbers, uint32_t count)
{
    struct cursor c = cursor_of(value.mv_data, value.mv_size);
    if (cursor_u8(&c) != ORPHAN_VERSION)
        return -EBADMSG;
    for (uint32_t i = 0; i < count; i++)
        numbers[i] = cursor_u64(&c);
    return cursor_done(&c) ? 0 : -EBADMSG;
}

int garbage_first(struct store *s, enum orphan_kind kind, uint64_t *number, uint64_t *numbers,
                  uint32_t count)
{
    MDB_val value = {};
    *number = 0;
    int rc = kind_key_seek(s, s->txn, kind, number, &value);
    return rc ? rc : garbage_decode(value, numbers, count);
}

int garbage_note(struct store *s, enum orphan_kind kind, uint64_t number_max, bool *exists)
{
    MDB_val value = {};
    uint64_t number = 0;
    int rc = kind_key_seek(s, s->txn, kind, &number, &value);
    *exists |= rc == 0 && number <= number_max;
    return rc == -ENOENT ? 0 : rc;
}

int garbage_remove(struct store *s, enum orphan_kind kind, uint64_t number)
{
    uint8_t bytes[KIND_KEY_SIZE];
    MDB_val key = kind_key(bytes, kind, number), value;
    int rc = record_get(s, s->txn, DB_ORPHANS, key, &value);
    if (rc)
        return rc;
    ASSERT(s->meta.garbage > 0);
    s->meta.garbage--;
    return record_remove(s, DB_ORPHANS, key, value);
}
