#include "fs/fuse/locks/host_memory.h"

#include <string.h>

#include "base/limits.h"
#include "fs/fuse/sqlite/format.h"
#include "fs/fuse/system/caller.h"
#include "fs/store/read/lock_query.h"
#include "fs/store/store.h"

enum { LMDB_BYTE = 0 }; /* see mdb_env_excl_lock() */
enum { TURSO_BYTE = 0 };

static const struct {
    const char *name; /* the end of the path */
    const char *log;  /* its replacement in the path of the file written under the lock */
    uint64_t offset;  /* the locked byte */
} memories[] = {
    {SQLITE_SHM_SUFFIX, SQLITE_WAL_SUFFIX, SQLITE_OPEN_BYTE},
    {"/lock.mdb", "/data.mdb", LMDB_BYTE},
    {"-lock", "", LMDB_BYTE}, /* MDB_NOSUBDIR */
    {"-tshm", SQLITE_WAL_SUFFIX, TURSO_BYTE},
};

bool host_memory_to_log_path(char *path, uint64_t offset)
{
    for (size_t i = 0; i < ARRAY_COUNT(memories); i++) {
        size_t size = strlen(path), end = strlen(memories[i].name);
        if (offset == memories[i].offset && size >= end &&
            strcmp(path + size - end, memories[i].name) == 0) {
            memcpy(path + size - end, memories[i].log, strlen(memories[i].log) + 1);
            return true;
        }
    }
    return false;
}

static bool has_range_of_memory(const struct fs_lock *lock)
{
    if ((lock->flags & FS_LOCK_FLOCK) || lock->start != lock->end)
        return false;
    for (size_t i = 0; i < ARRAY_COUNT(memories); i++)
        if (lock->start == memories[i].offset)
            return true;
    return false;
}

/* The kernel also adds this mark when it has only dropped the cached name. */
static void remove_deleted_mark(char *path)
{
    static const char mark[] = " (deleted)";
    size_t size = strlen(path), mark_size = sizeof mark - 1;
    if (size > mark_size && strcmp(path + size - mark_size, mark) == 0)
        path[size - mark_size] = '\0';
}

/* /proc is tried first, because the store has to scan the directory for the name. */
bool host_memory_is_asked(struct look *look, pid_t thread, uint64_t ino, const struct fs_lock *lock,
                          uint64_t *log)
{
    char path[PATH_MAX];
    uint64_t dir;
    struct fs_attr attr;
    bool is_memory = lock->start == SQLITE_OPEN_BYTE; /* if the name is unknown; many lock byte 0 */
    if (log)
        *log = 0;
    if ((lock->flags & FS_LOCK_EXCLUSIVE) || !has_range_of_memory(lock))
        return false;
    if (caller_locked_path(thread, path)) {
        remove_deleted_mark(path);
        is_memory = host_memory_to_log_path(path, lock->start);
        if (is_memory && log)
            *log = caller_open_ino(thread, path);
    } else if (look_begin(look) == 0) {
        if (store_name(look->both, ino, &dir, path) == 0)
            is_memory = host_memory_to_log_path(path, lock->start);
        if (is_memory && log && path[0] && path[1] &&
            store_lookup(look->both, dir, path + 1, strlen(path + 1), &attr) == 0)
            *log = attr.ino;
        look_end(look);
    }
    return is_memory;
}

bool host_memory_is_elsewhere(struct store *s, uint64_t node, uint64_t ino, uint64_t offset)
{
    struct store_reader *reader;
    struct lock first = {.node = 0};
    if (store_look(s, &reader) < 0)
        return true;
    int rc = store_lock_first(reader, ino, offset, &first);
    store_look_end(reader);
    return rc < 0 || (first.node != 0 && first.node != node);
}
