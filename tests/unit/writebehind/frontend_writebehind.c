/* A real mount over a write buffer: reads of unconfirmed changes, and the stopped mount. */
#include <criterion/criterion.h>

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <sched.h>
#include <string.h>
#include <unistd.h>

#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#include "fs/store/claims.h"
#include "fs/writebehind/write_buffer.h"
#include "tests/support/local_backend.h"

static struct local_backend *backend;
static struct frontend_config config;
static struct frontend *frontend;
static struct write_buffer *buffer;
static int memory;
static uint64_t dir;
static struct request *_Atomic held;
static _Atomic bool is_stopped;
static void (*local_wait)(void *context, struct request *r, enum wait_reason reason);

static void on_wait(void *context, struct request *r, enum wait_reason reason)
{
    if (reason == WAIT_CONFIRMATION)
        held = r;
    else
        local_wait(context, r, reason);
}

static bool on_is_stopped(void *context)
{
    (void)context;
    return is_stopped;
}

static struct fs_command named(enum fs_op op, uint64_t parent, const char *name)
{
    return (struct fs_command){.op = op,
                               .parent = parent,
                               .name = name,
                               .name_size = (uint32_t)strlen(name),
                               .mode = op == FS_UNLINK ? 0 : 0777};
}

static uint64_t apply(struct fs_command c)
{
    struct fs_outcome outcome = local_backend_apply(backend, &c);
    cr_assert_eq(outcome.error, 0);
    return outcome.attr.ino;
}

/* The buffer belongs to the node of local_backend_apply(), which has claimed "dir". */
static void setup(void)
{
    backend = local_backend_start(&(struct local_backend_config){.lends_nothing = true});
    local_backend_unmount(backend);
    struct store *store = local_backend_store(backend);
    dir = apply(named(FS_MKDIR, FS_ROOT_INO, "dir"));
    apply(named(FS_CREATE, dir, "old"));
    apply(named(FS_CREATE, FS_ROOT_INO, "file"));
    apply((struct fs_command){.op = FS_CLAIM, .ino = dir});
    memory = memfd_create("buffer", MFD_CLOEXEC);
    cr_assert_eq(write_buffer_open(store, FOREIGN_NODE, memory, 2 * MIB, &buffer), 0);
    config = local_backend_frontend_config(backend, local_backend_mount_fuse(backend));
    config.layer = buffer;
    local_wait = config.backend.wait;
    config.backend.wait = on_wait;
    config.backend.is_stopped = on_is_stopped;
    cr_assert_eq(frontend_start(&config, &frontend), 0);
    cr_assert_eq(chdir(local_backend_mountpoint(backend)), 0);
}

static _Atomic bool has_last_read_run;

static void run_last_read(struct request *r, int error, struct store_reader *reader)
{
    (void)r, (void)error, (void)reader;
    has_last_read_run = true;
}

/* The backend's thread replies to a read before it ends its view of the write buffer. */
static void await_reads(void)
{
    static struct request last = {.run = run_last_read};
    local_wait(backend, &last, WAIT_READ_INDEX);
    while (!has_last_read_run)
        sched_yield();
}

static void teardown(void)
{
    frontend_stop(frontend);
    await_reads();
    write_buffer_close(buffer);
    close(memory);
    local_backend_stop(backend);
}

TestSuite(frontend_writebehind, .init = setup, .fini = teardown, .timeout = 300);

static void make_unconfirmed(struct fs_command c)
{
    uint8_t bytes[256];
    struct store *on;
    struct fs_outcome outcome;
    size_t size = fs_command_encode(&c, bytes, sizeof bytes);
    cr_assert_eq(write_buffer_begin(buffer, &on), 0);
    cr_assert_eq(write_buffer_apply(on, 1, bytes, size, &outcome), 0);
    cr_assert_eq(outcome.error, 0);
    cr_assert_eq(write_buffer_commit(buffer, bytes, size), 0);
}

static void discard(void)
{
    apply((struct fs_command){.op = FS_END, .term = write_buffer_extent(buffer).generation});
    cr_assert_eq(write_buffer_discard(buffer, 1), 0);
}

/* ---- a call on another thread ---- */

static pthread_t caller;
static const char *path;
static _Atomic int result; /* an errno; -1: the call has not returned */

static void *stat_main(void *unused)
{
    struct stat st;
    result = stat(path, &st) < 0 ? errno : 0;
    return unused;
}

static void begin_held_stat(const char *of)
{
    path = of;
    result = -1;
    cr_assert_eq(pthread_create(&caller, NULL, stat_main, NULL), 0);
    while (!held && result < 0)
        sched_yield();
    cr_expect_eq(result, -1, "the call has not waited");
}

static int finish_stat(void)
{
    struct request *r = atomic_exchange(&held, NULL);
    if (r)
        local_wait(backend, r, WAIT_READ_INDEX);
    pthread_join(caller, NULL);
    return result;
}

/* ---- held reads ---- */

Test(frontend_writebehind, a_read_waits_until_its_change_is_confirmed)
{
    make_unconfirmed(named(FS_CREATE, dir, "new"));
    cr_expect_eq(access("file", F_OK), 0, "other reads continue");
    begin_held_stat("dir/new");
    cr_assert_eq(write_buffer_confirm(buffer, 1), 0);
    cr_expect_eq(finish_stat(), 0);
}

Test(frontend_writebehind, a_read_does_not_show_a_discarded_create)
{
    make_unconfirmed(named(FS_CREATE, dir, "new"));
    begin_held_stat("dir/new");
    discard();
    cr_expect_eq(finish_stat(), ENOENT);
}

Test(frontend_writebehind, a_read_does_not_show_a_discarded_unlink)
{
    make_unconfirmed(named(FS_UNLINK, dir, "old"));
    begin_held_stat("dir/old");
    discard();
    cr_expect_eq(finish_stat(), 0);
}

/* ---- the stopped mount ---- */

Test(frontend_writebehind, a_held_read_fails_when_the_mount_stops)
{
    make_unconfirmed(named(FS_CREATE, dir, "new"));
    begin_held_stat("dir/new");
    is_stopped = true;
    discard();
    cr_expect_eq(finish_stat(), EIO);
}

static bool is_eio(ssize_t rc)
{
    return rc < 0 && errno == EIO;
}

Test(frontend_writebehind, every_call_fails_on_a_stopped_mount)
{
    char byte = 'x';
    struct stat st;
    struct statvfs vfs;
    int fd = open("file", O_RDWR);
    DIR *listing = opendir("dir");
    cr_assert(fd >= 0 && listing);
    cr_assert_eq(pwrite(fd, &byte, 1, 0), 1);
    cr_assert_eq(pread(fd, &byte, 1, 0), 1);
    is_stopped = true;
    frontend_on_stopped(frontend);
    cr_expect(is_eio(pwrite(fd, &byte, 1, 0)));
    cr_expect(is_eio(pread(fd, &byte, 1, 0)));
    cr_expect(is_eio(fsync(fd)));
    cr_expect(is_eio(fstat(fd, &st)));
    cr_expect(is_eio(fstatvfs(fd, &vfs)));
    cr_expect(is_eio(stat("dir/old", &st)));
    cr_expect(is_eio(mkdir("other", 0777)));
    cr_expect(!readdir(listing) && errno == EIO);
    closedir(listing);
    close(fd);
}
