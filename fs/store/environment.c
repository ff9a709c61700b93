#include "fs/store/environment.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/anchor.h"
#include "base/assert.h"
#include "fs/store/checkpoint.h"
#include "fs/store/chunk.h"
#include "fs/store/claims.h"
#include "base/disk.h"
#include "base/in_place.h"
#include "fs/store/lmdb/guard.h"
#include "fs/store/records/sums.h"
#include "fs/store/lmdb/calls.h"
#include "fs/store/lmdb/fault.h"
#include "fs/store/lmdb/format.h"
#include "fs/store/records/map.h"
#include "fs/store/records/local.h"
#include "fs/store/inode.h"
#include "fs/store/members.h"
#include "fs/store/sessions.h"
#include "fs/store/tree_snapshots.h"
#include "fs/store/store.h"

/* Addresses, not memory or disk: the map cannot grow while a checkpoint is pinned, and one always
 * is. As many as there are: some machines, and the thread sanitizer, have room for fewer. */
#ifdef __SANITIZE_THREAD__
#define MAP_SIZE_MAX (64 * GIB)
#else
#define MAP_SIZE_MAX (16 * 1024 * GIB)
#endif
#define MAP_SIZE_MIN (16 * GIB)

enum { READERS_MAX = 126 };

static const char *const db_names[(int)DB_COUNT + LOCAL_COUNT] = {
    [DB_META] = "sessions",   [DB_INODES] = "inodes",     [DB_DIRENTS] = "dirents",
    [DB_COOKIES] = "cookies", [DB_CHUNKS] = "chunks",     [DB_XATTRS] = "xattrs",
    [DB_ORPHANS] = "orphans", [DB_SESSIONS] = "sessions", [DB_STALE] = "stale",
    [DB_LOCKS] = "locks",     [DB_COUNT] = LOCAL_NAMES,
};

const char *environment_table_name(unsigned table)
{
    return db_names[table];
}

/* ---- directories ---- */

int environment_path(char path[PATH_MAX], const struct store *s, const char *name, const char *file)
{
    int size = snprintf(path, PATH_MAX, "%s/%s%s%s", s->state_dir, name, file ? "/" : "",
                        file ? file : "");
    return size > 0 && size < PATH_MAX ? 0 : -ENAMETOOLONG;
}

uint64_t environment_number(const char *name)
{
    static const char prefix[] = "store.";
    if (strncmp(name, prefix, sizeof prefix - 1) != 0)
        return 0;
    const char *digits = name + sizeof prefix - 1;
    char *end;
    errno = 0;
    uint64_t number = strtoull(digits, &end, 10);
    bool is_plain = digits[0] >= '1' && digits[0] <= '9' && *end == '\0' && errno == 0;
    return is_plain ? number : 0;
}

int environment_exists(const struct store *s, const char *name)
{
    char path[PATH_MAX];
    int rc = environment_path(path, s, name, NULL);
    if (rc)
        return rc;
    if (access(ANCHORED(path), F_OK) == 0)
        return 1;
    return errno == ENOENT ? 0 : -errno;
}

int environment_last(const struct store *s, uint64_t *number)
{
    *number = 0;
    DIR *dir = opendir(ANCHORED(s->state_dir));
    if (!dir)
        return -errno;
    struct dirent *entry;
    while ((entry = readdir(dir))) {
        uint64_t n = environment_number(entry->d_name);
        *number = n > *number ? n : *number;
    }
    closedir(dir);
    return 0;
}

int environment_remove(const struct store *s, const char *name)
{
    char path[PATH_MAX];
    int rc = environment_path(path, s, name, NULL);
    return rc ? rc : disk_remove_env(path);
}

int environment_remove_others(const struct store *s)
{
    DIR *dir = opendir(ANCHORED(s->state_dir));
    if (!dir)
        return -errno;
    int rc = 0;
    struct dirent *entry;
    while (rc == 0 && (entry = readdir(dir))) {
        const char *name = entry->d_name;
        bool is_one = environment_number(name) || strcmp(name, ENVIRONMENT_UNBORN) == 0;
        if (is_one && strcmp(name, s->name) != 0 && strcmp(name, s->spared) != 0)
            rc = environment_remove(s, name);
    }
    closedir(dir);
    return rc;
}

/* ---- open and close ---- */

/* LMDB calls this where pages contradict each other. */
static void on_assertion(MDB_env *env, const char *text)
{
    (void)env;
    fault_end(text);
}

/* A descriptor of memory that LMDB opens as @lock; -1: there is none. */
static int lay_lock(const char *lock)
{
    char memory[32];
    int fd = memfd_create("paxfs-readers", MFD_CLOEXEC);
    if (fd < 0)
        return -1;
    snprintf(memory, sizeof memory, "/proc/self/fd/%d", fd);
    if ((unlink(ANCHORED(lock)) == 0 || errno == ENOENT) && symlink(memory, ANCHORED(lock)) == 0)
        return fd;
    close(fd);
    return -1;
}

/* LMDB maps its table of readers writable. On a filesystem that puts each page that is written into
 * a new place, as btrfs, a full disk would end the process there by SIGBUS. No other process reads
 * the store, so the table is in memory, by a link that is there only meanwhile. Where that cannot
 * be, LMDB makes a file. */
static int open_with_lock(MDB_env *env, const char *path)
{
    char lock[PATH_MAX + sizeof "/lock.mdb"];
    snprintf(lock, sizeof lock, "%s/lock.mdb", path);
    int fd = lay_lock(lock);
    int rc = mdb_env_open(env, ANCHORED(path), MDB_NOSYNC | MDB_NOTLS, 0600);
    if (fd >= 0) {
        (void)unlink(ANCHORED(lock));
        close(fd);
    }
    return rc;
}

/* A test can fill a small map, but not one of MAP_SIZE_MIN. */
static uint64_t limit_for_test(uint64_t map_size)
{
    const char *mib = getenv("PAXFS_TEST_MAP_MIB");
    return mib ? strtoull(mib, NULL, 10) * MIB : map_size;
}

/* 0, or an LMDB code with no environment left. */
static int env_try(struct store *s, const char *path, uint64_t map_size)
{
    int rc = mdb_env_create(&s->env);
    if (rc)
        return rc;
    (void)mdb_env_set_assert(s->env, on_assertion);
    rc = mdb_env_set_mapsize(s->env, limit_for_test(map_size));
    if (rc == 0)
        rc = mdb_env_set_maxdbs(s->env, (int)DB_COUNT + LOCAL_COUNT);
    if (rc == 0)
        rc = mdb_env_set_maxreaders(s->env, READERS_MAX);
    if (rc == 0)
        rc = open_with_lock(s->env, path);
    MDB_stat stat;
    if (rc == 0)
        rc = mdb_env_stat(s->env, &stat);
    MDB_envinfo info;
    if (rc == 0)
        rc = mdb_env_info(s->env, &info);
    int fd;
    if (rc == 0)
        rc = mdb_env_get_fd(s->env, &fd);
    if (rc == 0) {
        in_place_trim(fd);
        in_place_grow_exactly(fd);
        s->page_size = stat.ms_psize;
        s->map_size = info.me_mapsize;
        return 0;
    }
    mdb_env_close(s->env);
    s->env = NULL;
    return rc;
}

/* The largest size of which two maps fit into the address space. A snapshot or a compaction opens a
 * second store, which must be able to hold as much as the first. */
static uint64_t usual_map_size;

static void find_usual_map_size(void)
{
    for (usual_map_size = MAP_SIZE_MAX; usual_map_size > MAP_SIZE_MIN; usual_map_size /= 2) {
        void *both = mmap(NULL, 2 * usual_map_size, PROT_NONE,
                          MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
        if (both != MAP_FAILED) {
            munmap(both, 2 * usual_map_size);
            return;
        }
    }
}

/* A file that has nearly outgrown the usual size gets the largest map that is available. */
static uint64_t map_size_for(const char *file)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, find_usual_map_size);
    struct stat status;
    bool is_large = stat(ANCHORED(file), &status) == 0 &&
                    (uint64_t)status.st_size > usual_map_size - usual_map_size / 16;
    return is_large ? MAP_SIZE_MAX : usual_map_size;
}

int environment_create_file(const char *file)
{
    int fd = open(ANCHORED(file), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0)
        return -errno;
    int rc = format_write_empty(fd, FORMAT_PAGE_SIZE);
    close(fd);
    return rc;
}

/* Gives the environment the checksums that the page walk has learned, if there was one. */
static int attach_guard(struct store *s)
{
    struct checksums *c = s->learned ? s->learned : checksums_new(s->page_size);
    s->learned = NULL;
    return c ? guard_attach(s->env, s->map, c) : -ENOMEM;
}

int environment_open(struct store *s, const char *name)
{
    char path[PATH_MAX], file[PATH_MAX];
    int rc = environment_path(path, s, name, NULL);
    if (rc == 0)
        rc = environment_path(file, s, name, "data.mdb");
    if (rc == 0 && access(ANCHORED(file), F_OK) != 0)
        rc = environment_create_file(file);
    if (rc)
        return rc;
    rc = ENOMEM;
    for (uint64_t size = map_size_for(file); rc == ENOMEM && size >= MAP_SIZE_MIN; size /= 2)
        rc = env_try(s, path, size);
    if (rc == 0)
        s->map = calls_last_map();
    map_set_read_ahead(s->map, s->map_size, false);
    return rc ? store_errno(rc) : attach_guard(s);
}

void environment_close(struct store *s)
{
    if (s->pinned)
        mdb_txn_abort(s->pinned);
    if (s->pinned_in_doubt)
        mdb_txn_abort(s->pinned_in_doubt);
    s->pinned = s->pinned_in_doubt = NULL;
    if (s->env) {
        guard_detach(s->env);
        mdb_env_close(s->env);
    }
    checksums_free(s->learned);
    s->learned = NULL;
    s->env = NULL;
    s->map = NULL;
}

int environment_open_dbs(struct store *s, unsigned flags)
{
    for (int db = 0; db < DB_COUNT; db++) {
        int rc = mdb_dbi_open(s->txn, db_names[db], flags, &s->dbis[db]);
        if (rc)
            return rc == MDB_NOTFOUND ? -EBADMSG : store_errno(rc);
    }
    return local_open(s);
}

/* Read all that is kept in memory from the batch just opened. */
static int load(struct store *s)
{
    int rc = environment_open_dbs(s, 0);
    if (rc == 0)
        rc = members_load(s); /* first: the level says whether the rest can be read */
    if (rc == 0)
        rc = store_meta_read(s, s->txn, &s->meta);
    if (rc == 0 && s->meta.is_light != s->is_light)
        rc = -EREMOTE;
    if (rc == 0)
        rc = sessions_load(s);
    if (rc == 0)
        rc = claims_load(s);
    if (rc == 0)
        rc = tree_snapshots_load(s);
    if (rc == 0)
        rc = inode_cache_load(s);
    if (rc == 0)
        rc = chunk_scratch_load(s);
    if (rc == 0)
        sums_load(s);
    s->has_released = local_exists(s);
    return rc;
}

int environment_load(struct store *s)
{
    int rc = store_begin(s);
    if (rc)
        return rc;
    rc = load(s);
    if (rc == 0)
        rc = store_errno(mdb_txn_commit(s->txn)); /* changes nothing; keeps the dbis */
    else
        mdb_txn_abort(s->txn);
    s->txn = NULL;
    s->committed = s->meta;
    s->sorting.space = s->meta.space;
    atomic_store(&s->applied, s->meta.applied);
    atomic_store(&s->time_ns, s->meta.time_ns);
    atomic_store(&s->checkpointed, s->meta.applied);
    store_count_pages(s);
    atomic_store(&s->pages_held_back, 0);
    return rc;
}

/* ---- what LMDB believes ---- */

int environment_check_pages(int fd, const uint8_t *metas, uint32_t page_size,
                            struct pages_found *found)
{
    if (format_is_foreign(metas))
        return -EMEDIUMTYPE;
    return pages_check(fd, metas, page_size, db_names, DB_COUNT, LOCAL_COUNT, found);
}

int environment_learn_pages(struct store *s, int fd, const uint8_t *metas, uint32_t page_size,
                            struct pages_found *found)
{
    ASSERT(!s->env && !s->learned);
    if (format_is_foreign(metas))
        return -EMEDIUMTYPE;
    s->learned = checksums_new(page_size);
    if (!s->learned)
        return -ENOMEM;
    return pages_check_until(fd, metas, page_size, db_names, DB_COUNT, LOCAL_COUNT, NULL,
                             s->learned, found);
}

int environment_check_pages_until(const struct store *s, int fd, const uint8_t *metas,
                                  const struct pages_stop *stop, struct pages_found *found)
{
    return pages_check_until(fd, metas, s->page_size, db_names, DB_COUNT, LOCAL_COUNT, stop,
                             guard_checksums(s->env), found);
}

int environment_check_keys(const struct meta *meta, const struct pages_found *found)
{
    /* The record that holds the sum is in none. */
    return found->keys - pages_key_term(DB_META, META_KEY, sizeof META_KEY - 1) == meta->keys
               ? 0
               : -EBADMSG;
}
