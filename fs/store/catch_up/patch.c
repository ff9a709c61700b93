#include "fs/store/catch_up/patch.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/disk.h"
#include "base/disk_space.h"
#include "base/fault.h"
#include "base/in_place.h"
#include "fs/store/checkpoint.h"
#include "fs/store/records/journal.h"
#include "fs/store/catch_up/view.h"
#include "fs/store/dirent.h"
#include "fs/store/environment.h"
#include "fs/store/inode.h"
#include "fs/store/lmdb/guard.h"
#include "fs/store/lmdb/page.h"
#include "fs/store/lmdb/writeback.h"
#include "fs/store/records/local.h"
#include "fs/store/reader.h"

enum { BATCH_CHANGES = 1024, BATCH_BYTES = 4 << 20 };

struct patch {
    struct store *s;
    struct spool *spool;
    int fd;               /* of LMDB's file */
    struct store *former; /* reads the old state */
    struct meta old_meta;
    uint8_t old_header[PAGE_META_SIZE]; /* LMDB's current meta page */
    off_t old_size;
    MDB_txn *pinned; /* the new state */
    bool is_final;
};

/* ---- the changes ---- */

static int apply_change(struct store *s, const struct spool_change *c)
{
    enum db db = range_db_of(c->db, c->key);
    int rc = 0;
    if (db == DB_COOKIES)
        rc = dirent_follow_cookie(s, c->key, c->is_removal ? NULL : &c->value);
    if (rc)
        return rc;
    if (!c->is_removal)
        return record_put(s, db, c->key, c->value);
    struct record old;
    rc = record_peek(s, s->txn, db, c->key, &old);
    if (rc)
        return rc == -ENOENT ? -EBADMSG : rc;
    return record_remove_at(s, db, NULL, c->key, &old);
}

/* Returns 1 if more changes may follow, 0 after the last, or -errno. */
static int apply_batch(struct patch *p)
{
    size_t bytes = 0;
    for (int i = 0; i < BATCH_CHANGES && bytes < BATCH_BYTES && !store_batch_is_full(p->s); i++) {
        struct spool_change change;
        int rc = spool_next(p->spool, &change);
        if (rc)
            return rc == -ENOENT ? 0 : rc;
        rc = apply_change(p->s, &change);
        if (rc)
            return rc;
        bytes += change.value.mv_size;
    }
    return 1;
}

static bool has_reached(const struct meta *m, const struct meta *target)
{
    return memcmp(m->sum, target->sum, sizeof m->sum) == 0 && m->keys == target->keys;
}

/* The light sum has followed the changes, so it does not depend on the donor's. */
static void adopt_numbers(struct meta *m, const struct meta *target)
{
    const struct light_sum own = m->light;
    *m = *target;
    m->light = own;
}

static int apply_all(struct patch *p, const struct meta *target)
{
    struct store *s = p->s;
    uint64_t needed = store_import_reserve(s->state_dir) + BATCH_BYTES;
    for (int more = 1; more;) {
        int rc = disk_has_room(s->state_dir, needed);
        if (rc == 0)
            rc = FAULT_STEP("patch", "data.mdb");
        if (rc == 0)
            rc = store_begin(s);
        if (rc)
            return rc;
        more = apply_batch(p);
        if (more < 0)
            return more;
        if (!more && !has_reached(&s->meta, target))
            return -EBADMSG;
        if (!more)
            adopt_numbers(&s->meta, target);
        rc = store_commit_hidden(s);
        if (rc)
            return rc;
    }
    return 0;
}

/* ---- the way back ---- */

static int remember_old_state(struct patch *p)
{
    struct store *s = p->s;
    struct stat status;
    MDB_envinfo info;
    int rc = store_errno(mdb_env_get_fd(s->env, &p->fd));
    if (rc == 0)
        rc = store_errno(mdb_env_info(s->env, &info));
    if (rc)
        return rc;
    off_t at = (off_t)(info.me_last_txnid % 2 * s->page_size);
    if (fstat(p->fd, &status) || pread(p->fd, p->old_header, PAGE_META_SIZE, at) != PAGE_META_SIZE)
        return -EIO;
    p->old_size = status.st_size;
    p->old_meta = s->committed;
    return 0;
}

/* Both meta pages get the old roots and keep their transaction IDs, which LMDB's lock table also
 * has. The pages that the patch wrote are free in the old state, or lie beyond its end. */
static int restore_headers(const struct patch *p)
{
    enum { SIZE = PAGE_META_SIZE - PAGE_HEAD_SIZE - sizeof(uint64_t) };
    for (off_t page = 0; page < 2; page++)
        if (pwrite(p->fd, p->old_header + PAGE_HEAD_SIZE, SIZE,
                   page * p->s->page_size + PAGE_HEAD_SIZE) != SIZE)
            return -EIO;
    guard_accept_metas(p->s->env);
    return 0;
}

static void roll_back(struct patch *p)
{
    struct store *s = p->s;
    if (s->txn)
        mdb_txn_abort(s->txn);
    if (p->pinned)
        mdb_txn_abort(p->pinned);
    s->txn = NULL;
    if (restore_headers(p)) { /* the inconsistent records must never be used */
        s->is_inconsistent = p->is_final = true;
        return;
    }
    (void)!ftruncate(p->fd, p->old_size); /* only returns space */
    in_place_grow_exactly(p->fd);
    s->committed = p->old_meta;
    s->has_released = true;
    store_abort(s);
    journal_invalidate(s->journal);
    store_count_pages(s);
}

/* ---- the new state ---- */

static int sync_pages(const struct patch *p)
{
    static const _Atomic bool hurry = false;
    int rc = writeback_gently(p->fd, &hurry);
    if (rc == 0)
        rc = FAULT_STEP("sync", "data.mdb");
    if (rc == 0)
        rc = store_errno(mdb_env_sync(p->s->env, 1));
    return disk_space_ran_out(rc) ? -EIO : rc;
}

/* Any failure of the sync or of the rename is final, as for every checkpoint. */
static int make_durable(struct patch *p)
{
    struct checkpoint c;
    int rc = checkpoint_pin(p->s, &p->pinned);
    if (rc == 0)
        rc = checkpoint_take(p->s, &c);
    if (rc)
        return rc;
    rc = sync_pages(p);
    if (rc == 0)
        rc = checkpoint_replace(p->s, &c);
    checkpoint_free(&c);
    p->is_final = rc && !disk_space_ran_out(rc);
    return rc;
}

static int publish(struct patch *p)
{
    struct store *s = p->s;
    mdb_txn_abort(s->pinned);
    s->pinned = p->pinned;
    store_count_free(s, s->pinned);
    inode_cache_clear(s->inodes);
    reader_lock_all(s);
    atomic_store(&s->claimed_through, 0);
    atomic_store(&s->time_ns, s->meta.time_ns);
    int rc = environment_load(s);
    if (rc == 0)
        reader_thaw(s);
    pthread_rwlock_unlock(&s->swap);
    s->is_inconsistent = p->is_final = rc != 0;
    return rc;
}

/* After a final error the readers stay frozen, and no batch begins. */
static int patch_frozen(struct patch *p, const struct meta *target)
{
    int rc = apply_all(p, target);
    if (rc == 0)
        rc = make_durable(p);
    if (rc == 0)
        return publish(p);
    if (p->is_final) { /* a restart may find the new state, so its pages must stay */
        p->s->pinned_in_doubt = p->pinned;
        p->s->is_inconsistent = true;
    } else {
        roll_back(p);
    }
    return rc;
}

int patch_apply(struct store *s, struct spool *spool, const struct meta *target,
                void (*after)(void *context, struct store *former), void *context, bool *is_final)
{
    ASSERT(s->txn == NULL);
    *is_final = false;
    if (atomic_exchange(&s->checkpointing, true))
        return -EBUSY;
    struct patch p = {.s = s, .spool = spool};
    struct frozen *frozen = NULL;
    int rc = local_create(s); /* a rollback must not remove the tables */
    if (rc == 0)
        rc = remember_old_state(&p);
    if (rc == 0)
        rc = reader_freeze(s, &frozen);
    if (rc == 0)
        rc = view_borrow_frozen(s, &p.former);
    if (rc == 0)
        rc = patch_frozen(&p, target);
    if (rc == 0 && after)
        after(context, p.former);
    if (p.former)
        view_return(s, p.former);
    *is_final = p.is_final;
    if (p.is_final)
        return rc;
    if (s->frozen) {
        reader_lock_all(s);
        reader_thaw(s);
        pthread_rwlock_unlock(&s->swap);
    }
    reader_free_frozen(frozen);
    atomic_store(&s->checkpointing, false);
    return rc;
}
