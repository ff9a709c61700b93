#include "fs/store/maintenance/audit.h"

#include <errno.h>
#include <string.h>

#include "fs/store/chunk.h"
#include "fs/store/digest.h"
#include "fs/store/lmdb/cold_pages.h"
#include "fs/store/lmdb/guard.h"
#include "fs/store/maintenance/damaged_files.h"
#include "fs/store/maintenance/recheck.h"
#include "fs/store/records/damage.h"
#include "fs/store/records/record.h"

struct audit {
    const struct store *s;
    MDB_txn *txn;
    const _Atomic bool *is_cancelled;
    uint64_t file_size_max;
    bool reads_data;
    uint64_t sum[2];
    uint64_t lost_chunks;
    struct lost_set *lost; /* unlike the store's set, it is not changed by repairs */
};

static bool must_stop(const struct audit *a)
{
    return atomic_load(a->is_cancelled) || atomic_load(&a->s->importing) ||
           store_file_size(a->s) > a->file_size_max;
}

static int add_next_hash(struct audit *a, struct record_cursor *cursor, enum db db)
{
    MDB_val key;
    struct record r;
    int rc = record_cursor_peek(a->s, cursor, db, &key, &r, MDB_NEXT);
    if (rc == 0 && !(db == DB_SESSIONS && meta_is_key(key.mv_data, key.mv_size)))
        term_add(a->sum, r.term);
    return rc;
}

static int add_next_value(struct audit *a, struct record_cursor *cursor, enum db db)
{
    MDB_val key, value;
    int rc = record_cursor_get(a->s, cursor, db, &key, &value, MDB_NEXT);
    if (rc == 0 && db == DB_CHUNKS && chunk_verify(a->s, key, value) != 0) {
        if (!chunk_is_lost(a->s, value))
            return -EBADMSG;
        lost_set_add(a->lost, record_key_read_position(key));
        a->lost_chunks++;
    }
    if (rc == 0)
        digest_add(a->sum, db, key, value);
    return rc;
}

static int add_all(struct audit *a, enum db db)
{
    struct record_cursor cursor;
    int rc = record_cursor_open(a->s, a->txn, db, &cursor);
    if (rc)
        return rc;
    while (rc == 0)
        rc = must_stop(a)    ? -ECANCELED
             : a->reads_data ? add_next_value(a, &cursor, db)
                             : add_next_hash(a, &cursor, db);
    record_cursor_close(&cursor);
    return rc == -ENOENT ? 0 : rc;
}

int audit_sum(const struct store *s, const uint64_t sum[2], const struct meta *meta)
{
    if (memcmp(sum, meta->sum, sizeof meta->sum) == 0)
        return 0;
    damage_note_text(s, "records that are outdated or missing");
    return -EBADMSG;
}

static int compare(struct audit *a)
{
    struct meta meta;
    guard_begin(a->txn);
    int rc = store_meta_read(a->s, a->txn, &meta);
    for (int db = DB_META + 1; rc == 0 && db < DB_COUNT; db++)
        rc = add_all(a, (enum db)db);
    return rc ? rc : audit_sum(a->s, a->sum, &meta);
}

int store_audit(struct store *s, const _Atomic bool *is_cancelled)
{
    struct store_reader *reader;
    int rc = store_look(s, &reader);
    if (rc)
        return rc;
    struct audit a = {.s = s,
                      .txn = reader->txn,
                      .is_cancelled = is_cancelled,
                      .file_size_max = store_file_size(s) + store_import_reserve(s->state_dir) / 2};
    struct cold_pages cold;
    cold_pages_begin(&cold, s->env, s->map);
    rc = compare(&a);
    cold_pages_end(&cold);
    store_look_end(reader);
    return rc;
}

int audit_before_export(struct store *s, const _Atomic bool *is_cancelled, struct view *v)
{
    if (s->is_light)
        return -EREMOTE;
    struct pages_found found = {0};
    int rc = store_recheck(s, is_cancelled, &found);
    if (rc == -EBADMSG)
        damage_note_text(s, found.problem);
    if (rc == -ECANCELED && !atomic_load(is_cancelled))
        rc = -EBUSY; /* the store is being replaced */
    return rc ? rc : view_open_latest(v, s);
}

int audit_after_export(const struct view *v, const _Atomic bool *is_cancelled,
                       struct audit_losses *losses)
{
    struct audit a = {.s = v->source.s,
                      .txn = v->source.txn,
                      .is_cancelled = is_cancelled,
                      .file_size_max = UINT64_MAX,
                      .reads_data = true,
                      .lost = lost_set_new()};
    struct store_reader reader = {.s = v->borrowed, .txn = a.txn, .is_open = true};
    int rc = a.lost ? compare(&a) : -ENOMEM;
    if (rc == 0 && a.lost_chunks > 0)
        rc = lost_set_totals(a.lost).count < a.lost_chunks
                 ? 1
                 : damaged_files_exist(&reader, a.lost, is_cancelled);
    *losses = (struct audit_losses){a.lost_chunks, rc > 0};
    lost_set_free(a.lost);
    return rc < 0 ? rc : 0;
}
