#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/anchor.h"
#include "base/assert.h"
#include "base/disk_space.h"
#include "fs/store/checkpoint.h"
#include "fs/store/records/damage.h"
#include "fs/store/records/journal.h"
#include "fs/store/digest.h"
#include "base/disk.h"
#include "base/in_place.h"
#include "base/log.h"
#include "fs/store/environment.h"
#include "fs/store/maintenance/import.h"
#include "fs/store/maintenance/placeholder.h"
#include "fs/store/maintenance/rescue.h"
#include "fs/store/inode.h"
#include "fs/store/light_digest.h"
#include "fs/store/lmdb/format.h"
#include "fs/store/lmdb/page.h"
#include "fs/store/reader.h"
#include "fs/store/store.h"
#include "fs/store/lmdb/writeback.h"
#include "migrate/store/repage.h"

/* Bytes between syncs: a short last one does not hold up the log's, on the same disk. */
#define SYNC_BYTES (32 * MIB)
/* A damaged state that was set aside is kept, for a look at it, if it takes less than this part of
 * the disk: or this host, and with it the cluster, could hold less than before. */
#define ASIDE_PART 16

struct store_import {
    struct store *s;
    struct store *next; /* what is received, in the end a store like any other */
    int fd;             /* -1: not open */
    uint64_t room_left; /* for others, on the disk */
    uint64_t unsynced;  /* bytes */
    char dir[PATH_MAX], path[PATH_MAX];
    struct checkpoint checkpoint; /* metas NULL: not finished */
    bool is_copy;                 /* of s itself */
    bool accepts_corrupt_data;
    bool holds;                   /* the checkpoints of s: store_import_hold() */
    bool is_exchanged;            /* next is what s was */
};

/* ---- giving ---- */

/* @old is not s's environment any more. Where it is still being exported, that goes on to its end,
 * though the files have no names. */
static void leave_to_exports(struct store *s, struct store *old)
{
    mdb_txn_abort(old->pinned);
    old->pinned = NULL;
    pthread_mutex_lock(&s->lock);
    if (old->exports->count > 0) {
        old->exports->left = old->env;
        old->exports = NULL;
        old->env = NULL;
    }
    pthread_mutex_unlock(&s->lock);
}

/* ---- receiving ---- */

/* Call before a store is deleted. That takes about a second per GiB on some disks, and without
 * checkpoints the log and the store grow with every change. */
static void allow_checkpoints(struct store_import *i)
{
    if (i->holds)
        atomic_store(&i->s->checkpointing, false);
    i->holds = false;
}

/* @is_named: `checkpoint` may speak of its directory. */
static void import_free(struct store_import *i, bool is_named)
{
    allow_checkpoints(i);
    if (i->fd >= 0)
        close(i->fd);
    checkpoint_free(&i->checkpoint);
    store_close(i->next);
    if (!is_named)
        (void)disk_remove_env(i->dir); /* else the next one does it, or a restart */
    atomic_store(&i->s->importing, false);
    free(i);
}

static int make_file(struct store_import *i)
{
    struct store *s = i->s, *next = i->next;
    int rc = environment_remove_others(s);
    if (rc)
        return rc;
    next->is_light = s->is_light;
    snprintf(next->name, sizeof next->name, "store.%" PRIu64, environment_number(s->name) + 1);
    /* While the state directory is covered, an abandoned import stays in it. checkpoint_replace()
     * would mistake that one for this import. */
    struct stat abandoned;
    if (fstatat(s->directory, next->name, &abandoned, 0) == 0)
        return -ENOSPC;
    rc = environment_path(i->dir, s, next->name, NULL);
    if (rc == 0)
        rc = environment_path(i->path, s, next->name, "data.mdb");
    if (rc == 0)
        rc = disk_make_dir(i->dir);
    if (rc == 0)
        rc = disk_create(i->path, &i->fd);
    if (rc == 0)
        in_place_grow_exactly(i->fd);
    return rc;
}

int store_import_begin(struct store *s, struct store_import **out)
{
    if (atomic_exchange(&s->importing, true))
        return -EBUSY;
    struct store_import *i = calloc(1, sizeof *i);
    if (!i) {
        atomic_store(&s->importing, false);
        return -ENOMEM;
    }
    i->s = s;
    i->fd = -1;
    i->room_left = store_import_reserve(s->state_dir);
    i->next = store_new(s->state_dir);
    int rc = i->next ? make_file(i) : -ENOMEM;
    if (rc) {
        import_free(i, i->dir[0] == '\0');
        return rc;
    }
    *out = i;
    return 0;
}

const char *store_import_directory(const struct store_import *i)
{
    return i->dir;
}

void store_import_abort(struct store_import *i)
{
    ASSERT(!i->is_exchanged);
    import_free(i, false);
}

/* If need be, delete the damaged state that was set aside: the import is worth more. */
int store_import_find_room(struct store_import *i, uint64_t size)
{
    uint64_t bytes = i->room_left + size;
    int rc = disk_has_room(i->s->state_dir, bytes);
    if (!disk_space_ran_out(rc) || !i->s->is_placeholder)
        return rc;
    rc = placeholder_remove_damaged(i->s, 0);
    return rc ? rc : disk_has_room(i->s->state_dir, bytes);
}

int store_import_write(struct store_import *i, const void *bytes, size_t size)
{
    ASSERT(i->fd >= 0);
    int rc = store_import_find_room(i, size);
    if (rc == 0)
        rc = disk_append(i->fd, i->path, bytes, size);
    i->unsynced += size;
    if (rc || i->unsynced < SYNC_BYTES)
        return rc;
    i->unsynced = 0;
    return disk_sync(i->fd, i->path);
}

static int sync_all(struct store_import *i)
{
    int rc = disk_sync(i->fd, i->path);
    if (rc == 0)
        rc = disk_sync_dir(i->dir);
    if (rc == 0)
        rc = disk_sync_dir(i->s->state_dir);
    return rc;
}

/* If so, the file has the known format, whatever its first page says. */
static bool has_second_meta(int fd)
{
    struct page_meta meta;
    uint8_t bytes[PAGE_META_SIZE];
    for (off_t at = PAGE_SIZE_LEAST; at <= PAGE_SIZE_MOST; at *= 2)
        if (pread(fd, bytes, sizeof bytes, at) == sizeof bytes && page_meta_read(bytes, &meta))
            return true;
    return false;
}

/* Check the tree pages before LMDB sees them: it believes them. @opener: NULL, or the store
 * that opens the file next. */
static int check_pages(struct store *opener, int fd, struct pages_found *found)
{
    struct page_meta meta;
    uint8_t start[PAGE_META_SIZE];
    int rc = disk_read_start(fd, start, sizeof start);
    if (rc == 0 && !page_meta_read(start, &meta))
        rc = format_is_foreign(start) && !has_second_meta(fd) ? -EMEDIUMTYPE : -EBADMSG;
    if (rc)
        return rc;
    uint8_t *metas = malloc(2 * (size_t)meta.page_size);
    rc = metas ? disk_read_start(fd, metas, 2 * (size_t)meta.page_size) : -ENOMEM;
    if (rc == 0)
        rc = opener ? environment_learn_pages(opener, fd, metas, meta.page_size, found)
                    : environment_check_pages(fd, metas, meta.page_size, found);
    free(metas);
    return rc;
}

static bool has_large_pages(int fd)
{
    struct page_meta meta;
    uint8_t start[PAGE_META_SIZE];
    return disk_read_start(fd, start, sizeof start) == 0 && page_meta_read(start, &meta) &&
           meta.page_size > FORMAT_PAGE_SIZE;
}

/* Write the received file again, with the usual page size, as @path in the new directory @dir. */
static int write_with_usual_pages(const struct store_import *i, const char *dir, const char *path)
{
    struct pages_found found;
    int rc = check_pages(NULL, i->fd, &found);
    if (rc == 0)
        rc = disk_make_dir(dir);
    if (rc == 0)
        rc = environment_create_file(path);
    return rc ? rc : repage(i->path, path, i->room_left);
}

static int replace_file(struct store_import *i, const char *path)
{
    close(i->fd);
    i->fd = open(ANCHORED(path), O_RDWR | O_CLOEXEC);
    return i->fd < 0 ? -errno : disk_rename(path, i->path);
}

/* Without room for a second copy, the file keeps its large pages: it can be used as it is. */
static int shrink_pages(struct store_import *i)
{
    if (!has_large_pages(i->fd))
        return 0;
    char dir[PATH_MAX], path[PATH_MAX];
    int rc = environment_path(dir, i->s, ENVIRONMENT_UNBORN, NULL);
    if (rc == 0)
        rc = environment_path(path, i->s, ENVIRONMENT_UNBORN, "data.mdb");
    if (rc)
        return rc;
    rc = write_with_usual_pages(i, dir, path);
    if (rc == 0)
        rc = replace_file(i, path);
    else if (disk_space_ran_out(rc) || rc == -ENOMEM)
        rc = 0;
    (void)disk_remove_env(dir); /* else the next import does it, or a restart */
    return rc;
}

static int complete_file(struct store_import *i)
{
    int rc = shrink_pages(i);
    return rc ? rc : sync_all(i);
}

void store_import_accept_corrupt_data(struct store_import *i)
{
    i->accepts_corrupt_data = true;
}

static int check_digest(const struct store_import *i)
{
    const struct store *next = i->next;
    uint64_t sum[2];
    struct digest_losses losses;
    int rc = digest_sum_with_losses(next, next->pinned, sum, &losses);
    if (rc == 0 && (losses.stubs != next->meta.stubs || (losses.corrupt && !i->accepts_corrupt_data)))
        rc = -EBADMSG;
    return rc == 0 && memcmp(sum, next->meta.sum, sizeof sum) != 0 ? -EBADMSG : rc;
}

/* The store that is replaced may have the only copy of a chunk that the new one lacks. */
static int rescue_chunks(struct store_import *i)
{
    int rescued = rescue_lost_chunks(i->next, i->s);
    return rescued > 0 ? store_import_settle(i) : rescued;
}

/* A wrong light sum harms no file, so the copy is accepted, and its scan starts again. */
static int take_checkpoint(struct store_import *i)
{
    struct store *next = i->next;
    int rc = light_digest_check(next, next->pinned, &next->meta.light);
    if (rc != -EBADMSG) /* Nothing was written yet, so these are the metas of what was pinned. */
        return rc ? rc : checkpoint_take(next, &i->checkpoint);
    next->meta.light = (struct light_sum){.next = {0, 0}};
    rc = store_begin(next);
    if (rc == 0)
        rc = store_commit(next);
    return rc ? rc : store_import_settle(i);
}

/* A placeholder lacks what its own slot did, too. */
static bool is_news(const struct store *s, uint64_t applied)
{
    uint64_t own = store_applied(s);
    return applied > own || (s->is_placeholder && applied == own);
}

static int open_file(struct store_import *i)
{
    struct store *next = i->next;
    struct pages_found found;
    int rc = check_pages(next, i->fd, &found);
    if (rc == 0)
        rc = environment_open(next, next->name);
    if (rc == 0)
        rc = environment_load(next);
    if (rc == 0)
        rc = environment_check_keys(&next->meta, &found);
    if (rc == 0) /* after the databases were opened: so they can be read in it */
        rc = checkpoint_pin(next, &next->pinned);
    return rc;
}

static int open_received(struct store_import *i, uint64_t node)
{
    struct store *next = i->next;
    int rc = open_file(i);
    if (rc == 0 && membership_is_empty(&next->membership))
        rc = -EBADMSG;
    if (rc == 0 && !is_news(i->s, next->meta.applied))
        rc = -ESTALE;
    if (rc == 0 && node != 0 && membership_seat(&next->membership, node) == MEMBERS_MAX)
        rc = -ESTALE;
    if (rc == 0)
        rc = check_digest(i);
    if (rc == 0)
        rc = take_checkpoint(i);
    return rc ? rc : rescue_chunks(i);
}

/* @rc: whether it could be opened. */
static int finish(struct store_import *i, int rc)
{
    if (rc) {
        import_free(i, false);
        return rc;
    }
    close(i->fd);
    i->fd = -1;
    return 0;
}

int store_import_finish(struct store_import *i, uint64_t node)
{
    ASSERT(i->fd >= 0);
    int rc = complete_file(i);
    return finish(i, rc ? rc : open_received(i, node));
}

uint64_t store_import_slot(const struct store_import *i)
{
    ASSERT(i->checkpoint.metas != NULL);
    return i->checkpoint.applied;
}

uint32_t store_import_level(const struct store_import *i)
{
    return i->next->membership.level;
}

/* ---- in the place of the old state ---- */

#define EXCHANGE(a, b)                                                                             \
    do {                                                                                           \
        __typeof__(a) exchanged_ = (a);                                                            \
        (a) = (b);                                                                                 \
        (b) = exchanged_;                                                                          \
    } while (0)

/* Swap all that belongs to the environment. Each store keeps its own locks and readers. */
static void exchange(struct store *s, struct store *next)
{
    EXCHANGE(s->env, next->env);
    EXCHANGE(s->map, next->map);
    next->map_size = atomic_exchange(&s->map_size, atomic_load(&next->map_size));
    EXCHANGE(s->exports, next->exports);
    EXCHANGE(s->pinned, next->pinned);
    EXCHANGE(s->sessions, next->sessions);
    EXCHANGE(s->claims, next->claims);
    EXCHANGE(s->snapshots, next->snapshots);
    s->claimed_through = atomic_load(&next->claimed_through);
    EXCHANGE(s->inodes, next->inodes);
    EXCHANGE(s->scratch, next->scratch);
    for (int db = 0; db < DB_COUNT; db++)
        EXCHANGE(s->dbis[db], next->dbis[db]);
    for (int table = 0; table < LOCAL_COUNT; table++)
        next->local[table] = atomic_exchange(&s->local[table], atomic_load(&next->local[table]));
    s->has_released = next->has_released;
    char name[sizeof s->name];
    memcpy(name, s->name, sizeof name);
    memcpy(s->name, next->name, sizeof name);
    memcpy(next->name, name, sizeof name);
    s->page_size = atomic_load(&next->page_size);
    journal_invalidate(s->journal); /* copied sums are not trusted */
    s->meta = next->meta;
    s->committed = next->committed;
    s->membership = next->membership;
    s->published = next->published;
}

/* Publish as a commit does: `applied` after version and time, before `checkpointed`. */
static void announce(struct store *s, const struct store *next)
{
    atomic_store(&s->membership_version, s->published.version);
    atomic_store(&s->time_ns, s->meta.time_ns);
    atomic_store(&s->applied, s->meta.applied);
    atomic_store(&s->checkpointed, atomic_load(&next->checkpointed));
    atomic_store(&s->pages, atomic_load(&next->pages));
    atomic_store(&s->overhead, atomic_load(&next->overhead));
    atomic_store(&s->pages_held_back, atomic_load(&next->pages_held_back));
}

static void take_over(struct store *s, struct store_import *i)
{
    struct store *next = i->next;
    reader_lock_all(s);
    pthread_mutex_lock(&s->lock);
    reader_detach_all(s);
    exchange(s, next);
    pthread_mutex_unlock(&s->lock);
    announce(s, next);
    if (!i->is_copy) { /* a copy has the same state, and changes none of this */
        damage_forget(s);
        s->cannot_reap = false;
        s->is_placeholder = false;
        atomic_store(&s->is_refused, false);
    }
    lost_set_add_all(damage_lost_chunks(s), damage_lost_chunks(next));
    pthread_rwlock_unlock(&s->swap);
}

/* Delete the replaced state; an export of it may still end. */
static void leave_old(struct store *s, struct store_import *i)
{
    (void)environment_remove(s, i->next->name); /* else a restart does it */
    leave_to_exports(s, i->next);
    import_free(i, true);
}

/* Keeps the replaced store @s, which may have data that no other store has. */
static void keep_old(const struct store *s)
{
    int rc = store_errno(mdb_env_sync(s->env, 1));
    int renamed = placeholder_set_aside(s, s->name);
    log_event(LOG_WARN,
              "event=store_kept name=%s.bad error=\"%s\" what_to_do=\"the new store lacks file data "
              "that this one may have; delete it once paxfs status names no damaged files\"",
              s->name, renamed || rc ? strerror(renamed ? -renamed : -rc) : "");
}

int store_import_install(struct store *s, struct store_import *i,
                         void (*after)(void *context, struct store *former), void *context)
{
    ASSERT(i->s == s);
    ASSERT(i->checkpoint.metas != NULL);
    ASSERT(s->txn == NULL);
    if (atomic_exchange(&s->checkpointing, true))
        return -EBUSY;
    if (!is_news(s, i->checkpoint.applied)) {
        import_free(i, false);
        atomic_store(&s->checkpointing, false);
        return -ESTALE;
    }
    int rc = checkpoint_replace(s, &i->checkpoint);
    if (disk_space_ran_out(rc)) {
        import_free(i, false);
        atomic_store(&s->checkpointing, false);
        return rc;
    }
    if (rc) {
        /* Nobody knows which of the two a restart will find: both stay, and `checkpointing`, until
         * the node stops, which it must now. */
        import_free(i, true);
        return rc;
    }
    if (!s->is_placeholder && store_applied(s) > 0 && rescue_is_incomplete(i->next, s))
        keep_old(s);
    /* The damaged store stays if it may have chunks that its replacement lacks. */
    bool is_redundant = s->is_placeholder && lost_set_totals(damage_lost_chunks(i->next)).count == 0;
    take_over(s, i);
    if (after)
        after(context, i->next);
    leave_old(s, i);
    if (is_redundant)
        (void)placeholder_remove_damaged(s, disk_size(s->state_dir) / ASIDE_PART);
    atomic_store(&s->checkpointing, false);
    return 0;
}

/* ---- a copy of the own state, without what is free in it ---- */

int store_import_finish_copy(struct store_import *i)
{
    ASSERT(i->fd >= 0);
    i->is_copy = i->accepts_corrupt_data = true;
    int rc = complete_file(i);
    if (rc == 0)
        rc = open_file(i);
    if (rc == 0)
        rc = check_digest(i);
    if (rc == 0)
        rc = take_checkpoint(i);
    if (rc == 0)
        rc = rescue_chunks(i);
    i->next->deletions_max = i->s->deletions_max;
    return finish(i, rc);
}

struct store *store_import_copy(struct store_import *i)
{
    ASSERT(i->is_copy);
    return i->next;
}

int store_import_hold(struct store_import *i)
{
    if (!i->holds && atomic_exchange(&i->s->checkpointing, true))
        return -EBUSY;
    i->holds = true;
    return 0;
}

int store_import_settle(struct store_import *i)
{
    struct store *next = i->next;
    MDB_txn *pinned;
    struct checkpoint c;
    int fd;
    int rc = checkpoint_pin(next, &pinned);
    if (rc)
        return rc;
    rc = checkpoint_take(next, &c);
    if (rc == 0)
        rc = store_errno(mdb_env_get_fd(next->env, &fd));
    static const _Atomic bool hurry = false;
    if (rc == 0)
        rc = writeback_gently(fd, &hurry);
    if (rc == 0)
        rc = store_errno(mdb_env_sync(next->env, 1));
    if (rc) {
        checkpoint_free(&c);
        mdb_txn_abort(pinned);
        return rc;
    }
    checkpoint_free(&i->checkpoint);
    i->checkpoint = c;
    mdb_txn_abort(next->pinned);
    next->pinned = pinned;
    atomic_store(&next->checkpointed, c.applied);
    return 0;
}

/* Same slot and state, and @next's checkpoint no older: the log may have let go of all below. */
static bool is_equal(const struct store *s, const struct store *next)
{
    return s->meta.applied == next->meta.applied &&
           memcmp(s->meta.sum, next->meta.sum, sizeof s->meta.sum) == 0 &&
           atomic_load(&next->checkpointed) >= atomic_load(&s->checkpointed);
}

int store_import_exchange(struct store_import *i, bool *is_final)
{
    struct store *s = i->s;
    ASSERT(i->is_copy && i->holds);
    ASSERT(s->txn == NULL && i->next->txn == NULL);
    *is_final = false;
    if (atomic_load(&s->is_refused) || !is_equal(s, i->next))
        return -EBADMSG;
    int rc = checkpoint_replace(s, &i->checkpoint);
    if (disk_space_ran_out(rc))
        return rc;
    if (rc) { /* a restart may find either of the two */
        *is_final = true;
        i->holds = false;
        import_free(i, true);
        return rc;
    }
    take_over(s, i);
    atomic_store(&s->pages_free, 0);
    i->is_exchanged = true;
    return 0;
}

void store_import_end(struct store_import *i)
{
    allow_checkpoints(i);
    leave_old(i->s, i);
}
