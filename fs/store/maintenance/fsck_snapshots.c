#include "fs/store/maintenance/fsck_snapshots.h"

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <xxhash.h>

#include "fs/store/maintenance/fsck_shared.h"
#include "fs/store/records/damage.h"
#include "fs/store/space.h"
#include "fs/store/versions.h"

enum { HISTORY_KINDS = 16 }; /* from HISTORY_TOTALS on */

struct recount {
    struct tree_snapshot_totals totals;
    uint64_t versions;
    uint64_t saved_chunk_sum; /* of the hashes of the numbers that versions refer to */
};

void fsck_snapshot_problem(const struct snapshot_check *k, const struct tree_snapshot *t,
                           const char *format, ...)
{
    char text[640];
    int size = snprintf(text, sizeof text, "snapshots: ");
    if (t)
        size = snprintf(text, sizeof text, "%ssnapshot '%s': ", t->is_deleted ? "deleted " : "",
                        t->name);
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text + size, sizeof text - (size_t)size, format, arguments);
    va_end(arguments);
    if (k->fsck->problems++ < FSCK_SAID_MAX)
        k->fsck->say(k->fsck->context, text);
}

static void compare(const struct snapshot_check *k, const struct tree_snapshot *t, const char *what,
                    uint64_t found, uint64_t recorded)
{
    if (found != recorded)
        fsck_snapshot_problem(k, t, "%s: %" PRIu64 " found, %" PRIu64 " recorded", what, found,
                              recorded);
}

static uint64_t hash_of(uint64_t number)
{
    return XXH3_64bits(&number, sizeof number);
}

/* ---- each snapshot ---- */

/* Returns NULL, or what is wrong with the version that the index lists as @e. */
static const char *check_version(const struct snapshot_check *k, const struct tree_snapshot *t,
                                 const struct version_entry *e, struct recount *found)
{
    MDB_val key = history_val(&e->key);
    struct version v;
    if (past_find(k->store, k->txn, e->db, key, e->slot, &v) || v.slot != e->slot)
        return "is missing or cannot be decoded";
    found->versions++;
    struct record old = {.size = v.value.mv_size};
    if (e->db == DB_CHUNKS && !v.is_absent) {
        uint8_t saved[CHUNK_KEY_SIZE];
        uint64_t number = record_key_read_u64(v.value.mv_data);
        found->totals.saved_chunks++;
        found->saved_chunk_sum += hash_of(number);
        if (record_peek(k->store, k->txn, DB_CHUNKS, past_saved_chunk_key(saved, number), &old))
            return "has lost its data";
    }
    if (watermark_is_new(&t->watermark, e->db, key))
        return "is newer than the snapshot";
    bool has_price = e->price == versions_price(e->db, key, v.is_absent ? NULL : &old);
    return has_price ? NULL : "is charged the wrong amount of space";
}

static void check_versions(const struct snapshot_check *k, const struct tree_snapshot *t,
                           struct recount *found)
{
    struct version_entry e = {.slot = tree_snapshot_slot(t)};
    uint64_t held = 0;
    int rc;
    while ((rc = versions_next(k->store, k->txn, &e)) == 0) {
        held += e.price;
        const char *problem = check_version(k, t, &e, found);
        if (problem) {
            char record[DAMAGE_TEXT_SIZE];
            damage_describe(e.db, history_val(&e.key), record);
            fsck_snapshot_problem(k, t, "the saved version of %s %s", record, problem);
        }
    }
    if (rc != -ENOENT)
        fsck_snapshot_problem(k, t, "the index of its versions cannot be decoded");
    compare(k, t, "bytes held", held, t->held);
    found->totals.held += held;
}

static void check_entry(const struct snapshot_check *k, const struct tree_snapshot *t)
{
    struct tree_snapshot other;
    size_t size = strlen(t->name);
    if (tree_snapshot_by_tag(k->store, k->txn, t->tag, &other) ||
        tree_snapshot_slot(&other) != tree_snapshot_slot(t))
        fsck_snapshot_problem(k, t, "its tag %" PRIu32 " does not refer to it", t->tag);
    if (!tree_snapshot_is_name(t->name, size) ||
        tree_snapshot_by_name(k->store, k->txn, t->name, size, &other) ||
        tree_snapshot_slot(&other) != tree_snapshot_slot(t))
        fsck_snapshot_problem(k, t, "its name is invalid or not unique");
}

static void check_table(const struct snapshot_check *k, struct recount *found)
{
    struct tree_snapshot t = {.watermark.slot = 0};
    int rc;
    while ((rc = tree_snapshot_after(k->store, k->txn, tree_snapshot_slot(&t), &t)) == 0) {
        check_versions(k, &t, found);
        if (t.is_deleted) {
            found->totals.deleted++;
            found->totals.automatic.deleted += t.is_automatic;
            continue;
        }
        found->totals.count++;
        found->totals.automatic.count += t.is_automatic;
        found->totals.newest = tree_snapshot_slot(&t);
        check_entry(k, &t);
    }
    if (rc != -ENOENT)
        fsck_snapshot_problem(k, NULL, "the entry after slot %" PRIu64 " cannot be decoded",
                              tree_snapshot_slot(&t));
}

static void check_shared_chunks(const struct snapshot_check *k, struct recount *found)
{
    struct shared_recount shared;
    const char *problem = fsck_shared(k->store, k->txn, &shared);
    if (problem && k->fsck->problems++ < FSCK_SAID_MAX)
        k->fsck->say(k->fsck->context, problem);
    found->totals.saved_chunks += shared.chunks;
    found->totals.held += shared.held;
    found->saved_chunk_sum += shared.number_sum;
}

/* ---- records that nothing refers to ---- */

/* Calls @each for the keys of @db until it returns false. */
static void walk_keys(const struct snapshot_check *k, enum db db,
                      bool (*each)(void *context, enum db db, MDB_val key), void *context)
{
    struct record_cursor c;
    struct record r;
    MDB_val key;
    int rc = record_cursor_open(k->store, k->txn, db, &c);
    if (rc == 0) {
        while ((rc = record_cursor_peek(k->store, &c, db, &key, &r, MDB_NEXT)) == 0 &&
               each(context, db, key))
            continue;
        record_cursor_close(&c);
    }
    if (rc && rc != -ENOENT)
        fsck_snapshot_problem(k, NULL, "database %d cannot be read", (int)db);
}

static bool count_kind(void *context, enum db db, MDB_val key)
{
    (void)db;
    uint64_t *counts = context;
    int kind = *(const uint8_t *)key.mv_data - HISTORY_TOTALS;
    if (kind >= 0 && kind < HISTORY_KINDS)
        counts[kind]++;
    return kind < HISTORY_KINDS;
}

static void check_record_counts(const struct snapshot_check *k, const struct recount *found)
{
    uint64_t counts[HISTORY_KINDS] = {0};
    walk_keys(k, DB_HISTORY, count_kind, counts);
    compare(k, NULL, "tags", counts[HISTORY_TAG - HISTORY_TOTALS], found->totals.count);
    compare(k, NULL, "versions", counts[HISTORY_VERSION - HISTORY_TOTALS], found->versions);
    compare(k, NULL, "index entries", counts[HISTORY_INDEX - HISTORY_TOTALS], found->versions);
    if (found->totals.count == 0 && counts[HISTORY_RESTORE_RESERVE - HISTORY_TOTALS])
        fsck_snapshot_problem(k, NULL, "space is reserved for restores, but there is no snapshot");
}

struct saved_chunks {
    uint64_t count, sum, last;
};

static bool count_saved_chunk(void *context, enum db db, MDB_val key)
{
    (void)db;
    struct saved_chunks *saved = context;
    if (record_key_read_u64(key.mv_data) != SAVED_CHUNKS_ID)
        return false;
    uint64_t number = record_key_read_u64((const uint8_t *)key.mv_data + 8);
    if ((number & ~SHARED_FROM_LIVE) > saved->last)
        saved->last = number & ~SHARED_FROM_LIVE;
    saved->sum += hash_of(number);
    saved->count++;
    return true;
}

static void check_saved_chunks(const struct snapshot_check *k, const struct recount *found,
                               const struct tree_snapshot_totals *recorded)
{
    struct saved_chunks saved = {.count = 0};
    walk_keys(k, DB_CHUNKS, count_saved_chunk, &saved);
    compare(k, NULL, "saved chunks", saved.count, recorded->saved_chunks);
    if (saved.count != found->totals.saved_chunks || saved.sum != found->saved_chunk_sum)
        fsck_snapshot_problem(k, NULL, "the saved chunks do not match the versions of file data");
    if (saved.last > recorded->last_saved_chunk)
        fsck_snapshot_problem(k, NULL, "saved chunk %" PRIu64 " is above the allocation counter",
                              saved.last);
}

/* ---- the reserve ---- */

struct reserve {
    const struct snapshot_check *check;
    struct tree_snapshot newest;
    uint64_t needed;
};

/* A live record needs a reserve if its next change would save it. */
static bool add_reserve(void *context, enum db db, MDB_val key)
{
    struct reserve *r = context;
    const struct watermark *w = &r->newest.watermark;
    struct version v;
    if (key.mv_size < 8 || record_key_read_u64(key.mv_data) == SAVED_CHUNKS_ID)
        return true;
    if (!watermark_is_new(w, db, key) &&
        past_find(r->check->store, r->check->txn, db, key, w->slot, &v) == -ENOENT)
        r->needed += (uint64_t)VERSION_OVERHEAD + (db == DB_INODES ? SPACE_INODE : 0);
    return true;
}

static void check_reserve(const struct snapshot_check *k, uint64_t newest, uint64_t reserve)
{
    struct reserve r = {.check = k};
    if (tree_snapshot_by_slot(k->store, k->txn, newest, &r.newest)) {
        compare(k, NULL, "bytes reserved", 0, reserve);
        return;
    }
    for (int db = 0; db < DB_COUNT; db++)
        if (past_has_versions((enum db)db))
            walk_keys(k, (enum db)db, add_reserve, &r);
    if (r.needed > reserve)
        fsck_snapshot_problem(k, NULL,
                              "deleting all files would need %" PRIu64 " bytes, but %" PRIu64
                              " are reserved",
                              r.needed, reserve);
}

void fsck_snapshots(const struct snapshot_check *k)
{
    struct tree_snapshot_totals recorded;
    struct recount found = {.versions = 0};
    if (tree_snapshots_read(k->store, k->txn, &recorded)) {
        fsck_snapshot_problem(k, NULL, "the totals cannot be decoded");
        return;
    }
    check_table(k, &found);
    check_shared_chunks(k, &found);
    k->fsck->snapshots = found.totals.count;
    compare(k, NULL, "count", found.totals.count, recorded.count);
    compare(k, NULL, "deleted snapshots", found.totals.deleted, recorded.deleted);
    compare(k, nullptr, "automatic snapshots", found.totals.automatic.count,
            recorded.automatic.count);
    compare(k, nullptr, "deleted automatic snapshots", found.totals.automatic.deleted,
            recorded.automatic.deleted);
    compare(k, NULL, "slot of the newest", found.totals.newest, recorded.newest);
    compare(k, NULL, "bytes held", found.totals.held, recorded.held);
    check_record_counts(k, &found);
    check_saved_chunks(k, &found, &recorded);
    check_reserve(k, found.totals.newest, recorded.reserve);
}
