#include "migrate/store/repage.h"

#include <errno.h>
#include <stdio.h>
#include <sys/stat.h>

#include "base/anchor.h"
#include "base/disk.h"
#include "base/in_place.h"
#include "base/limits.h"
#include "fs/store/lmdb/page.h"
#include "fs/store/records/state.h"

/* Each batch is synced, so that no long sync delays the log on the same disk. */
#define BATCH_BYTES (16 * MIB)

enum { GROWTH_MAX = 2 }; /* a record takes at most about twice its size */

struct copy {
    const char *path; /* of the target */
    uint64_t room_left;
    MDB_env *target;
    MDB_txn *reading, *writing;
    uint64_t batch_bytes;
};

/* The static functions return LMDB's codes, which include positive errno values. */

static int open_file(const char *path, unsigned flags, uint64_t map_size, MDB_env **env)
{
    int rc = mdb_env_create(env);
    if (rc == 0)
        rc = mdb_env_set_mapsize(*env, map_size);
    if (rc == 0)
        rc = mdb_env_set_maxdbs(*env, (int)DB_COUNT + LOCAL_COUNT);
    return rc ? rc : mdb_env_open(*env, ANCHORED(path), flags | MDB_NOSUBDIR | MDB_NOLOCK, 0600);
}

static int commit_batch(struct copy *c)
{
    int rc = -disk_has_room(c->path, c->room_left + GROWTH_MAX * c->batch_bytes);
    if (rc)
        return rc;
    rc = mdb_txn_commit(c->writing);
    c->writing = NULL;
    c->batch_bytes = 0;
    return rc ? rc : mdb_txn_begin(c->target, NULL, 0, &c->writing);
}

static int copy_database(struct copy *c, const char *name)
{
    MDB_dbi from, to;
    MDB_cursor *cursor;
    MDB_val key, value;
    int rc = mdb_dbi_open(c->reading, name, 0, &from);
    if (rc == 0)
        rc = mdb_dbi_open(c->writing, name, MDB_CREATE, &to);
    if (rc == 0)
        rc = mdb_cursor_open(c->reading, from, &cursor);
    if (rc)
        return rc;
    while (rc == 0 && (rc = mdb_cursor_get(cursor, &key, &value, MDB_NEXT)) == 0) {
        c->batch_bytes += key.mv_size + value.mv_size;
        rc = mdb_put(c->writing, to, &key, &value, MDB_APPEND);
        if (rc == 0 && c->batch_bytes >= BATCH_BYTES)
            rc = commit_batch(c);
    }
    mdb_cursor_close(cursor);
    return rc == MDB_NOTFOUND ? 0 : rc;
}

/* The keys of the unnamed database are the names of the others. */
static int copy_databases(struct copy *c)
{
    MDB_dbi names;
    MDB_cursor *cursor;
    MDB_val key, value;
    int rc = mdb_dbi_open(c->reading, NULL, 0, &names);
    if (rc == 0)
        rc = mdb_cursor_open(c->reading, names, &cursor);
    if (rc)
        return rc;
    while (rc == 0 && (rc = mdb_cursor_get(cursor, &key, &value, MDB_NEXT)) == 0) {
        char name[PAGE_KEY_MAX + 1];
        (void)snprintf(name, sizeof name, "%.*s", (int)key.mv_size, (const char *)key.mv_data);
        rc = copy_database(c, name);
    }
    mdb_cursor_close(cursor);
    return rc == MDB_NOTFOUND ? commit_batch(c) : rc;
}

int repage(const char *from, const char *to, uint64_t room_left)
{
    struct stat status;
    if (stat(ANCHORED(from), &status) < 0)
        return -errno;
    uint64_t size = (uint64_t)status.st_size;
    struct copy c = {.path = to, .room_left = room_left};
    MDB_env *source = NULL;
    int rc = open_file(from, MDB_RDONLY, size, &source);
    if (rc == 0)
        rc = open_file(to, 0, GROWTH_MAX * size + BATCH_BYTES, &c.target);
    int fd;
    if (rc == 0 && mdb_env_get_fd(c.target, &fd) == 0)
        in_place_grow_exactly(fd);
    if (rc == 0)
        rc = mdb_txn_begin(source, NULL, MDB_RDONLY, &c.reading);
    if (rc == 0)
        rc = mdb_txn_begin(c.target, NULL, 0, &c.writing);
    if (rc == 0)
        rc = copy_databases(&c);
    mdb_txn_abort(c.writing); /* these four accept NULL */
    mdb_txn_abort(c.reading);
    mdb_env_close(c.target);
    mdb_env_close(source);
    return store_errno(rc);
}
