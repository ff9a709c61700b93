/* Files that processes share through mmap, such as SQLite's -shm file, may be open on one host
 * only. Uses a real mount (needs root and /dev/fuse). */
#include <criterion/criterion.h>

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

#include <sys/stat.h>
#include <sys/wait.h>

#include "fs/fuse/locks/host_memory.h"
#include "tests/support/local_backend.h"

enum { PLACE = 128 };

static struct local_backend *backend;

static void start(void)
{
    backend = local_backend_start(&(struct local_backend_config){.ticks = true});
    cr_assert_eq(chdir(local_backend_mountpoint(backend)), 0);
}

static void stop(void)
{
    cr_assert_eq(chdir("/"), 0);
    local_backend_stop(backend);
}

TestSuite(host_memory, .init = start, .fini = stop, .timeout = 300);

static int make(const char *name)
{
    int fd = open(name, O_CREAT | O_RDWR, 0644);
    cr_assert_geq(fd, 0);
    return fd;
}

static uint64_t ino_of(int fd)
{
    struct stat st;
    cr_assert_eq(fstat(fd, &st), 0);
    return st.st_ino;
}

/* Takes the shared lock that marks a database as open; LMDB uses @place 0. Returns 0 or an
 * errno. */
static int share_at(int fd, off_t place)
{
    struct flock l = {.l_type = F_RDLCK, .l_start = place, .l_len = 1};
    return fcntl(fd, F_SETLK, &l) < 0 ? errno : 0;
}

/* Takes SQLite's shared lock. */
static int share(int fd)
{
    return share_at(fd, PLACE);
}

static int share_in_child(int fd)
{
    int status;
    pid_t child = local_backend_fork(backend);
    if (child == 0)
        _exit(share(fd));
    cr_assert_eq(waitpid(child, &status, 0), child);
    return WEXITSTATUS(status);
}

/* Locks or unlocks SQLite's byte for a process of another host. */
static void apply_remote(enum fs_op op, int fd)
{
    static uint64_t id;
    struct fs_command c = {.op = op, .ino = ino_of(fd)};
    c.lock = (struct fs_lock){.owner = 7, .handle = 7, .start = PLACE, .end = PLACE, .id = ++id};
    cr_assert_eq(local_backend_apply(backend, &c).error, 0);
}

/* Whether another host could lock the whole file exclusively. */
static bool is_free(int fd)
{
    struct fs_command c = {.op = FS_LOCK, .ino = ino_of(fd)};
    c.lock = (struct fs_lock){
        .owner = 8, .handle = 8, .id = UINT32_MAX, .end = LOCK_END_MAX, .flags = FS_LOCK_EXCLUSIVE};
    if (local_backend_apply(backend, &c).verdict != FS_LOCK_GRANTED)
        return false;
    c.op = FS_UNLOCK;
    local_backend_apply(backend, &c);
    return true;
}

Test(host_memory, belongs_to_the_host_that_locks_it_first)
{
    int fd = make("a.db-shm");
    apply_remote(FS_LOCK, fd);
    cr_expect_eq(share(fd), EAGAIN);
    apply_remote(FS_UNLOCK, fd);
    while (!is_free(fd)) /* the refused lock is being released */
        usleep(1000);
    cr_expect_eq(share(fd), 0);
    close(fd);
}

/* The other host's lock exists briefly, until that host refuses it. */
Test(host_memory, stays_open_to_all_processes_of_its_host)
{
    int fd = make("a.db-shm");
    cr_expect_eq(share(fd), 0);
    apply_remote(FS_LOCK, fd);
    cr_expect_eq(share_in_child(fd), 0);
    close(fd);
}

Test(host_memory, does_not_affect_other_files)
{
    int fd = make("records");
    apply_remote(FS_LOCK, fd);
    cr_expect_eq(share(fd), 0);
    close(fd);
}

/* A lock outlives its session, and a revocation would fence all files of this process.
 * Breaking the lock affects only the database. */
static void lose_lock(int fd)
{
    const struct fs_command c = {.op = FS_LOCK_BREAK, .ino = ino_of(fd)};
    cr_assert_eq(local_backend_apply(backend, &c).error, 0);
}

Test(host_memory, losing_the_lock_fences_writes_to_the_sqlite_wal)
{
    int memory = make("a.db-shm"), log = make("a.db-wal"), other = make("other");
    cr_assert_eq(share(memory), 0);
    cr_expect_eq(write(log, "x", 1), 1);
    lose_lock(memory);
    cr_expect(write(log, "y", 1) < 0 && errno == EIO);
    cr_expect_eq(write(other, "y", 1), 1);
    close(memory), close(log), close(other);
    log = make("a.db-wal");
    cr_expect_eq(write(log, "z", 1), 1);
    close(log);
}

/* The session expires, and another host takes over the lock at @place of the shared memory. */
static void expect_unwritable_after_takeover(const char *memory_name, off_t place,
                                             const char *data_name)
{
    int memory = make(memory_name), data = make(data_name);
    cr_assert_eq(share_at(memory, place), 0);
    struct fs_command take = {.op = FS_LOCK, .ino = ino_of(memory)};
    take.lock = (struct fs_lock){
        .owner = 7, .handle = 7, .id = 1, .end = LOCK_END_MAX, .flags = FS_LOCK_EXCLUSIVE};
    cr_assert_eq(local_backend_expire(backend, &take).verdict, FS_LOCK_GRANTED);
    cr_expect(write(data, "x", 1) < 0 && errno == EIO);
    close(memory);
    close(make("other")); /* waits for the end of the fence */
    cr_expect(write(data, "x", 1) < 0 && errno == EIO);
    close(data);
}

Test(host_memory, the_old_sqlite_wal_stays_unwritable_after_another_host_took_the_database)
{
    expect_unwritable_after_takeover("a.db-shm", PLACE, "a.db-wal");
}

Test(host_memory, the_old_lmdb_data_stays_unwritable_after_another_host_took_its_directory)
{
    cr_assert_eq(mkdir("db", 0755), 0);
    expect_unwritable_after_takeover("db/lock.mdb", 0, "db/data.mdb");
}

Test(host_memory, the_old_lmdb_data_stays_unwritable_after_another_host_took_its_file)
{
    expect_unwritable_after_takeover("a.mdb-lock", 0, "a.mdb");
}

Test(host_memory, the_old_turso_wal_stays_unwritable_after_another_host_took_the_database)
{
    expect_unwritable_after_takeover("a.db-tshm", 0, "a.db-wal");
}

Test(host_memory, losing_the_lock_fences_writes_to_the_lmdb_data)
{
    static const char *const names[][2] = {{"db/lock.mdb", "db/data.mdb"}, {"a.mdb-lock", "a.mdb"}};
    cr_assert_eq(mkdir("db", 0755), 0);
    for (size_t i = 0; i < ARRAY_COUNT(names); i++) {
        int memory = make(names[i][0]), data = make(names[i][1]);
        cr_assert_eq(share_at(memory, 0), 0);
        cr_expect_eq(write(data, "x", 1), 1);
        lose_lock(memory);
        cr_expect(write(data, "y", 1) < 0 && errno == EIO, "%s", names[i][1]);
        close(memory), close(data);
    }
}

Test(host_memory, is_found_in_the_store_for_a_caller_with_pid_0)
{
    static const struct {
        const char *name, *log;
        uint64_t byte;
        bool is_memory;
    } cases[] = {
        {"lock.mdb", "data.mdb", 0, true}, {"app.db-lock", "app.db", 0, true},
        {"a-shm", "a-wal", PLACE, true},   {"-lock", NULL, 0, true},
        {"b-shm", NULL, 0, false},         {"records", NULL, PLACE, false},
        {"c-tshm", "c-wal", 0, true},      {"d-tshm", NULL, PLACE, false},
    };
    struct look look;
    cr_assert_eq(look_init(&look, local_backend_store(backend), NULL), 0);
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        const struct fs_lock lock = {.start = cases[i].byte, .end = cases[i].byte};
        int memory = make(cases[i].name), log = make(cases[i].log ? cases[i].log : "other");
        uint64_t found;
        cr_expect_eq(host_memory_is_asked(&look, 0, ino_of(memory), &lock, &found),
                     cases[i].is_memory, "%s", cases[i].name);
        cr_expect_eq(found, cases[i].log ? ino_of(log) : 0, "%s", cases[i].name);
        close(memory), close(log);
    }
    look_deinit(&look);
}
