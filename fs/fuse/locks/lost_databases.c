#include "fs/fuse/locks/lost_databases.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/log.h"
#include "fs/fuse/locks/database_guard.h"
#include "fs/fuse/locks/host_memory.h"
#include "fs/fuse/sqlite/format.h"
#include "fs/fuse/sqlite/frames.h"
#include "fs/store/read/lock_query.h"

/* The files of a database. A missing one is 0. LMDB has only the first two. */
enum { FILE_MEMORY, FILE_LOG, FILE_JOURNAL, FILE_MAIN, FILE_COUNT };

struct database {
    uint64_t files[FILE_COUNT];
    uint64_t dir;
    char name[FILE_NAME_MAX + 2]; /* of SQLite's main file, after a slash */
};

/* This host's locks, copied from the store. */
struct own_locks {
    uint64_t node;
    size_t count;
    struct own_lock {
        uint64_t ino;
        struct fs_lock lock;
    } *list;
};

static void add_own_lock(void *context, uint64_t ino, const struct lock *l, bool is_held)
{
    struct own_locks *r = context;
    if (!is_held || l->node != r->node ||
        (l->as.flags & (FS_LOCK_FLOCK | FS_LOCK_RELEASED | FS_LOCK_ENDED)))
        return;
    r->list = reallocarray(r->list, r->count + 1, sizeof *r->list);
    ASSERT(r->list); /* without the record, commits could be lost */
    r->list[r->count++] = (struct own_lock){ino, l->as};
}

/* With @ino 0, those of all files. The caller frees the list. */
static struct own_locks read_own_locks(struct frontend *f, uint64_t ino)
{
    struct own_locks r = {.node = f->config.node_id};
    struct store_reader *reader;
    if (store_look(f->config.store, &reader) < 0)
        return r;
    if (ino)
        (void)store_file_locks(reader, ino, add_own_lock, &r);
    else
        (void)store_locks(reader, add_own_lock, &r);
    store_look_end(reader);
    return r;
}

/* ---- finding the files ---- */

static uint64_t find_file(struct store_reader *reader, const struct database *d, const char *suffix)
{
    char name[sizeof d->name + sizeof SQLITE_JOURNAL_SUFFIX];
    struct fs_attr attr;
    size_t size = (size_t)snprintf(name, sizeof name, "%s%s", d->name + 1, suffix);
    if (size == 0 || size > FILE_NAME_MAX || store_lookup(reader, d->dir, name, size, &attr) < 0)
        return 0;
    return S_ISREG(attr.mode) ? attr.ino : 0;
}

static void find_sqlite_files(struct store_reader *reader, struct database *d)
{
    d->files[FILE_MEMORY] = find_file(reader, d, SQLITE_SHM_SUFFIX);
    d->files[FILE_LOG] = find_file(reader, d, SQLITE_WAL_SUFFIX);
    d->files[FILE_JOURNAL] = find_file(reader, d, SQLITE_JOURNAL_SUFFIX);
    d->files[FILE_MAIN] = find_file(reader, d, "");
}

/* Fills in @d for a lock on byte @offset of the shared memory @ino. */
static void find_by_memory(struct store_reader *reader, uint64_t ino, uint64_t offset,
                           struct database *d)
{
    if (store_name(reader, ino, &d->dir, d->name) < 0 || !host_memory_to_log_path(d->name, offset))
        return;
    if (offset == SQLITE_OPEN_BYTE) {
        d->name[strlen(d->name) - strlen(SQLITE_WAL_SUFFIX)] = '\0';
        find_sqlite_files(reader, d);
    } else {
        d->files[FILE_LOG] = find_file(reader, d, "");
    }
}

/* Returns false if @lost is no lock of a database. */
static bool find_database(struct frontend *f, const struct own_lock *lost, struct database *d)
{
    struct store_reader *reader;
    bool is_main = sqlite_is_main_lock(&lost->lock);
    *d = (struct database){.dir = 0};
    if (!(is_main || (lost->lock.flags & FS_LOCK_ONE_HOST)) ||
        store_look(f->config.store, &reader) < 0)
        return false;
    if (!is_main)
        find_by_memory(reader, lost->ino, lost->lock.start, d);
    else if (store_name(reader, lost->ino, &d->dir, d->name) == 0)
        find_sqlite_files(reader, d);
    store_look_end(reader);
    d->files[is_main ? FILE_MAIN : FILE_MEMORY] = lost->ino; /* even if it has lost its name */
    return true;
}

/* ---- ending the old instance ---- */

static void retire(struct frontend *f, uint64_t ino)
{
    if (ino && !inode_refs_holds(f->config.inodes, ino) && kernel_holds(&f->inodes, ino))
        (void)inode_refs_suppose(f->config.inodes, ino); /* see lost_databases_keep_inode() */
    if (!ino || !inode_refs_holds(f->config.inodes, ino))
        return;
    inode_refs_renumber(f->config.inodes, ino);
    lost_pages_forget(&f->lost_pages, ino);
    locked_retire(f->locked, ino, atomic_load(f->handles)); /* last; see lose() */
}

/* A change that waits for a quorum would be sent when this host has its session again. */
static bool is_old_change(const struct call *c, const void *database)
{
    const struct database *d = database;
    size_t size = strlen(d->name);
    if (!c->op || c->is_lock || c->is_certain)
        return false;
    if (c->op != FS_CREATE && c->op != FS_UNLINK)
        return database_guard_refuses_file(c);
    return size > 0 && c->u.change.parent == d->dir && sqlite_main_name_size(c->name) == size - 1 &&
           memcmp(c->name, d->name + 1, size - 1) == 0 &&
           database_guard_has_lost(c->frontend, d->files[FILE_MAIN], c->caller);
}

/* Returns true if a process of this host still uses the shared memory @ino. */
static bool has_users(struct frontend *f, uint64_t ino)
{
    struct own_locks r = ino ? read_own_locks(f, ino) : (struct own_locks){0};
    bool has = false;
    for (size_t i = 0; i < r.count; i++)
        has |= !locked_is_retired(f->locked, ino, r.list[i].lock.handle);
    free(r.list);
    return has;
}

/* @l is an unnoticed lock on the main file, and is broken or valid as @is_broken says. */
static bool awaits_notice(struct frontend *f, const struct own_lock *l, bool is_broken)
{
    return sqlite_is_main_lock(&l->lock) && is_broken == !!(l->lock.flags & FS_LOCK_BROKEN) &&
           locked_awaits_notice(f->locked, locked_key_of(l->ino, &l->lock));
}

/* The records of one owner and handle share an entry, which is noticed once. */
static void notice(struct frontend *f, const struct own_locks *r, const struct own_lock *lost)
{
    uint8_t parts = 0;
    for (const struct own_lock *l = r->list; l < r->list + r->count; l++)
        if (l->lock.owner == lost->lock.owner && l->lock.handle == lost->lock.handle)
            parts |= sqlite_main_parts(&l->lock);
    locked_notice(f->locked, locked_key_of(lost->ino, &lost->lock), lost->lock.pid, parts);
}

/* After a crash, the next daemon repeats all steps unless the shared memory is retired and the
 * broken locks on the main file are noticed, so these two steps come last. */
static void lose(struct frontend *f, const struct database *d, bool loses_memory)
{
    const uint64_t *files = d->files;
    struct own_locks r =
        files[FILE_MAIN] ? read_own_locks(f, files[FILE_MAIN]) : (struct own_locks){0};
    bool has_writer = loses_memory;
    for (size_t i = 0; i < r.count; i++)
        has_writer |=
            awaits_notice(f, &r.list[i], true) && (r.list[i].lock.flags & FS_LOCK_EXCLUSIVE);
    for (size_t i = 0; loses_memory && i < r.count; i++)
        if (awaits_notice(f, &r.list[i], false))
            notice(f, &r, &r.list[i]);
    for (int i = FILE_MAIN - 1; has_writer && i >= 0; i--)
        retire(f, files[i]);
    for (size_t i = 0; i < r.count; i++)
        if (awaits_notice(f, &r.list[i], true))
            notice(f, &r, &r.list[i]);
    free(r.list);
    if (has_writer && files[FILE_LOG])
        sqlite_frames_discard(f, files[FILE_LOG]);
    calls_fail_matching(&f->calls, is_old_change, d);
}

/* The locks that the old instance still has would make its successor wait. */
static void unlock_rest(struct frontend *f, const struct own_locks *r, lost_unlock_fn *unlock)
{
    for (const struct own_lock *l = r->list; l < r->list + r->count; l++) {
        if (l->lock.flags & FS_LOCK_BROKEN)
            continue;
        if (locked_is_retired(f->locked, l->ino, l->lock.handle) ||
            (sqlite_is_main_lock(&l->lock) && locked_relies_on_lost(f->locked, l->ino, &l->lock)))
            unlock(f, l->ino, &l->lock);
    }
}

static void unlock_rest_of(struct frontend *f, uint64_t ino, lost_unlock_fn *unlock)
{
    struct own_locks r = ino ? read_own_locks(f, ino) : (struct own_locks){0};
    unlock_rest(f, &r, unlock);
    free(r.list);
}

static bool is_new_loss(struct frontend *f, const struct own_lock *l)
{
    return (l->lock.flags & FS_LOCK_BROKEN) &&
           locked_awaits_notice(f->locked, locked_key_of(l->ino, &l->lock));
}

static void follow_loss(struct frontend *f, const struct own_lock *lost, lost_unlock_fn *unlock)
{
    struct database d;
    if (locked_is_retired(f->locked, lost->ino, lost->lock.handle) || !find_database(f, lost, &d))
        return;
    log_event(LOG_INFO, "event=database_lost ino=%lu", lost->ino);
    lose(f, &d, lost->ino == d.files[FILE_MEMORY] || has_users(f, d.files[FILE_MEMORY]));
    unlock_rest_of(f, d.files[FILE_MEMORY], unlock);
    unlock_rest_of(f, d.files[FILE_MAIN], unlock);
}

void lost_databases_follow(struct frontend *f, uint64_t ino, lost_unlock_fn *unlock)
{
    if (locked_is_empty(f->locked))
        return;
    struct own_locks r = read_own_locks(f, ino);
    if (ino == 0) /* the previous daemon may not have finished */
        unlock_rest(f, &r, unlock);
    for (size_t i = 0; i < r.count; i++)
        if (is_new_loss(f, &r.list[i]))
            follow_loss(f, &r.list[i], unlock);
    free(r.list);
}

bool lost_databases_keep_inode(struct frontend *f, uint64_t ino)
{
    return locked_is_retired(f->locked, ino, 0) &&
           look_attr(&worker_self()->look, ino, NULL, 0).nlink > 0;
}

void lost_databases_on_orphaned(struct frontend *f, uint64_t ino)
{
    uint64_t last_handle = atomic_load(f->handles);
    if (!locked_is_retired(f->locked, ino, 0) || kernel_holds(&f->inodes, ino))
        return;
    inode_refs_deny(f->config.inodes, ino);
    if (!inode_refs_holds(f->config.inodes, ino))
        locked_end_retirement(f->locked, ino, last_handle);
}
