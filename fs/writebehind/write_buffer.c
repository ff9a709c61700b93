#include "fs/writebehind/write_buffer.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/anchor.h"
#include "base/assert.h"
#include "fs/writebehind/outcomes.h"
#include "fs/store/claims.h"
#include "fs/store/inode.h"
#include "fs/store/lmdb/format.h"
#include "fs/store/records/overlay.h"
#include "fs/writebehind/saved.h"
#include "fs/store/sessions.h"

enum { READERS_MAX = 32 };

/* To be raised when a record of the buffer changes incompatibly. A queue that another layout left
 * in memory is then lost, so a daemon drains its queue before a restart. A saved queue (saved.h)
 * must stay readable: tests/compat has one. */
#define LAYOUT UINT64_C(1)

struct owner {
    uint64_t layout, node;
};

struct write_buffer {
    struct store *base; /* the store */
    struct store *s;    /* the buffer's own environment */
    MDB_dbi changed, queue, head;
    struct write_buffer_extent extent;
    _Atomic bool has_changes;                               /* `extent` is not empty */
    _Atomic uint64_t returned_position, confirmed_position; /* of `extent` */
    uint64_t node;
    struct overlay over; /* of the change being made */
    struct store_reader *lower;
    uint64_t lower_slot; /* for which `s->inodes` is valid */
    uint64_t membership_version;
    struct outcomes outcomes;
    uint64_t confirmed_at_open; /* a position */
    bool is_saved;              /* the state directory has a copy */
};

struct write_buffer_reader {
    struct write_buffer *b;
    struct store view; /* the buffer's databases, overlaid on the store's */
    struct overlay over;
    struct store_reader together;
};

/* The position of a change across all generations. Numbers start at 1. */
static uint64_t position_of(uint64_t generation, uint64_t number)
{
    return generation * TERM_CHANGES_MAX + number;
}

/* ---- open and close ---- */

static int link_to(const char *path, int memory)
{
    char target[32];
    snprintf(target, sizeof target, "/proc/self/fd/%d", memory);
    if (unlink(ANCHORED(path)) && errno != ENOENT)
        return -errno;
    return symlink(target, ANCHORED(path)) ? -errno : 0;
}

/* LMDB opens its data file and its reader table by name, so both memfds get a temporary link. */
static int open_env(struct store *s, int memory)
{
    char path[PATH_MAX], lock[PATH_MAX + 8];
    snprintf(path, sizeof path, "%s/ahead.memory", s->state_dir);
    snprintf(lock, sizeof lock, "%s-lock", path);
    int readers = memfd_create("paxfs-ahead-readers", MFD_CLOEXEC);
    if (readers < 0)
        return -errno;
    int rc = link_to(path, memory);
    if (rc == 0)
        rc = link_to(lock, readers);
    if (rc == 0)
        rc = store_errno(mdb_env_open(s->env, ANCHORED(path),
                                      MDB_NOSUBDIR | MDB_NOSYNC | MDB_NOTLS | MDB_WRITEMAP, 0600));
    (void)unlink(ANCHORED(path));
    (void)unlink(ANCHORED(lock));
    close(readers);
    return rc;
}

static int open_dbs(struct write_buffer *b)
{
    static const char *const names[DB_COUNT] = {"sessions", "inodes", "dirents", "cookies",
                                                "chunks",   "xattrs", "orphans", "sessions",
                                                "stale",    "locks"};
    struct store *s = b->s;
    int rc = 0;
    for (int db = 0; rc == 0 && db < DB_COUNT; db++)
        rc = mdb_dbi_open(s->txn, names[db], MDB_CREATE, &s->dbis[db]);
    if (rc == 0)
        rc = mdb_dbi_open(s->txn, "changed", MDB_CREATE, &b->changed);
    if (rc == 0)
        rc = mdb_dbi_open(s->txn, "queue", MDB_CREATE | MDB_INTEGERKEY, &b->queue);
    if (rc == 0)
        rc = mdb_dbi_open(s->txn, "head", MDB_CREATE, &b->head);
    if (rc == 0)
        rc = mdb_dbi_open(s->txn, "answers", MDB_CREATE | MDB_INTEGERKEY, &b->outcomes.dbi);
    return store_errno(rc);
}

static const char head_key[] = "extent", owner_key[] = "owner";

static int read_extent(const struct write_buffer *b, MDB_txn *txn,
                       struct write_buffer_extent *extent)
{
    MDB_val key = record_val(head_key, sizeof head_key), value;
    *extent = (struct write_buffer_extent){.first = 1};
    int rc = store_errno(mdb_get(txn, b->head, &key, &value));
    if (rc)
        return rc == -ENOENT ? 0 : rc;
    memcpy(extent, value.mv_data, MIN(value.mv_size, sizeof *extent));
    /* In a saved queue without that field, the call of every change has returned. */
    if (value.mv_size <= offsetof(struct write_buffer_extent, confirmed))
        extent->confirmed = extent->last;
    return 0;
}

static int write_extent(struct write_buffer *b, const struct write_buffer_extent *extent)
{
    MDB_val key = record_val(head_key, sizeof head_key), value = record_val(extent, sizeof *extent);
    return store_errno(mdb_put(b->s->txn, b->head, &key, &value, 0));
}

/* The buffer belongs to the node ID that this host had before it lost its log. */
static int take_over(struct write_buffer *b, uint64_t former_node)
{
    struct write_buffer_extent *extent = &b->extent;
    int rc = 0;
    for (int db = 0; rc == 0 && db < DB_COUNT; db++)
        rc = mdb_drop(b->s->txn, b->s->dbis[db], 0);
    const MDB_dbi others[] = {b->changed, b->queue, b->outcomes.dbi};
    for (size_t i = 0; rc == 0 && i < ARRAY_COUNT(others); i++)
        rc = mdb_drop(b->s->txn, others[i], 0);
    extent->confirmed = MAX(extent->confirmed, extent->returned);
    if (extent->confirmed >= extent->first)
        extent->former_node = former_node;
    extent->last = extent->confirmed;
    extent->first = extent->last + 1;
    extent->slot = extent->returned_slot = 0;
    return rc ? store_errno(rc) : write_extent(b, extent);
}

/* -EBADMSG: the buffer has another layout. */
static int read_head(struct write_buffer *b)
{
    const struct owner own = {.layout = LAYOUT, .node = b->node};
    struct owner found = own;
    MDB_val key = record_val(owner_key, sizeof owner_key), value;
    int rc = store_errno(mdb_get(b->s->txn, b->head, &key, &value));
    if (rc == 0 && value.mv_size == sizeof found)
        memcpy(&found, value.mv_data, sizeof found);
    else if (rc != -ENOENT)
        return rc ? rc : -EBADMSG;
    rc = found.layout == LAYOUT ? read_extent(b, b->s->txn, &b->extent) : -EBADMSG;
    if (rc == 0 && found.node != own.node)
        rc = take_over(b, found.node);
    value = record_val(&own, sizeof own);
    return rc ? rc : store_errno(mdb_put(b->s->txn, b->head, &key, &value, 0));
}

static bool is_empty(const struct write_buffer_extent *extent)
{
    return extent->last < extent->first;
}

static void set_extent(struct write_buffer *b, const struct write_buffer_extent *extent)
{
    b->extent = *extent;
    atomic_store(&b->has_changes, !is_empty(extent));
    /* After a lost log, it is not known yet whether the cluster has the changes. */
    atomic_store(&b->confirmed_position,
                 extent->former_node ? 0 : position_of(extent->generation, extent->confirmed));
    atomic_store(&b->returned_position, position_of(extent->generation, extent->returned));
}

static int commit(struct write_buffer *b)
{
    int rc = store_errno(mdb_txn_commit(b->s->txn));
    b->s->txn = NULL;
    return rc;
}

/* Ends the open transaction: commits it with @extent, unless @rc is an error. */
static int finish(struct write_buffer *b, int rc, const struct write_buffer_extent *extent)
{
    if (rc == 0)
        rc = write_extent(b, extent);
    if (rc == 0)
        rc = commit(b);
    if (b->s->txn)
        mdb_txn_abort(b->s->txn);
    b->s->txn = NULL;
    if (rc == 0)
        set_extent(b, extent);
    return rc;
}

static int open_buffer(struct write_buffer *b, int memory, uint64_t size_max)
{
    struct store *s = b->s;
    int rc = store_errno(mdb_env_create(&s->env));
    if (rc)
        return rc;
    (void)mdb_env_set_mapsize(s->env, size_max);
    (void)mdb_env_set_maxdbs(s->env, DB_COUNT + 4);
    (void)mdb_env_set_maxreaders(s->env, READERS_MAX);
    rc = open_env(s, memory);
    if (rc == 0)
        rc = store_begin(s);
    if (rc)
        return rc;
    rc = open_dbs(b);
    if (rc == 0)
        rc = read_head(b);
    if (rc == 0)
        rc = store_errno(outcomes_load(&b->outcomes, s->txn));
    return rc ? rc : commit(b);
}

/* As write_buffer_open(). -EBADMSG: the contents of @memory cannot be used. */
static int try_open(struct store *store, uint64_t node, int memory, uint64_t size_max,
                    struct write_buffer **out)
{
    struct write_buffer *b = calloc(1, sizeof *b);
    if (!b)
        return -ENOMEM;
    outcomes_init(&b->outcomes);
    b->base = store;
    b->node = node;
    b->s = store_new(store->state_dir);
    int rc = b->s ? open_buffer(b, memory, size_max) : -ENOMEM;
    if (rc == 0)
        rc = store_reader_new(store, &b->lower);
    if (rc) {
        write_buffer_close(b);
        return rc;
    }
    set_extent(b, &b->extent);
    b->confirmed_at_open = position_of(b->extent.generation, b->extent.confirmed);
    b->s->page_size = atomic_load(&store->page_size);
    b->s->sessions->sessions[0].node = node; /* the holder of the files that a change unlinks */
    *out = b;
    return 0;
}

/* The saved copy is removed once the queue is empty. */
static void forget_saved(struct write_buffer *b)
{
    if (b->is_saved && is_empty(&b->extent))
        saved_remove(b->base->state_dir);
    b->is_saved &= !is_empty(&b->extent);
}

int write_buffer_open(struct store *store, uint64_t node, int memory, uint64_t size_max,
                      struct write_buffer **out)
{
    struct stat st;
    bool is_saved = saved_exists(store->state_dir);
    int rc = fstat(memory, &st) < 0 ? -errno : 0;
    if (rc == 0)
        rc = st.st_size ? try_open(store, node, memory, size_max, out) : -EBADMSG;
    if (rc == -EBADMSG && is_saved) {
        rc = saved_read(store->state_dir, memory);
        rc = rc ? rc : try_open(store, node, memory, size_max, out);
    }
    if (rc == -EBADMSG) {
        rc = ftruncate(memory, 0) < 0 ? -errno : format_write_empty(memory, FORMAT_PAGE_SIZE);
        rc = rc ? rc : try_open(store, node, memory, size_max, out);
    }
    if (rc)
        return rc;
    (*out)->is_saved = is_saved;
    forget_saved(*out);
    return 0;
}

int write_buffer_save(struct write_buffer *b)
{
    return saved_write(b->base->state_dir, b->s->env);
}

void write_buffer_close(struct write_buffer *b)
{
    if (!b)
        return;
    store_reader_free(b->lower);
    store_close(b->s);
    outcomes_free(&b->outcomes);
    free(b);
}

/* ---- state ---- */

struct write_buffer_extent write_buffer_extent(const struct write_buffer *b)
{
    return b->extent;
}

bool write_buffer_is_empty(const struct write_buffer *b)
{
    return !atomic_load(&b->has_changes);
}

int write_buffer_confirm(struct write_buffer *b, uint64_t number)
{
    ASSERT(number >= b->extent.confirmed && number <= b->extent.last);
    struct write_buffer_extent extent = b->extent;
    extent.confirmed = number;
    return finish(b, store_begin(b->s), &extent);
}

int write_buffer_return(struct write_buffer *b, uint64_t number)
{
    ASSERT(number > b->extent.returned && number <= b->extent.last);
    struct write_buffer_extent extent = b->extent;
    extent.returned = number;
    return finish(b, store_begin(b->s), &extent);
}

/* If this fails, the next transaction stores the new value. */
int write_buffer_abandon(struct write_buffer *b)
{
    if (b->extent.abandoned == b->extent.returned)
        return 0;
    b->extent.abandoned = b->extent.returned;
    int rc = finish(b, store_begin(b->s), &b->extent);
    return rc == 0 && b->is_saved ? write_buffer_save(b) : rc;
}

uint64_t write_buffer_last_returned(const struct write_buffer *b)
{
    return atomic_load(&b->returned_position);
}

bool write_buffer_is_unconfirmed(const struct write_buffer *b, uint64_t last_returned)
{
    return atomic_load(&b->confirmed_position) < last_returned;
}

int write_buffer_set_stopped(struct write_buffer *b, bool is_stopped)
{
    struct write_buffer_extent extent = b->extent;
    extent.is_stopped = is_stopped;
    return finish(b, store_begin(b->s), &extent);
}

int write_buffer_forget_former(struct write_buffer *b)
{
    struct write_buffer_extent extent = b->extent;
    extent.former_node = 0;
    return finish(b, store_begin(b->s), &extent);
}

/* ---- changes ---- */

/* Sets up the parts of the state that apply reads from memory. */
static void take_state(struct write_buffer *b, uint64_t slot)
{
    struct store *s = b->s;
    uint64_t version = store_membership_version(b->base);
    if (slot != b->lower_slot)
        inode_cache_clear(s->inodes);
    if (version != b->membership_version || version == 0)
        store_membership(b->base, &s->membership); /* no level changes during a generation */
    b->lower_slot = slot;
    b->membership_version = version;
    /* These counters are never used, but apply must not take them below 0. */
    s->meta = (struct meta){.applied = NO_SLOT + position_of(b->extent.generation, b->over.number),
                            .inodes = NO_SLOT,
                            .bytes = NO_SLOT,
                            .orphans = NO_SLOT,
                            .garbage = NO_SLOT,
                            .space = NO_SLOT};
    s->deletions_left = s->deletions_max = b->base->deletions_max;
}

static int begin(struct write_buffer *b)
{
    uint64_t slot = store_read_slot(b->lower);
    if (slot < b->extent.slot)
        return -EAGAIN;
    int rc = claims_read(b->base, b->lower->txn, b->s->claims);
    const struct host_term *t = rc ? NULL : claims_find_host(b->s->claims, b->node);
    if (rc || !t)
        return rc ? rc : -ESTALE;
    ASSERT(b->extent.former_node == 0);
    if (is_empty(&b->extent)) {
        b->extent.generation = t->number;
        b->extent.first = t->ahead + 1;
        b->extent.last = b->extent.confirmed = t->ahead;
        b->extent.returned = b->extent.abandoned = 0;
    }
    if (b->extent.generation != t->number)
        return -ESTALE;
    b->over = (struct overlay){.lower = b->lower,
                               .lower_has = t->ahead,
                               .number = b->extent.last + 1,
                               .changed = b->changed};
    b->s->over = &b->over;
    take_state(b, slot);
    return store_begin(b->s);
}

int write_buffer_begin(struct write_buffer *b, struct store **on)
{
    int rc = store_read_begin(b->lower);
    if (rc)
        return rc;
    rc = begin(b);
    if (rc)
        store_read_end(b->lower);
    else
        *on = b->s;
    return rc;
}

int write_buffer_epoch(const struct write_buffer *b, uint64_t *epoch)
{
    return sessions_read_epoch(b->base, b->lower->txn, b->node, epoch);
}

struct chunk_span write_buffer_missing(const struct write_buffer *b, uint64_t ino)
{
    return (struct chunk_span){
        .ino = ino, .first = b->over.missing_index, .count = 1, .slot = b->over.missing_slot};
}

void write_buffer_abort(struct write_buffer *b)
{
    if (b->s->txn)
        mdb_txn_abort(b->s->txn);
    b->s->txn = NULL;
    inode_cache_clear(b->s->inodes);
    store_read_end(b->lower);
}

int write_buffer_commit(struct write_buffer *b, const void *command, size_t size)
{
    struct write_buffer_extent extent = b->extent;
    extent.last++;
    extent.slot = extent.open_slot = b->lower_slot;
    size_t number = extent.last;
    uint32_t replied = 0;
    MDB_val key = record_val(&number, sizeof number), value = record_val(command, size);
    int rc = inode_flush(b->s);
    if (rc == 0)
        rc = store_errno(outcomes_remove(&b->outcomes, b->s->txn, &replied));
    if (rc == 0)
        rc = store_errno(mdb_put(b->s->txn, b->queue, &key, &value, 0));
    rc = finish(b, rc, &extent);
    if (rc) {
        write_buffer_abort(b);
        return rc;
    }
    outcomes_removed(&b->outcomes, replied);
    store_read_end(b->lower);
    return 0;
}

int write_buffer_command(struct write_buffer *b, uint64_t number, const void **command,
                         size_t *size)
{
    MDB_txn *txn;
    size_t at = number;
    MDB_val key = record_val(&at, sizeof at), value = {0};
    int rc = store_errno(mdb_txn_begin(b->s->env, NULL, MDB_RDONLY, &txn));
    if (rc)
        return rc;
    rc = store_errno(mdb_get(txn, b->queue, &key, &value));
    mdb_txn_abort(txn); /* the page stays as it is until the buffer changes */
    *command = value.mv_data;
    *size = value.mv_size;
    return rc;
}

/* @discarded: the position from which changes will never be applied; 0: all are applied. */
static int drop(struct write_buffer *b, uint64_t last, uint64_t discarded)
{
    struct write_buffer_extent extent = b->extent;
    extent.first = last + 1;
    extent.slot = store_applied(b->base);
    if (extent.confirmed < extent.returned)
        extent.returned_slot = extent.slot;
    extent.confirmed = MAX(extent.confirmed, last);
    int rc = store_begin(b->s);
    if (rc == 0 && discarded)
        rc = store_errno(outcomes_discard(&b->outcomes, b->s->txn, discarded));
    if (rc == 0)
        rc = store_errno(overlay_drop(b->s, b->changed, last));
    for (size_t number = b->extent.first; rc == 0 && number <= last; number++) {
        MDB_val key = record_val(&number, sizeof number);
        rc = store_errno(mdb_del(b->s->txn, b->queue, &key, NULL));
    }
    rc = finish(b, rc, &extent);
    forget_saved(b);
    return rc;
}

int write_buffer_drop(struct write_buffer *b, uint64_t number)
{
    if (number < b->extent.first)
        return 0;
    return drop(b, number < b->extent.last ? number : b->extent.last, 0);
}

int write_buffer_discard(struct write_buffer *b, uint64_t number)
{
    return drop(b, b->extent.last, position_of(b->extent.generation, number));
}

/* ---- replies ---- */

int write_buffer_keep_outcome(struct write_buffer *b, uint64_t call,
                              const struct fs_outcome *outcome)
{
    const struct stored_outcome entry = {.call = call,
                                         .position =
                                             position_of(b->extent.generation, b->over.number),
                                         .outcome = *outcome};
    return store_errno(outcomes_keep(&b->outcomes, b->s->txn, &entry));
}

void write_buffer_on_replied(struct write_buffer *b, uint64_t call)
{
    outcomes_on_replied(&b->outcomes, call);
}

bool write_buffer_find_outcome(const struct write_buffer *b, uint64_t call,
                               struct fs_outcome *outcome, struct barrier_position *position)
{
    const struct stored_outcome *entry = outcomes_find(&b->outcomes, call);
    if (!entry)
        return false;
    *outcome = entry->outcome;
    *position = (struct barrier_position){(entry->position - 1) / TERM_CHANGES_MAX,
                                          (entry->position - 1) % TERM_CHANGES_MAX + 1};
    return true;
}

int write_buffer_forget_outcomes(struct write_buffer *b, bool is_mount_gone)
{
    if (b->outcomes.inherited_count == 0)
        return 0;
    uint64_t through = is_mount_gone ? UINT64_MAX : b->confirmed_at_open;
    int rc = store_begin(b->s);
    if (rc == 0)
        rc = store_errno(outcomes_forget(&b->outcomes, b->s->txn, through));
    return finish(b, rc, &b->extent);
}

/* ---- reading ---- */

bool write_buffer_is_slot(uint64_t slot)
{
    return slot >= NO_SLOT;
}

int write_buffer_reader_new(struct write_buffer *b, struct write_buffer_reader **out)
{
    struct write_buffer_reader *r = calloc(1, sizeof *r);
    if (!r)
        return -ENOMEM;
    r->b = b;
    memcpy(r->view.dbis, b->s->dbis, sizeof r->view.dbis);
    r->view.over = &r->over;
    r->view.state_dir = b->base->state_dir;
    r->view.damage = b->base->damage;
    r->together.s = &r->view;
    *out = r;
    return 0;
}

void write_buffer_reader_free(struct write_buffer_reader *r)
{
    if (!r)
        return;
    ASSERT(!r->together.is_open);
    if (r->together.txn)
        mdb_txn_abort(r->together.txn);
    free(r);
}

/* @t, the generation of @extent, has ended. */
static int check_ended(const struct host_term *t, const struct write_buffer_extent *extent)
{
    if (is_empty(extent))
        return 0;
    if (t->ahead < extent->confirmed)
        return -EIO;
    return t->ahead < extent->returned ? -EAGAIN : 0;
}

/* The buffer's snapshot is open. */
static int combine(struct write_buffer_reader *r, struct store_reader *store, bool *is_valid)
{
    struct claims claims;
    struct write_buffer_extent extent;
    int rc = claims_read(store->s, store->txn, &claims);
    if (rc == 0)
        rc = read_extent(r->b, r->together.txn, &extent);
    const struct host_term *t = rc ? NULL : claims_last(&claims, r->b->node);
    if (!t)
        return rc;
    if (t->is_over && store_read_slot(store) < extent.returned_slot) /* it may lack late changes */
        return -EAGAIN;
    if (t->number != extent.generation) /* an earlier generation may have left the buffer */
        return !t->is_over && store_read_slot(store) < extent.slot ? -EAGAIN : 0;
    if (t->is_over)
        return check_ended(t, &extent);
    *is_valid = true;
    r->over = (struct overlay){
        .lower = store, .lower_has = t->ahead, .confirmed = MAX(extent.confirmed, extent.returned)};
    return t->ahead + 1 < extent.first ? -EAGAIN : 0;
}

int write_buffer_read_begin(struct write_buffer_reader *r, struct store_reader *store,
                            struct store_reader **together)
{
    ASSERT(store->is_open && !r->together.is_open);
    MDB_txn **txn = &r->together.txn;
    int rc = store_errno(*txn ? mdb_txn_renew(*txn)
                              : mdb_txn_begin(r->b->s->env, NULL, MDB_RDONLY, txn));
    if (rc)
        return rc;
    bool is_valid = false;
    rc = combine(r, store, &is_valid);
    if (rc || !is_valid) {
        mdb_txn_reset(*txn);
        *together = store;
        return rc;
    }
    r->together.is_open = true;
    *together = &r->together;
    return 0;
}

bool write_buffer_read_is_unconfirmed(const struct store_reader *together)
{
    return together->s->over && together->s->over->has_read_unconfirmed;
}

bool write_buffer_read_has_confirmed(const struct store_reader *together)
{
    const struct overlay *over = together->s->over;
    return over && over->confirmed > over->lower_has;
}

void write_buffer_read_end(struct write_buffer_reader *r)
{
    if (r->together.is_open)
        mdb_txn_reset(r->together.txn);
    r->together.is_open = false;
}
