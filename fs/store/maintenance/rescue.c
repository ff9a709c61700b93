#include "fs/store/maintenance/rescue.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "fs/store/chunk.h"
#include "fs/store/maintenance/repair.h"
#include "fs/store/reader.h"
#include "fs/store/records/record.h"

/* A corrupt chunk. */
struct wanted {
    uint8_t head[CHUNK_HEAD_SIZE]; /* its hash and slot */
    struct chunk_position chunk;
    struct chunk_position source; /* in the old store */
    bool has_source;
};

/* Sorted by hash. */
struct wanted_list {
    struct wanted *of;
    size_t count;
};

/* Repairs @chunk with the data of @source in @old. A @head replaces that of @source. Returns 1 if
 * the chunk is repaired, 0 if @old lacks it, or -errno. */
static int copy_chunk(struct store *s, struct chunk_position chunk, struct store *old,
                      struct chunk_position source, const uint8_t *head)
{
    uint8_t value[CHUNK_HEAD_SIZE + CHUNK_SIZE];
    const struct damaged from = damage_of_chunk(source);
    const struct damaged to = damage_of_chunk(chunk);
    struct store_reader *reader;
    if (store_look(old, &reader))
        return 0;
    const int64_t size = store_record(reader, &from, value, sizeof value);
    store_look_end(reader);
    if (size <= CHUNK_HEAD_SIZE)
        return 0;
    if (head)
        memcpy(value, head, CHUNK_HEAD_SIZE);
    const int rc = store_repair(s, &to, value, (size_t)size);
    if (rc == -ESTALE)
        return 0;
    return rc ? rc : 1;
}

static int rescue_by_key(struct store *s, struct store *old)
{
    size_t count;
    struct chunk_position *chunks = lost_set_list(damage_lost_chunks(s), &count);
    int repaired = 0;
    for (size_t i = 0; repaired >= 0 && i < count; i++) {
        const int rc = copy_chunk(s, chunks[i], old, chunks[i], nullptr);
        repaired = rc < 0 ? rc : repaired + rc;
    }
    free(chunks);
    return repaired;
}

static int compare_hashes(const void *a, const void *b)
{
    static_assert(offsetof(struct wanted, head) == 0);
    return memcmp(a, b, CHUNK_HASH_SIZE);
}

static void add_if_corrupt(struct wanted_list *list, const struct store_reader *r,
                           struct chunk_position chunk)
{
    const struct damaged name = damage_of_chunk(chunk);
    struct record found;
    if (record_peek(r->s, r->txn, DB_CHUNKS, record_val(name.key, name.key_size), &found) ||
        found.size <= CHUNK_HEAD_SIZE)
        return;
    struct wanted *w = &list->of[list->count++];
    w->chunk = chunk;
    memcpy(w->head, found.bytes, CHUNK_HEAD_SIZE);
}

/* The caller frees list->of. */
static int list_corrupt(struct store *s, struct wanted_list *list)
{
    size_t count;
    struct chunk_position *chunks = lost_set_list(damage_lost_chunks(s), &count);
    if (count == 0)
        return 0;
    struct store_reader *reader;
    list->of = calloc(count, sizeof *list->of);
    const int rc = list->of ? store_look(s, &reader) : -ENOMEM;
    if (rc == 0) {
        for (size_t i = 0; i < count; i++)
            add_if_corrupt(list, reader, chunks[i]);
        store_look_end(reader);
        qsort(list->of, list->count, sizeof *list->of, compare_hashes);
    }
    free(chunks);
    return rc;
}

/* Makes the chunk @key the source of all that have its @hash, if its data is intact. */
static void offer(struct wanted_list *list, const struct store_reader *r, MDB_val key,
                  const uint8_t *hash)
{
    struct wanted *w = bsearch(hash, list->of, list->count, sizeof *w, compare_hashes);
    MDB_val value;
    if (!w || w->has_source || record_get(r->s, r->txn, DB_CHUNKS, key, &value) ||
        chunk_verify(r->s, key, value))
        return;
    while (w > list->of && compare_hashes(w - 1, w) == 0)
        w--;
    for (const struct wanted *first = w;
         w < list->of + list->count && compare_hashes(first, w) == 0; w++) {
        w->source = record_key_read_position(key);
        w->has_source = true;
    }
}

/* Reads the heads of all chunks once, and skips the corrupt ones. */
static void find_sources(struct wanted_list *list, const struct store_reader *r)
{
    struct record_cursor cursor;
    if (record_cursor_open(r->s, r->txn, DB_CHUNKS, &cursor))
        return;
    for (uint64_t left = record_count(r->s, r->txn, DB_CHUNKS); left > 0; left--) {
        MDB_val key;
        struct record chunk;
        if (record_cursor_peek(r->s, &cursor, DB_CHUNKS, &key, &chunk, MDB_NEXT) == 0 &&
            key.mv_size == CHUNK_KEY_SIZE && chunk.size > CHUNK_HEAD_SIZE)
            offer(list, r, key, chunk.bytes);
    }
    record_cursor_close(&cursor);
}

static int rescue_by_hash(struct store *s, struct store *old)
{
    struct wanted_list list = {};
    struct store_reader *reader;
    int repaired = list_corrupt(s, &list);
    if (list.count > 0 && store_look(old, &reader) == 0) {
        find_sources(&list, reader);
        store_look_end(reader);
    }
    for (size_t i = 0; repaired >= 0 && i < list.count; i++) {
        const struct wanted *w = &list.of[i];
        const int rc = w->has_source ? copy_chunk(s, w->chunk, old, w->source, w->head) : 0;
        repaired = rc < 0 ? rc : repaired + rc;
    }
    free(list.of);
    return repaired;
}

int rescue_lost_chunks(struct store *s, struct store *old)
{
    const int by_key = rescue_by_key(s, old);
    if (by_key < 0)
        return by_key;
    const int by_hash = rescue_by_hash(s, old);
    return by_hash < 0 ? by_hash : by_key + by_hash;
}

bool rescue_is_incomplete(const struct store *s, const struct store *old)
{
    size_t count;
    struct chunk_position *chunks = lost_set_list(damage_lost_chunks(s), &count);
    bool is_incomplete = count < lost_set_totals(damage_lost_chunks(s)).count; /* no memory */
    for (size_t i = 0; !is_incomplete && i < count; i++)
        is_incomplete = !lost_set_has(damage_lost_chunks(old), chunks[i]);
    free(chunks);
    return is_incomplete;
}
