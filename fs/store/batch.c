#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "base/anchor.h"
#include "base/assert.h"
#include "base/clock.h"
#include "base/disk_space.h"
#include "fs/store/cache/cache_writes.h"
#include "fs/store/claims.h"
#include "fs/store/lmdb/guard.h"
#include "fs/store/records/damage.h"
#include "fs/store/records/journal.h"
#include "fs/store/records/sums.h"
#include "fs/store/inode.h"
#include "fs/store/light_digest.h"
#include "fs/store/records/local.h"
#include "fs/store/members.h"
#include "fs/store/records/record.h"
#include "fs/store/sessions.h"
#include "fs/store/store.h"
#include "fs/store/tree_snapshots.h"

enum { FULL_DISK_BYTES = 1 << 20 }; /* a disk with less space for unprivileged users is full */
enum { JOURNAL_BYTES = 1 << 20 };   /* a larger journal is written with the next commit */

enum sums_work { SUMS_WAIT, SUMS_WRITE, SUMS_BUILD };

int store_meta_read(const struct store *s, MDB_txn *txn, struct meta *meta)
{
    MDB_val value;
    int rc = record_get(s, txn, DB_META, record_val(META_KEY, sizeof META_KEY - 1), &value);
    if (rc == 0)
        rc = meta_decode(value.mv_data, value.mv_size, meta);
    return rc == -ENOENT ? -EBADMSG : rc;
}

static int meta_store(struct store *s)
{
    uint8_t bytes[META_SIZE_MAX];
    MDB_val key = record_val(META_KEY, sizeof META_KEY - 1),
            value = record_val(bytes, meta_encode(&s->meta, bytes));
    return record_put_unsummed(s, DB_META, key, value);
}

/* Finds a full quota that the measurement does not show. */
static bool refuses_space(const char *dir)
{
    int fd = open(ANCHORED(dir), O_TMPFILE | O_WRONLY | O_CLOEXEC, 0600);
    int rc = fd < 0 || fallocate(fd, 0, 0, FULL_DISK_BYTES) < 0 ? -errno : 0;
    if (fd >= 0)
        close(fd);
    return disk_space_ran_out(rc);
}

/* LMDB reports a short write as EIO, and a full disk causes short writes. */
static int explain_eio(const struct store *s, int rc)
{
    struct disk_space space;
    if (rc != -EIO || disk_space_at(s->state_dir, &space))
        return rc;
    return space.available < FULL_DISK_BYTES || refuses_space(s->state_dir) ? -ENOSPC : rc;
}

int store_begin(struct store *s)
{
    ASSERT(s->txn == NULL);
    if (s->is_inconsistent)
        return -EIO;
    s->pages_replaced = 0;
    s->journal->batch_start = s->journal->size;
    int rc = explain_eio(s, local_create(s));
    if (rc == 0)
        rc = store_errno(mdb_txn_begin(s->env, NULL, 0, &s->txn));
    if (rc == 0)
        guard_begin(s->txn);
    return rc;
}

bool store_batch_is_full(const struct store *s)
{
    return s->pages_replaced >= BATCH_PAGES_FULL;
}

/* Writes the batch's cached records to its transaction. */
static int flush(struct store *s)
{
    int rc = inode_flush(s);
    if (rc == 0)
        rc = sessions_flush(s);
    if (rc == 0)
        rc = claims_flush(s);
    if (rc == 0)
        rc = tree_snapshots_flush(s);
    return rc ? rc : meta_store(s);
}

/* Deletes the bodies that the batch has marked, in as many commits as that takes. The state is
 * complete without this, so a failure only postpones it until the next commit. */
static void delete_released(struct store *s)
{
    int rc = 0;
    while (rc == 0 && s->has_released && store_begin(s) == 0) {
        rc = body_delete_released(s);
        if (rc)
            mdb_txn_abort(s->txn);
        else
            rc = store_errno(mdb_txn_commit(s->txn));
        s->txn = NULL;
        if (rc)
            s->has_released = true;
        else if (s->pages_replaced > 0)
            store_count_freed(s);
    }
    if (rc == -EBADMSG)
        damage_note_text(s, "the table of large records");
}

static int commit(struct store *s, enum sums_work work)
{
    ASSERT(s->txn != NULL);
    bool writes_sums = work != SUMS_WAIT && local_exists(s) && sums_are_kept(s);
    int rc = work == SUMS_BUILD ? light_digest_step(s, clock_now_ns() + LIGHT_SCAN_NS) : 0;
    if (rc == 0)
        rc = flush(s);
    if (rc == 0 && writes_sums)
        rc = sums_write(s, work == SUMS_BUILD);
    if (rc) {
        store_abort(s);
        return rc;
    }
    rc = store_errno(mdb_txn_commit(s->txn));
    s->txn = NULL; /* LMDB frees it even if the commit fails */
    if (rc) {
        store_abort(s);
        return explain_eio(s, rc);
    }
    s->committed = s->meta;
    s->journal->batch_start = s->journal->size;
    if (writes_sums)
        sums_written(s);
    return 0;
}

int store_commit(struct store *s)
{
    const struct journal *j = s->journal;
    bool is_due = j->size >= JOURNAL_BYTES || atomic_load(&j->waiters) > 0;
    cache_writes_flush(s->cache_writes);
    int rc = commit(s, is_due ? SUMS_WRITE : SUMS_WAIT);
    if (rc)
        return rc;
    members_publish(s); /* before `applied` makes the slot visible */
    atomic_store(&s->time_ns, s->meta.time_ns);
    atomic_store(&s->applied, s->meta.applied);
    store_count_freed(s);
    delete_released(s);
    store_count_pages(s);
    return 0;
}

int store_commit_hidden(struct store *s)
{
    int rc = commit(s, SUMS_WRITE);
    if (rc == 0)
        delete_released(s);
    return rc;
}

int store_commit_unchanged(struct store *s)
{
    int rc = store_errno(mdb_txn_commit(s->txn));
    s->txn = NULL;
    if (rc)
        return explain_eio(s, rc);
    store_count_freed(s);
    store_count_pages(s);
    return 0;
}

static int commit_sums(struct store *s, enum sums_work work)
{
    int rc = store_begin(s);
    if (rc == 0)
        rc = commit(s, work);
    if (rc)
        return rc;
    store_count_freed(s);
    store_count_pages(s);
    return 0;
}

int store_write_sums(struct store *s)
{
    return sums_are_kept(s) && sums_are_behind(s) ? commit_sums(s, SUMS_WRITE) : 0;
}

int store_update_sums(struct store *s)
{
    bool has_work = !s->journal->is_complete || light_digest_can_scan(s);
    if (!has_work || !sums_are_kept(s) || !store_has_room(s))
        return atomic_load(&s->journal->waiters) > 0 ? store_write_sums(s) : 0;
    int rc = commit_sums(s, SUMS_BUILD);
    return rc ? rc : 1;
}

void store_abort(struct store *s)
{
    cache_writes_discard(s->cache_writes);
    s->journal->size = s->journal->batch_start;
    if (s->txn)
        mdb_txn_abort(s->txn);
    s->txn = NULL;
    s->meta = s->committed;
    members_restore(s);
    inode_cache_clear(s->inodes);
    /* The tables in memory contain the aborted changes, so reload them. If that fails, the session
     * table stays empty and rejects every command, which is safe. */
    memset(s->sessions, 0, sizeof *s->sessions);
    if (store_begin(s) == 0) {
        if (claims_load(s) || tree_snapshots_load(s) || sessions_load(s))
            memset(s->sessions, 0, sizeof *s->sessions);
        mdb_txn_abort(s->txn);
        s->txn = NULL;
    }
}

int store_begin_membership(struct store *s, const struct membership *m)
{
    ASSERT(s->meta.applied == 0);
    ASSERT(membership_is_empty(&s->membership));
    ASSERT(!membership_is_empty(m));
    int rc = store_begin(s);
    if (rc)
        return rc;
    s->membership = *m;
    rc = members_put(s);
    if (rc) {
        store_abort(s);
        return rc;
    }
    return store_commit(s);
}
