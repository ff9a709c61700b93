#include "fs/writebehind/outcomes.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "fs/store/records/record.h"

void outcomes_init(struct outcomes *a)
{
    *a = (struct outcomes){.replied_count = 0};
    pthread_mutex_init(&a->lock, NULL);
}

void outcomes_free(struct outcomes *a)
{
    pthread_mutex_destroy(&a->lock);
    free(a->inherited);
}

/* ---- records ----
 *
 * The value is an encoded outcome. The position is in its field `from`, which no buffered change
 * uses. */

int outcomes_keep(struct outcomes *a, MDB_txn *txn, const struct stored_outcome *entry)
{
    uint8_t bytes[OUTCOME_SIZE_MAX];
    struct fs_outcome stored = entry->outcome;
    ASSERT(stored.from == 0);
    stored.from = entry->position;
    MDB_val key = record_val(&entry->call, sizeof entry->call);
    MDB_val value = record_val(bytes, fs_outcome_encode(&stored, bytes, sizeof bytes));
    return mdb_put(txn, a->dbi, &key, &value, 0);
}

static int read_next(MDB_cursor *cursor, struct stored_outcome *entry)
{
    MDB_val key, value;
    int rc = mdb_cursor_get(cursor, &key, &value, MDB_NEXT);
    if (rc)
        return rc;
    memcpy(&entry->call, key.mv_data, sizeof entry->call);
    if (fs_outcome_decode(value.mv_data, value.mv_size, &entry->outcome) < 0)
        return MDB_CORRUPTED;
    entry->position = entry->outcome.from;
    entry->outcome.from = 0;
    return 0;
}

static int remove_one(struct outcomes *a, MDB_txn *txn, uint64_t call)
{
    MDB_val key = record_val(&call, sizeof call);
    int rc = mdb_del(txn, a->dbi, &key, NULL);
    return rc == MDB_NOTFOUND ? 0 : rc;
}

/* ---- records of the previous daemon ---- */

int outcomes_load(struct outcomes *a, MDB_txn *txn)
{
    MDB_stat stat;
    MDB_cursor *cursor;
    int rc = mdb_stat(txn, a->dbi, &stat);
    a->inherited = rc ? NULL : calloc(stat.ms_entries + 1, sizeof *a->inherited);
    if (!a->inherited)
        return rc ? rc : ENOMEM;
    rc = mdb_cursor_open(txn, a->dbi, &cursor);
    if (rc)
        return rc;
    while ((rc = read_next(cursor, &a->inherited[a->inherited_count])) == 0)
        a->inherited_count++;
    mdb_cursor_close(cursor);
    return rc == MDB_NOTFOUND ? 0 : rc;
}

const struct stored_outcome *outcomes_find(const struct outcomes *a, uint64_t call)
{
    for (uint32_t i = 0; i < a->inherited_count; i++)
        if (a->inherited[i].call == call)
            return &a->inherited[i];
    return NULL;
}

int outcomes_forget(struct outcomes *a, MDB_txn *txn, uint64_t position)
{
    int rc = 0;
    for (uint32_t i = 0; rc == 0 && i < a->inherited_count; i++)
        if (a->inherited[i].position <= position)
            rc = remove_one(a, txn, a->inherited[i].call);
    a->inherited_count = 0;
    return rc;
}

int outcomes_discard(struct outcomes *a, MDB_txn *txn, uint64_t position)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < a->inherited_count; i++)
        if (a->inherited[i].position < position)
            a->inherited[kept++] = a->inherited[i];
    a->inherited_count = kept;

    MDB_cursor *cursor;
    struct stored_outcome entry;
    int rc = mdb_cursor_open(txn, a->dbi, &cursor);
    if (rc)
        return rc;
    while (rc == 0 && (rc = read_next(cursor, &entry)) == 0)
        if (entry.position >= position)
            rc = mdb_cursor_del(cursor, 0);
    mdb_cursor_close(cursor);
    return rc == MDB_NOTFOUND ? 0 : rc;
}

/* ---- replies that were sent ---- */

void outcomes_on_replied(struct outcomes *a, uint64_t call)
{
    pthread_mutex_lock(&a->lock);
    if (a->replied_count < OUTCOMES_REPLIED_MAX)
        a->replied[a->replied_count++] = call;
    pthread_mutex_unlock(&a->lock);
}

int outcomes_remove(struct outcomes *a, MDB_txn *txn, uint32_t *count)
{
    int rc = 0;
    pthread_mutex_lock(&a->lock);
    *count = a->replied_count;
    for (uint32_t i = 0; rc == 0 && i < *count; i++)
        rc = remove_one(a, txn, a->replied[i]);
    pthread_mutex_unlock(&a->lock);
    return rc;
}

void outcomes_removed(struct outcomes *a, uint32_t count)
{
    pthread_mutex_lock(&a->lock);
    a->replied_count -= count;
    memmove(a->replied, a->replied + count, a->replied_count * sizeof *a->replied);
    pthread_mutex_unlock(&a->lock);
}
