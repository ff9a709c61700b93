#include "fs/store/records/journal.h"

#include <stdlib.h>
#include <string.h>

enum { FIRST_ROOM = 64 << 10 };

struct header {
    uint64_t delta;
    uint16_t db, key_size;
} __attribute__((packed));

void journal_free(struct journal *j)
{
    if (j)
        free(j->bytes);
    free(j);
}

void journal_invalidate(struct journal *j)
{
    j->is_valid = j->is_complete = false;
    j->size = j->batch_start = 0;
}

static bool grow(struct journal *j)
{
    size_t room = j->room ? 2 * j->room : FIRST_ROOM;
    uint8_t *bytes = realloc(j->bytes, room);
    if (!bytes)
        return false;
    j->bytes = bytes;
    j->room = room;
    return true;
}

void journal_add(struct journal *j, enum db db, MDB_val key, uint64_t old, uint64_t new)
{
    if (!j->is_valid || !journal_covers(db))
        return;
    struct header h = {.delta = new - old, .db = (uint16_t)db, .key_size = (uint16_t)key.mv_size};
    if (j->size + sizeof h + key.mv_size > j->room && !grow(j)) {
        journal_invalidate(j);
        return;
    }
    memcpy(j->bytes + j->size, &h, sizeof h);
    memcpy(j->bytes + j->size + sizeof h, key.mv_data, key.mv_size);
    j->size += sizeof h + key.mv_size;
}

bool journal_next(const struct journal *j, size_t *at, struct journal_entry *entry)
{
    if (*at >= j->size)
        return false;
    struct header h;
    memcpy(&h, j->bytes + *at, sizeof h);
    *entry = (struct journal_entry){
        .db = (enum db)h.db,
        .key = {.mv_size = h.key_size, .mv_data = j->bytes + *at + sizeof h},
        .delta = h.delta,
    };
    *at += sizeof h + h.key_size;
    return true;
}
