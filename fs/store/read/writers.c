#include "fs/store/read/writers.h"

#include <errno.h>

#include "base/cursor.h"
#include "fs/store/records/kind_key.h"

enum { RECORD_VERSION = 1 };

static uint32_t index_of(const struct node_set *set, uint64_t node)
{
    uint32_t i = 0;
    while (i < set->count && set->nodes[i] != node)
        i++;
    return i;
}

bool node_set_has(const struct node_set *set, uint64_t node)
{
    return index_of(set, node) < set->count;
}

bool node_set_add(struct node_set *set, uint64_t node)
{
    if (node_set_has(set, node) || set->count == SESSIONS_MAX)
        return false;
    set->nodes[set->count++] = node;
    return true;
}

bool node_set_remove(struct node_set *set, uint64_t node)
{
    uint32_t i = index_of(set, node);
    if (i == set->count)
        return false;
    set->nodes[i] = set->nodes[--set->count];
    return true;
}

static int decode(MDB_val value, struct node_set *set)
{
    struct cursor c = cursor_of(value.mv_data, value.mv_size);
    if (cursor_u8(&c) != RECORD_VERSION || c.left % 8 != 0 || c.left > sizeof set->nodes)
        return -EBADMSG;
    for (set->count = 0; c.left > 0; set->count++)
        set->nodes[set->count] = cursor_u64(&c);
    return 0;
}

int writers_get(const struct store *s, MDB_txn *txn, uint64_t ino, struct node_set *set)
{
    uint8_t key[KIND_KEY_SIZE];
    MDB_val value;
    set->count = 0;
    int rc = record_get(s, txn, DB_ORPHANS, kind_key(key, KIND_WRITERS, ino), &value);
    if (rc)
        return rc == -ENOENT ? 0 : rc;
    return decode(value, set);
}

int writers_read(const struct store_reader *r, uint64_t ino, struct node_set *set)
{
    return writers_get(r->s, r->txn, ino, set);
}

int writers_seek(const struct store *s, MDB_txn *txn, uint64_t *ino, struct node_set *set)
{
    MDB_val value;
    int rc = kind_key_seek(s, txn, KIND_WRITERS, ino, &value);
    return rc ? rc : decode(value, set);
}

int writers_put(struct store *s, uint64_t ino, const struct node_set *set)
{
    uint8_t key_bytes[KIND_KEY_SIZE], bytes[1 + sizeof set->nodes];
    MDB_val key = kind_key(key_bytes, KIND_WRITERS, ino), old;
    if (set->count == 0) {
        int rc = record_get(s, s->txn, DB_ORPHANS, key, &old);
        return rc ? rc : record_remove(s, DB_ORPHANS, key, old);
    }
    struct writer w = writer_of(bytes, sizeof bytes);
    write_u8(&w, RECORD_VERSION);
    for (uint32_t i = 0; i < set->count; i++)
        write_u64(&w, set->nodes[i]);
    return record_put(s, DB_ORPHANS, key, record_val(bytes, w.size));
}
