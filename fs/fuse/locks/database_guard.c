#include "fs/fuse/locks/database_guard.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>

#include <linux/fuse.h>

#include "base/log.h"
#include "fs/fuse/frontend_reply.h"
#include "fs/fuse/frontend_translate.h"
#include "fs/fuse/sqlite/format.h"
#include "fs/fuse/system/caller.h"
#include "fs/fuse/system/process.h"
#include "fs/store/read/lock_query.h"

/* ---- lost locks ---- */

bool database_guard_has_lost(struct frontend *f, uint64_t ino, pid_t thread)
{
    return locked_has_lost_process(f->locked, ino, process_id_has_thread, thread);
}

/* The connections of a process share its fcntl locks, so a descriptor can be used under a lock
 * that was taken through another one. */
bool database_guard_refuses_file(const struct call *c)
{
    struct frontend *f = c->frontend;
    uint64_t ino = c->u.change.ino, handle = c->fence.handle;
    if (handle == 0)
        return false;
    if (locked_is_retired(f->locked, ino, handle))
        return true;
    if (!database_guard_has_lost(f, ino, c->caller))
        return false;
    struct locked_fence own = locked_look(f->locked, ino, handle);
    return own.is_lost || !own.is_locked;
}

bool database_guard_refuses_lock(struct frontend *f, uint64_t ino, const struct fs_lock *lock)
{
    return locked_is_retired(f->locked, ino, lock->handle) ||
           (sqlite_is_main_lock(lock) && locked_relies_on_lost(f->locked, ino, lock));
}

/* ---- calls by path ---- */

/* The locks that a process holds on a main file. */
struct holding {
    struct frontend *frontend;
    pid_t thread;
    uint32_t pid; /* with has_any */
    bool has_any, has_exclusive;
};

static void add_if_held(void *context, uint64_t ino, const struct lock *l, bool is_held)
{
    struct holding *h = context;
    if (!is_held || l->node != h->frontend->config.node_id || (l->as.flags & FS_LOCK_BROKEN) ||
        !sqlite_is_main_lock(&l->as) || h->has_exclusive ||
        !process_id_has_thread((pid_t)l->as.pid, h->thread) ||
        locked_look(h->frontend->locked, ino, l->as.handle).is_lost)
        return;
    h->pid = l->as.pid;
    h->has_any = true;
    h->has_exclusive = l->as.flags & FS_LOCK_EXCLUSIVE;
}

/* Returns the inode of the main file @name in @dir, or 0. Fills in @h. */
static uint64_t examine_main_file(uint64_t dir, const char *name, struct holding *h)
{
    struct look *look = &worker_self()->look;
    struct fs_attr attr;
    if (look_begin(look) < 0)
        return 0;
    bool exists = store_lookup(look->both, dir, name, strlen(name), &attr) == 0;
    if (exists)
        (void)store_file_locks(look->both, attr.ino, add_if_held, h);
    look_end(look);
    return exists ? attr.ino : 0;
}

/* A mount that ended below LEVEL_LOST_LOCKS has left no fence, and its descriptors can outlast the
 * rise and any number of later mounts.
 *
 * The search reads all descriptors of the process, so a negative result is kept. A process cannot
 * connect through a mount that has ended, and neither can a later process with the same ID. */
static bool has_ended_connection(const struct holding *h, uint64_t ino, const char *name)
{
    struct frontend *f = h->frontend;
    struct database_names *names = &f->database_names;
    struct searched_process *entry =
        &names->searched[(ino + h->pid) % ARRAY_COUNT(names->searched)];
    pthread_mutex_lock(&names->lock);
    bool is_known = entry->ino == ino && entry->pid == h->pid;
    pthread_mutex_unlock(&names->lock);
    if (is_known)
        return false;
    if (caller_has_file_of_ended_mount(h->thread, ino, name, f->device_minor))
        return true;
    LOCK_UNTIL_RETURN(names);
    if (h->has_any)
        *entry = (struct searched_process){ino, h->pid};
    return false;
}

/* A process can have an old and a new connection, whose calls look alike. The new one must be able
 * to open FILE-wal and FILE-shm, but need not remove them. An old connection of an earlier mount
 * can stay open forever, so the new one may use the journal then. */
static bool refuses_name(struct frontend *f, pid_t thread, uint64_t dir, const char *name,
                         bool removes)
{
    char main_name[FILE_NAME_MAX + 1];
    struct holding h = {.frontend = f, .thread = thread};
    size_t size = sqlite_main_name_size(name);
    if (size == 0 || thread == 0)
        return false;
    bool is_journal = strcmp(name + size, SQLITE_JOURNAL_SUFFIX) == 0;
    snprintf(main_name, sizeof main_name, "%.*s", (int)size, name);
    uint64_t ino = examine_main_file(dir, main_name, &h);
    if (ino == 0 || (!is_journal && !removes && h.has_any))
        return false;
    bool refuses = database_guard_has_lost(f, ino, thread) ||
                   (!(is_journal && h.has_exclusive) && has_ended_connection(&h, ino, main_name));
    if (refuses)
        log_event(LOG_INFO, "event=old_instance_refused ino=%lu thread=%d", ino, (int)thread);
    return refuses;
}

bool database_guard_refuses_change(const struct call *c)
{
    if (c->op != FS_CREATE && c->op != FS_UNLINK)
        return database_guard_refuses_file(c);
    return refuses_name(c->frontend, c->caller, c->u.change.parent, c->name, c->op == FS_UNLINK);
}

/* An OPEN has no name, but follows a reply with the name within that reply's timeout. */
void database_guard_on_entry(struct frontend *f, uint64_t dir, const char *name, uint64_t ino)
{
    struct database_names *names = &f->database_names;
    if (sqlite_main_name_size(name) == 0)
        return;
    LOCK_UNTIL_RETURN(names);
    struct database_name *entry = &names->at[ino % ARRAY_COUNT(names->at)];
    uint64_t former = atomic_load(&entry->ino);
    if (f->config.is_relaxed && former != ino && sqlite_is_wal_name(entry->name) &&
        inode_refs_holds(f->config.inodes, former))
        atomic_store(&entry->has_displaced_wal, true);
    atomic_store(&entry->searched_ino, 0);
    entry->dir = dir;
    snprintf(entry->name, sizeof entry->name, "%s", name);
    atomic_store(&entry->ino, ino);
}

/* Returns the directory of @ino and sets @name, or returns 0. */
static uint64_t recall_name(struct frontend *f, uint64_t ino, char name[FILE_NAME_MAX + 1])
{
    struct database_names *names = &f->database_names;
    const struct database_name *entry = &names->at[ino % ARRAY_COUNT(names->at)];
    if (atomic_load(&entry->ino) != ino)
        return 0;
    LOCK_UNTIL_RETURN(names);
    memcpy(name, entry->name, sizeof entry->name);
    return atomic_load(&entry->ino) == ino ? entry->dir : 0;
}

/* The same from the store, which has to scan the directory. @path gets a slash before the name. */
static uint64_t search_name(uint64_t ino, char path[FILE_NAME_MAX + 2])
{
    struct look *look = &worker_self()->look;
    uint64_t dir;
    if (look_begin(look) < 0)
        return 0;
    int rc = store_name(look->both, ino, &dir, path);
    look_end(look);
    return rc == 0 ? dir : 0;
}

/* A takeover, or the name of another inode, can have displaced the name. */
static bool refuses_open(struct frontend *f, pid_t thread, uint64_t ino)
{
    char path[FILE_NAME_MAX + 2], *name = path + 1;
    uint64_t dir = recall_name(f, ino, name);
    if (!dir && database_guard_has_lost(f, 0, thread))
        dir = search_name(ino, path);
    return dir && refuses_name(f, thread, dir, name, false);
}

/* The store is searched only if the name may have been displaced, or was given to another daemon.
 */
bool database_guard_may_be_wal(struct frontend *f, uint64_t ino)
{
    char path[FILE_NAME_MAX + 2], *name = path + 1;
    struct database_name *entry = &f->database_names.at[ino % ARRAY_COUNT(f->database_names.at)];
    if (recall_name(f, ino, name))
        return sqlite_is_wal_name(name);
    if (atomic_load(&entry->searched_ino) == ino ||
        !(atomic_load(&entry->has_displaced_wal) || frontend_is_inherited(f, ino)))
        return false;
    uint64_t dir = search_name(ino, path);
    bool may_be_wal = !dir || sqlite_is_wal_name(name);
    if (!may_be_wal)
        atomic_store(&entry->searched_ino, ino);
    else if (dir)
        database_guard_on_entry(f, dir, name, ino);
    return may_be_wal;
}

/* ---- retired node IDs ---- */

static bool is_retired(struct frontend *f, uint64_t node)
{
    return !(node & NODE_TWIN) && locked_is_retired(f->locked, NODE_INO(node), 0) &&
           node != inode_refs_node(f->config.inodes, NODE_INO(node));
}

/* After ESTALE, the kernel looks a cached name up again, and gets the new node ID. */
static int error_of_retired(const struct fuse_in_header *in)
{
    const void *body = in + 1;
    switch (in->opcode) {
    case FUSE_OPEN:
    case FUSE_READ: /* after EIO, SQLite would report that the database is corrupt */
        return ESTALE;
    case FUSE_GETATTR:
    case OPCODE_STATX:
        return ((const struct fuse_getattr_in *)body)->getattr_flags & FUSE_GETATTR_FH ? EIO
                                                                                       : ESTALE;
    case FUSE_SETATTR:
        return ((const struct fuse_setattr_in *)body)->valid & FATTR_FH ? EIO : ESTALE;
    case FUSE_SETLK:
    case FUSE_SETLKW:
        return ((const struct fuse_lk_in *)body)->lk.type == F_UNLCK ? 0 : EIO;
    case FUSE_WRITE:
    case FUSE_FALLOCATE:
    case FUSE_COPY_FILE_RANGE:
    case OPCODE_COPY_FILE_RANGE_64:
        return EIO;
    default:
        return 0;
    }
}

int database_guard_check_request(struct frontend *f, struct fuse_in_header *in)
{
    if (is_retired(f, *translate_other_node(in)))
        return error_of_retired(in);
    const struct fuse_open_in *open = (const void *)(in + 1);
    bool opens_to_write = in->opcode == FUSE_OPEN && (open->flags & O_ACCMODE) != O_RDONLY;
    return opens_to_write && refuses_open(f, (pid_t)in->pid, NODE_INO(in->nodeid)) ? EIO : 0;
}
