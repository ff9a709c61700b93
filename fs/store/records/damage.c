#include "fs/store/records/damage.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "fs/store/records/chunk_reference.h"
#include "fs/store/records/past.h"
#include "fs/store/records/record.h"

struct damage {
    _Atomic uint64_t count, total;
    pthread_mutex_t lock;
    char first[DAMAGE_TEXT_SIZE];
    struct damaged records[DAMAGED_MAX]; /* each once */
    uint32_t record_count;
    bool has_other; /* damage outside of records, or in more than DAMAGED_MAX */
    struct lost_set *lost;
};

struct damage *damage_new(void)
{
    struct damage *d = calloc(1, sizeof *d);
    if (!d || !(d->lost = lost_set_new())) {
        free(d);
        return NULL;
    }
    pthread_mutex_init(&d->lock, NULL);
    return d;
}

void damage_free(struct damage *d)
{
    if (!d)
        return;
    pthread_mutex_destroy(&d->lock);
    lost_set_free(d->lost);
    free(d);
}

static void note_locked(struct damage *d, const char *text)
{
    if (atomic_load(&d->count) == 0)
        snprintf(d->first, sizeof d->first, "%s", text);
    atomic_fetch_add(&d->count, 1);
    atomic_fetch_add(&d->total, 1);
}

static void forget_locked(struct damage *d)
{
    d->first[0] = '\0';
    d->record_count = 0;
    d->has_other = false;
    atomic_store(&d->count, 0);
}

void damage_note_text(const struct store *s, const char *text)
{
    struct damage *d = s->damage;
    pthread_mutex_lock(&d->lock);
    d->has_other = true;
    note_locked(d, text);
    pthread_mutex_unlock(&d->lock);
}

static void describe_live(enum db db, MDB_val key, char text[DAMAGE_TEXT_SIZE])
{
    static const char *const names[DB_COUNT] = {
        [DB_META] = "the filesystem's global metadata",
        [DB_INODES] = "inode",
        [DB_DIRENTS] = "an entry of directory",
        [DB_COOKIES] = "an entry (by cookie) of directory",
        [DB_CHUNKS] = "file data",
        [DB_XATTRS] = "an extended attribute of inode",
        [DB_ORPHANS] = "an orphan record",
        [DB_SESSIONS] = "the session of node",
        [DB_STALE] = "a truncation record of data",
        [DB_LOCKS] = "the locks of inode",
    };
    bool has_number = key.mv_size >= 8 && db != DB_META && db != DB_ORPHANS;
    if (db == DB_CHUNKS && key.mv_size == CHUNK_KEY_SIZE)
        snprintf(text, DAMAGE_TEXT_SIZE, "%s: chunk %" PRIu64 " of data %" PRIu64, names[db],
                 record_key_read_u64((const uint8_t *)key.mv_data + 8),
                 record_key_read_u64(key.mv_data));
    else if (has_number)
        snprintf(text, DAMAGE_TEXT_SIZE, "%s %" PRIu64, names[db],
                 record_key_read_u64(key.mv_data));
    else
        snprintf(text, DAMAGE_TEXT_SIZE, "%s", names[db]);
}

bool damage_is_in_snapshot(enum db db, MDB_val key)
{
    const uint8_t *bytes = key.mv_data;
    if (db == DB_CHUNKS && key.mv_size == CHUNK_KEY_SIZE)
        return record_key_read_u64(bytes) == SAVED_CHUNKS_ID;
    return db == DB_HISTORY && key.mv_size > 8 && bytes[0] >= HISTORY_TOTALS &&
           bytes[0] <= HISTORY_INDEX;
}

void damage_describe(enum db db, MDB_val key, char text[DAMAGE_TEXT_SIZE])
{
    const uint8_t *bytes = key.mv_data;
    if (!damage_is_in_snapshot(db, key)) {
        describe_live(db, key, text);
        return;
    }
    uint64_t last = record_key_read_u64(bytes + key.mv_size - 8);
    if (db == DB_CHUNKS && (last & SHARED_FROM_LIVE)) {
        snprintf(text, DAMAGE_TEXT_SIZE, "file data that copies share (shared chunk %" PRIu64 ")",
                 last & ~SHARED_FROM_LIVE);
    } else if (db == DB_CHUNKS) {
        snprintf(text, DAMAGE_TEXT_SIZE, "file data that a snapshot keeps (saved chunk %" PRIu64 ")",
                 last);
    } else if (bytes[0] == HISTORY_VERSION && bytes[1] < DB_COUNT &&
               key.mv_size > VERSION_HEAD + VERSION_TAIL) {
        char record[DAMAGE_TEXT_SIZE];
        MDB_val live = record_val(bytes + VERSION_HEAD, key.mv_size - VERSION_HEAD - VERSION_TAIL);
        describe_live((enum db)bytes[1], live, record);
        snprintf(text, DAMAGE_TEXT_SIZE, "%.100s in the snapshot of slot %" PRIu64, record, last);
    } else {
        snprintf(text, DAMAGE_TEXT_SIZE, "a record of the table of snapshots");
    }
}

static bool is_same(const struct damaged *a, const struct damaged *b)
{
    return a->db == b->db && a->key_size == b->key_size && memcmp(a->key, b->key, a->key_size) == 0;
}

/* The place of @record in the list, or where the list ends. Under the lock. */
static uint32_t find(const struct damage *d, const struct damaged *record)
{
    uint32_t i = 0;
    while (i < d->record_count && !is_same(&d->records[i], record))
        i++;
    return i;
}

int damage_note(const struct store *s, enum db db, MDB_val key)
{
    struct damage *d = s->damage;
    struct damaged record = {.db = db, .key_size = (uint16_t)key.mv_size};
    bool is_record = key.mv_size > 0 && key.mv_size <= DAMAGED_KEY_MAX;
    if (is_record)
        memcpy(record.key, key.mv_data, key.mv_size);
    char text[DAMAGE_TEXT_SIZE];
    damage_describe(db, key, text);
    pthread_mutex_lock(&d->lock);
    uint32_t at = find(d, &record);
    if (is_record && at == d->record_count && at < DAMAGED_MAX)
        d->records[d->record_count++] = record;
    else if (!is_record || at == d->record_count)
        d->has_other = true;
    note_locked(d, text);
    pthread_mutex_unlock(&d->lock);
    return -EBADMSG;
}

int damage_note_data(const struct store *s, MDB_val key)
{
    if (s->is_light || key.mv_size != CHUNK_KEY_SIZE)
        return damage_note(s, DB_CHUNKS, key);
    lost_set_add(s->damage->lost, record_key_read_position(key));
    return -EBADMSG;
}

struct lost_set *damage_lost_chunks(const struct store *s)
{
    return s->damage->lost;
}

struct damaged damage_of_chunk(struct chunk_position chunk)
{
    struct damaged record = {.db = DB_CHUNKS, .key_size = CHUNK_KEY_SIZE};
    record_key_u64(record.key, chunk.data);
    record_key_u64(record.key + 8, chunk.index);
    return record;
}

void damage_mend(const struct store *s, const struct damaged *record)
{
    struct damage *d = s->damage;
    if (record->db == DB_CHUNKS && record->key_size == CHUNK_KEY_SIZE)
        lost_set_remove(d->lost, record_key_read_position(record_val(record->key, CHUNK_KEY_SIZE)));
    pthread_mutex_lock(&d->lock);
    uint32_t at = find(d, record);
    if (at < d->record_count)
        d->records[at] = d->records[--d->record_count];
    if (d->record_count == 0 && !d->has_other)
        forget_locked(d);
    pthread_mutex_unlock(&d->lock);
}

bool store_damaged(const struct store *s, struct damaged *record)
{
    struct damage *d = s->damage;
    if (atomic_load(&d->count) == 0)
        return false;
    pthread_mutex_lock(&d->lock);
    bool is_there = d->record_count > 0 && !d->has_other;
    if (is_there)
        *record = d->records[0];
    pthread_mutex_unlock(&d->lock);
    return is_there;
}

void damage_forget(struct store *s)
{
    pthread_mutex_lock(&s->damage->lock);
    forget_locked(s->damage);
    pthread_mutex_unlock(&s->damage->lock);
    lost_set_clear(s->damage->lost);
}

bool store_damage(const struct store *s, struct store_damage *damage)
{
    struct damage *d = s->damage;
    const struct lost_totals lost = lost_set_totals(d->lost);
    *damage = (struct store_damage){.count = atomic_load(&d->count) + lost.found};
    damage->total = atomic_load(&d->total) + lost.found_total;
    if (damage->count == 0)
        return false;
    if (damage->count == lost.found) {
        const struct damaged first = damage_of_chunk(lost.first);
        damage_describe(DB_CHUNKS, record_val(first.key, first.key_size), damage->first);
        return true;
    }
    pthread_mutex_lock(&d->lock);
    snprintf(damage->first, sizeof damage->first, "%s", d->first);
    pthread_mutex_unlock(&d->lock);
    return true;
}

bool store_is_unsound(const struct store *s)
{
    return atomic_load(&s->damage->count) > 0;
}
