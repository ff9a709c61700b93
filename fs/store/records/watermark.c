#include "fs/store/records/watermark.h"

#include "fs/store/records/record.h"

static bool is_within(uint64_t number, uint64_t first, uint64_t count)
{
    return number >= first && number - first < count;
}

static bool is_new_change(const struct watermark *w, uint64_t position)
{
    uint64_t generation = (position - 1) / TERM_CHANGES_MAX;
    for (uint32_t i = 0; i < w->range_count; i++)
        if (w->ranges[i].generation == generation)
            return position - generation * TERM_CHANGES_MAX > w->ranges[i].changes;
    return generation > w->last_generation;
}

bool watermark_is_new_id(const struct watermark *w, uint64_t id)
{
    if (id & DATA_ID_OF_CHANGE)
        return is_new_change(w, id & ~DATA_ID_OF_CHANGE);
    for (uint32_t i = 0; i < w->range_count; i++)
        if (is_within(id, w->ranges[i].ino, w->ranges[i].count))
            return true;
    return id >= w->next_ino;
}

static bool is_new_cookie(const struct watermark *w, uint64_t cookie)
{
    for (uint32_t i = 0; i < w->range_count; i++)
        if (is_within(cookie, w->ranges[i].cookie, w->ranges[i].count))
            return true;
    return cookie >= w->next_cookie;
}

bool watermark_is_new(const struct watermark *w, enum db db, MDB_val key)
{
    const uint8_t *bytes = key.mv_data;
    if (watermark_is_new_id(w, record_key_read_u64(bytes)))
        return true;
    if (db == DB_COOKIES && key.mv_size == 16)
        return is_new_cookie(w, record_key_read_u64(bytes + 8));
    return db == DB_STALE && key.mv_size == 16 && record_key_read_u64(bytes + 8) > w->slot;
}

void watermark_encode(const struct watermark *w, struct writer *to)
{
    write_u64(to, w->slot);
    write_u64(to, w->next_ino);
    write_u64(to, w->next_cookie);
    write_u64(to, w->last_generation);
    write_u8(to, (uint8_t)w->range_count);
    for (const struct unused_range *r = w->ranges; r < w->ranges + w->range_count; r++) {
        write_u64(to, r->ino);
        write_u64(to, r->cookie);
        write_u64(to, r->count);
        write_u64(to, r->generation);
        write_u64(to, r->changes);
    }
}

void watermark_decode(struct cursor *from, struct watermark *w)
{
    w->slot = cursor_u64(from);
    w->next_ino = cursor_u64(from);
    w->next_cookie = cursor_u64(from);
    w->last_generation = cursor_u64(from);
    w->range_count = cursor_u8(from);
    if (w->range_count > SESSIONS_MAX) {
        w->range_count = 0;
        from->failed = true;
    }
    for (struct unused_range *r = w->ranges; r < w->ranges + w->range_count; r++) {
        r->ino = cursor_u64(from);
        r->cookie = cursor_u64(from);
        r->count = cursor_u64(from);
        r->generation = cursor_u64(from);
        r->changes = cursor_u64(from);
    }
}
