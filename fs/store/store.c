#include "fs/store/store.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/anchor.h"
#include "base/assert.h"
#include "fs/store/cache/cache_writes.h"
#include "fs/store/checkpoint.h"
#include "fs/store/chunk.h"
#include "fs/store/claims.h"
#include "fs/store/tree_snapshots.h"
#include "fs/store/records/damage.h"
#include "fs/store/records/journal.h"
#include "fs/store/dirent.h"
#include "base/disk.h"
#include "base/level.h"
#include "fs/store/environment.h"
#include "fs/store/inode.h"
#include "fs/store/lmdb/format.h"
#include "fs/store/records/prefetch.h"
#include "fs/store/locks.h"
#include "fs/store/reader.h"

__attribute__((format(printf, 4, 5))) static int fail(int rc, char *error, size_t error_size,
                                                      const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(error, error_size, format, arguments);
    va_end(arguments);
    return rc;
}

/* An empty filesystem, at slot 0. */
static int create_root(struct store *s)
{
    s->meta = (struct meta){
        .next_ino = FS_ROOT_INO, .next_cookie = DIRENT_COOKIE_FIRST, .is_light = s->is_light};
    struct inode root = {
        .attr = {.mode = S_IFDIR | 0755, .nlink = 2, .size = 4096},
        .parent = FS_ROOT_INO,
        .data = FS_ROOT_INO,
    };
    return inode_add(s, &root);
}

static int create_contents(struct store *s)
{
    int rc = store_begin(s);
    if (rc)
        return rc;
    rc = environment_open_dbs(s, MDB_CREATE);
    if (rc == 0)
        rc = create_root(s);
    if (rc == 0)
        return store_commit(s);
    mdb_txn_abort(s->txn);
    s->txn = NULL;
    return rc;
}

/* The environment is made under another name, and `checkpoint` names the one it gets: so a
 * checkpoint without its directory is a creation to be finished, and a directory without checkpoint
 * a loss. */
static int create_env(struct store *s)
{
    char path[PATH_MAX];
    int rc = environment_path(path, s, ENVIRONMENT_UNBORN, NULL);
    if (rc)
        return rc;
    rc = disk_remove_env(path);
    if (rc == 0)
        rc = disk_make_dir(path);
    if (rc)
        return rc;
    rc = environment_open(s, ENVIRONMENT_UNBORN);
    if (rc == 0)
        rc = create_contents(s);
    if (rc == 0)
        rc = store_errno(mdb_env_sync(s->env, 1));
    if (rc == 0)
        rc = disk_sync_dir(path);
    if (rc == 0)
        rc = disk_sync_dir(s->state_dir); /* the directory lasts before a checkpoint speaks of it */
    struct checkpoint c = {.metas = NULL};
    if (rc == 0)
        rc = checkpoint_take(s, &c);
    environment_close(s);
    if (rc == 0) {
        snprintf(c.name, sizeof c.name, "%s", ENVIRONMENT_FIRST);
        rc = checkpoint_save(s->state_dir, &c);
    }
    checkpoint_free(&c);
    inode_cache_clear(s->inodes);
    return rc;
}

/* Load `checkpoint`; make the environment if there is neither. */
static int find_checkpoint(struct store *s, struct checkpoint *c, char *error, size_t error_size)
{
    int rc = checkpoint_load(s->state_dir, c);
    if (rc == -EBADMSG)
        return fail(rc, error, error_size, "%s/checkpoint is corrupt", s->state_dir);
    if (rc != -ENOENT)
        return rc;
    uint64_t number;
    rc = environment_last(s, &number);
    if (number > 0)
        return fail(-EBADMSG, error, error_size,
                    "%s/store.%" PRIu64 " exists, but its checkpoint is missing", s->state_dir,
                    number);
    if (rc == 0)
        rc = create_env(s);
    return rc ? rc : checkpoint_load(s->state_dir, c);
}

static int finish_creation(struct store *s)
{
    int rc = environment_exists(s, s->name);
    if (rc)
        return rc < 0 ? rc : 0;
    char from[PATH_MAX], to[PATH_MAX];
    rc = environment_path(from, s, ENVIRONMENT_UNBORN, NULL);
    if (rc == 0)
        rc = environment_path(to, s, s->name, NULL);
    if (rc)
        return rc;
    if (rename(ANCHORED(from), ANCHORED(to)))
        return -errno;
    return disk_sync_dir(s->state_dir);
}

/* LMDB gets to see its file only once every page is as it must be. */
static int check_pages(struct store *s, const char *path, const struct checkpoint *c,
                       struct pages_found *found)
{
    int fd = open(ANCHORED(path), O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return -errno;
    int rc = environment_learn_pages(s, fd, c->metas, c->page_size, found);
    close(fd);
    return rc;
}

/* Always the same, after a crash or not; see fs/store/checkpoint.h. */
static int open_at_checkpoint(struct store *s, const struct checkpoint *c, bool checks,
                              struct pages_found *found)
{
    char path[PATH_MAX], lock[PATH_MAX];
    int rc = environment_path(path, s, s->name, "data.mdb");
    if (rc == 0)
        rc = environment_path(lock, s, s->name, "lock.mdb");
    if (rc == 0 && unlink(ANCHORED(lock)) && errno != ENOENT)
        rc = -errno;
    if (rc == 0 && checks)
        rc = check_pages(s, path, c, found);
    if (rc == 0)
        rc = disk_overwrite(path, c->metas, 2 * (size_t)c->page_size);
    if (rc == 0)
        rc = environment_open(s, s->name);
    if (rc == 0)
        rc = checkpoint_pin(s, &s->pinned);
    if (rc == 0)
        rc = environment_load(s);
    if (rc == 0 && s->meta.applied != c->applied)
        rc = -EBADMSG;
    /* Nobody may build on a placeholder (fs/store/maintenance/placeholder.h). */
    if (rc == 0 && s->meta.next_ino == 0)
        rc = -EBADMSG;
    if (rc == 0 && checks && (rc = environment_check_keys(&s->meta, found)))
        snprintf(found->problem, sizeof found->problem, "records are missing or unexpected");
    return rc;
}

static void init_locks(struct store *s)
{
    pthread_rwlock_init(&s->swap, NULL);
    pthread_mutex_init(&s->lock, NULL);
}

struct store *store_new(const char *state_dir)
{
    struct store *s = calloc(1, sizeof *s);
    if (!s)
        return NULL;
    init_locks(s);
    s->state_dir = strdup(state_dir);
    s->directory = -1;
    s->sessions = calloc(1, sizeof *s->sessions);
    s->claims = calloc(1, sizeof *s->claims);
    s->snapshots = calloc(1, sizeof *s->snapshots);
    s->inodes = inode_cache_new();
    s->scratch = chunk_scratch_new();
    s->locks = locks_scratch_new();
    s->exports = calloc(1, sizeof *s->exports);
    s->damage = damage_new();
    s->journal = calloc(1, sizeof *s->journal);
    s->prefetch = prefetch_new();
    s->deletions_max = SLOT_DELETIONS_MAX;
    if (s->state_dir && s->sessions && s->claims && s->snapshots && s->inodes && s->scratch &&
        s->locks && s->exports && s->damage && s->journal && s->prefetch)
        return s;
    store_close(s);
    return NULL;
}

static int open_or_make(struct store *s, bool checks, char *error, size_t error_size)
{
    struct checkpoint c = {.metas = NULL};
    int rc = checkpoint_hold_directory(s);
    if (rc == 0)
        rc = find_checkpoint(s, &c, error, error_size);
    if (rc == 0) {
        memcpy(s->name, c.name, sizeof s->name);
        rc = finish_creation(s);
    }
    if (rc == 0)
        rc = environment_remove_others(s); /* of a snapshot that was not, or was, installed */
    struct pages_found found = {.pages = 0};
    if (rc == 0)
        rc = open_at_checkpoint(s, &c, checks, &found);
    checkpoint_free(&c);
    if (rc == -EBADMSG && found.problem[0])
        return fail(rc, error, error_size, "the store in %s is corrupt: %s", s->state_dir,
                    found.problem);
    if (rc == -EREMOTE)
        return fail(rc, error, error_size,
                    s->is_light ? "the store in %s belongs to a full member; use a new state "
                                  "directory for a light member"
                                : "the store in %s belongs to a light member and has no file data; "
                                  "use the state directory of a full member",
                    s->state_dir);
    return rc;
}

int store_open_with(const char *state_dir, unsigned flags, struct store **out, char *error,
                    size_t error_size)
{
    if (error_size)
        error[0] = '\0';
    struct store *s = store_new(state_dir);
    if (!s)
        return fail(-ENOMEM, error, error_size, "out of memory");
    s->is_light = flags & STORE_LIGHT;
    int rc = open_or_make(s, !(flags & STORE_UNCHECKED), error, error_size);
    if (rc) {
        if (error_size && error[0] == '\0')
            fail(rc, error, error_size, "cannot open the store in %s: %s", state_dir,
                 rc == -EBADMSG           ? "it is corrupt"
                 : rc == -EPROTONOSUPPORT ? LEVEL_UNKNOWN
                 : rc == -EMEDIUMTYPE     ? format_problem()
                 : rc == -EPROTO ? "its format is from an unsupported earlier paxfs; create a new "
                                   "cluster and copy the files to it"
                                 : strerror(-rc));
        store_close(s);
        return rc;
    }
    *out = s;
    return 0;
}

int store_open(const char *state_dir, struct store **out, char *error, size_t error_size)
{
    return store_open_with(state_dir, 0, out, error, error_size);
}

void store_close(struct store *s)
{
    if (!s)
        return;
    if (s->txn)
        mdb_txn_abort(s->txn);
    reader_free_frozen(s->frozen);
    environment_close(s);
    journal_free(s->journal);
    inode_cache_free(s->inodes);
    chunk_scratch_free(s->scratch);
    locks_scratch_free(s->locks);
    free(s->exports);
    damage_free(s->damage);
    prefetch_free(s->prefetch);
    cache_writes_free(s->cache_writes);
    chunk_cache_close(s->cache);
    free(s->sessions);
    free(s->claims);
    free(s->snapshots);
    free(s->state_dir);
    if (s->directory >= 0)
        close(s->directory);
    pthread_mutex_destroy(&s->lock);
    pthread_rwlock_destroy(&s->swap);
    free(s);
}
