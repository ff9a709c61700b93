/* The drops, rounds and held replies of fs/fuse/dropper.h, settle.h and held_changes.h, on a real
 * mount that opens files as before Linux 6.6. scripts/kernels runs the cluster tests on such a
 * kernel. */
#include <criterion/criterion.h>

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include <sys/file.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include "base/assert.h"
#include "fs/command.h"
#include "fs/fuse/frontend_call.h"
#include "fs/fuse/held_changes.h"
#include "fs/fuse/cache/kernel_inodes.h"
#include "tests/support/local_backend.h"

#define PAGE 4096L

/* As in frontend_mount.c.
 * NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the sanitizer's name */
const char *__lsan_default_suppressions(void);
const char *__lsan_default_suppressions(void)
{
    return "leak:libfuse3.so\nleak:libcriterion.so\n";
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

static struct local_backend *backend;
static int file;

static void start(void)
{
    static const struct local_backend_config config = {0};
    char path[256];
    backend = local_backend_start(&config);
    snprintf(path, sizeof path, "%s/file", local_backend_mountpoint(backend));
    struct stat st;
    cr_assert_eq(stat(local_backend_mountpoint(backend), &st), 0); /* INIT is over */
    local_backend_frontend(backend)->kernel.maps_direct = false;
    file = open(path, O_CREAT | O_RDWR, 0600);
    cr_assert_geq(file, 0);
}

static void stop(void)
{
    if (backend)
        local_backend_stop(backend);
    backend = NULL;
}

TestSuite(dropper, .init = start, .fini = stop, .timeout = 300);

static int open_to_write(void)
{
    char path[32];
    snprintf(path, sizeof path, "/proc/self/fd/%d", file);
    int fd = open(path, O_WRONLY);
    cr_assert_geq(fd, 0);
    return fd;
}

static uint64_t fill(size_t size)
{
    static const char bytes[3 * PAGE] = "old";
    struct stat st;
    cr_assert_eq(write(file, bytes, size), (ssize_t)size);
    cr_assert_eq(fstat(file, &st), 0);
    return st.st_ino;
}

static struct statx cached_attributes(void)
{
    struct statx st;
    cr_assert_eq(statx(file, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_BASIC_STATS, &st), 0);
    return st;
}

static uint64_t cached_size(void)
{
    return cached_attributes().stx_size;
}

static void await_settled(uint64_t ino)
{
    struct doubts *doubts = local_backend_frontend(backend)->caches.doubts;
    while (doubts_find(doubts, ino, nullptr)) {
        doubts_tick(doubts, clock_now_ns()); /* this backend has no timer */
        usleep(1000);
    }
}

static bool is_resident(void *page)
{
    unsigned char state;
    cr_assert_eq(mincore(page, PAGE, &state), 0);
    return state & 1;
}

Test(dropper, only_the_pages_of_the_range_are_dropped)
{
    char bytes[3 * PAGE];
    unsigned char is_cached[3];
    uint64_t ino = fill(sizeof bytes);
    cr_assert_eq(pread(file, bytes, sizeof bytes, 0), (ssize_t)sizeof bytes);
    void *map = mmap(NULL, sizeof bytes, PROT_READ, MAP_SHARED, file, 0);
    cr_assert_neq(map, MAP_FAILED);
    kernel_drop_pages(&local_backend_frontend(backend)->inodes, ino, PAGE + 100, 100);
    cr_assert_eq(mincore(map, sizeof bytes, is_cached), 0);
    cr_expect(is_cached[0] & 1 && !(is_cached[1] & 1) && is_cached[2] & 1);
    munmap(map, sizeof bytes);
    close(file);
}

Test(dropper, raising_the_size_changes_no_byte)
{
    char byte;
    uint64_t ino = fill(100);
    char *map = mmap(NULL, 100, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    cr_assert_neq(map, MAP_FAILED);
    map[99] = 'x';
    kernel_raise_size(&local_backend_frontend(backend)->inodes, ino, 100);
    cr_expect(pread(file, &byte, 1, 99) == 1 && byte == 'x');
    /* munmap would wait for the writeback with a lock that this process needs to serve it. */
    cr_assert_eq(msync(map, 100, MS_SYNC), 0);
    munmap(map, 100);
    kernel_raise_size(&local_backend_frontend(backend)->inodes, ino, 5000);
    cr_expect_eq(cached_size(), 5000);
    close(file);
}

Test(dropper, a_read_returns_data_that_another_host_appended)
{
    char bytes[16];
    uint64_t ino = fill(3);
    for (uint64_t size = 3; size < 12; size += 3) {
        cr_assert_eq(pread(file, bytes, sizeof bytes, 0), (ssize_t)size);
        cr_expect(size == 3 || memcmp(bytes + size - 3, "new", 3) == 0);
        struct fs_command append = {
            .op = FS_WRITE, .ino = ino, .offset = size, .data = "new", .data_size = 3};
        cr_assert_eq(local_backend_apply(backend, &append).error, 0);
        await_settled(ino);
        cr_expect_eq(cached_size(), size + 3);
    }
    close(file);
}

/* A snapshot reports no changes, and the file in it may have the old size and mtime. */
Test(dropper, an_open_file_is_settled_after_a_snapshot)
{
    struct frontend *f = local_backend_frontend(backend);
    uint64_t ino = fill(3);
    char *map = mmap(nullptr, PAGE, PROT_READ, MAP_SHARED, file, 0);
    cr_assert(map != MAP_FAILED && map[0] == 'o');
    kernel_raise_size(&f->inodes, ino, 3 * PAGE);
    frontend_on_installed(f);
    await_settled(ino);
    cr_expect_not(is_resident(map));
    cr_expect_eq(cached_size(), 3);
    munmap(map, PAGE);
    close(file);
}

static void *size_of_file(void *unused)
{
    struct statx st = {0};
    (void)unused;
    (void)statx(file, "", AT_EMPTY_PATH | AT_STATX_FORCE_SYNC, STATX_SIZE, &st);
    return (void *)(uintptr_t)st.stx_size;
}

static struct fs_outcome set_size(uint64_t ino, uint64_t size)
{
    return local_backend_apply(
        backend,
        &(struct fs_command){.op = FS_SETATTR, .ino = ino, .set = FS_SET_SIZE, .size = size});
}

Test(dropper, a_round_lowers_the_size_without_a_call)
{
    uint64_t ino = fill(100);
    cr_assert_eq(set_size(ino, 10).error, 0);
    await_settled(ino);
    cr_expect_eq(cached_size(), 10);
    close(file);
}

Test(dropper, a_round_renews_the_permissions_without_a_call)
{
    const struct fs_command change = {
        .op = FS_SETATTR, .ino = fill(3), .set = FS_SET_MODE, .mode = S_ISUID | 0600};
    cr_assert_eq(local_backend_apply(backend, &change).error, 0);
    await_settled(change.ino);
    cr_expect_eq(cached_attributes().stx_mode, S_IFREG | change.mode);
    close(file);
}

/* The drop makes the kernel discard the reply. */
Test(dropper, a_truncation_lowers_the_size_while_a_getattr_waits)
{
    char byte;
    void *size;
    pthread_t caller;
    uint64_t ino = fill(100);
    cr_assert_eq(pread(file, &byte, 1, 0), 1);
    local_backend_stop_reads(backend, true);
    cr_assert_eq(pthread_create(&caller, NULL, size_of_file, NULL), 0);
    local_backend_wait_held(backend, 1);
    struct fs_command write = {.op = FS_WRITE, .ino = ino, .data = "new", .data_size = 3};
    cr_expect_eq(local_backend_apply(backend, &write).error, 0);
    await_settled(ino);
    cr_expect_eq(set_size(ino, 10).error, 0);
    local_backend_hold(backend, false);
    cr_assert_eq(pthread_join(caller, &size), 0);
    cr_expect_eq((uintptr_t)size, 10);
    cr_expect_eq(cached_size(), 10, "a read would return zeros up to the old size");
    close(file);
}

static void overwrite(uint64_t ino)
{
    struct fs_command write = {.op = FS_WRITE, .ino = ino, .data = "new", .data_size = 3};
    cr_assert_eq(local_backend_apply(backend, &write).error, 0);
}

/* The kernel keeps a page locked until its READ has a reply. */
Test(dropper, a_slow_read_delays_no_drop_of_another_file)
{
    char path[256];
    struct stat other;
    struct frontend *f = local_backend_frontend(backend);
    uint64_t slow = fill(3);
    snprintf(path, sizeof path, "%s/other", local_backend_mountpoint(backend));
    int fd = open(path, O_CREAT | O_RDWR, 0600);
    cr_assert(write(fd, "old", 3) == 3 && fstat(fd, &other) == 0);
    char *map = mmap(NULL, PAGE, PROT_READ, MAP_SHARED, fd, 0);
    cr_assert(map != MAP_FAILED && map[0] == 'o');
    kernel_drop_pages(&f->inodes, slow, 0, 0);
    local_backend_stop_reads(backend, true);
    cr_assert_eq(posix_fadvise(file, 0, PAGE, POSIX_FADV_WILLNEED), 0);
    local_backend_wait_held(backend, 1);
    overwrite(slow);
    while (f->caches.dropper.count == 0)
        usleep(100);
    overwrite(other.st_ino);
    for (int i = 0; i < 30000 && is_resident(map); i++)
        usleep(1000);
    cr_expect_not(is_resident(map));
    cr_expect_gt(atomic_load(&f->caches.dropper.count), 0, "the first drop did not wait");
    local_backend_hold(backend, false);
    munmap(map, PAGE);
    close(fd);
    close(file);
}

static _Atomic bool is_blocking;

static void block_drops(struct frontend *f, uint64_t ino, uint64_t token)
{
    (void)f;
    (void)ino;
    (void)token;
    while (is_blocking)
        usleep(100);
}

static void await_reason(enum wait_reason reason)
{
    struct frontend_wait wait;
    while (frontend_waits(local_backend_frontend(backend), &wait, 1) == 0 || wait.reason != reason)
        usleep(100);
}

Test(dropper, a_lock_waits_for_no_drop_unless_another_host_has_written)
{
    uint64_t ino = fill(3);
    cr_assert_eq(set_size(ino, 100).error, 0);
    cr_assert_eq(flock(file, LOCK_EX), 0);
    cr_expect_eq(cached_size(), 100);
    is_blocking = true;
    write_back_file(local_backend_frontend(backend), ino, block_drops, 0);
    cr_assert_eq(pwrite(file, "own", 3, 200), 3);
    cr_expect_eq(flock(file, LOCK_SH), 0);
    is_blocking = false;
    close(file);
}

/* The daemon cannot tell whether a READ came before the write, or has undone it. */
Test(dropper, a_cached_write_after_a_read_is_dropped_by_its_reply_or_a_round)
{
    static const char page[PAGE] = "new";
    uint64_t ino = fill(PAGE);
    cr_assert_eq(flock(file, LOCK_SH), 0);
    kernel_drop_pages(&local_backend_frontend(backend)->inodes, ino, 0, 0);
    char *map = mmap(NULL, PAGE, PROT_READ, MAP_SHARED, file, 0);
    cr_assert(map != MAP_FAILED && map[0] == 'o');
    cr_assert_eq(pwrite(file, page, PAGE, 0), PAGE);
    cr_expect_not(is_resident(map));
    cr_assert_eq(flock(file, LOCK_EX), 0);
    cr_assert_eq(map[0], 'n');
    is_blocking = true;
    dropper_start_task(local_backend_frontend(backend), ino, block_drops, 0);
    cr_expect_eq(pwrite(file, "own", 3, 0), 3);
    cr_expect(is_resident(map));
    is_blocking = false;
    cr_assert_eq(flock(file, LOCK_SH), 0);
    cr_expect_not(is_resident(map));
    munmap(map, PAGE);
    close(file);
}

/* No change has announced the other size, as in a transferred state. */
Test(dropper, a_lock_that_a_transfer_grants_corrects_the_size)
{
    struct frontend *f = local_backend_frontend(backend);
    kernel_raise_size(&f->inodes, fill(3), 100);
    cr_assert_eq(cached_size(), 100);
    frontend_before_install(f);
    cr_assert_eq(flock(file, LOCK_EX), 0);
    cr_expect_eq(cached_size(), 3);
    close(file);
}

Test(dropper, a_lock_is_released_if_its_caller_is_killed_during_the_drop)
{
    uint64_t ino = fill(3);
    int other = open_to_write();
    cr_assert_eq(flock(other, LOCK_EX), 0);
    pid_t child = local_backend_fork(backend);
    if (child == 0)
        _exit(flock(file, LOCK_EX));
    await_reason(WAIT_LOCK);
    is_blocking = true;
    write_back_file(local_backend_frontend(backend), ino, block_drops, 0);
    cr_assert_eq(set_size(ino, 100).error, 0);
    cr_assert_eq(flock(other, LOCK_UN), 0);
    await_reason(WAIT_PAGES);
    kill(child, SIGKILL);
    cr_assert_eq(waitpid(child, NULL, 0), child);
    is_blocking = false;
    cr_expect_eq(flock(other, LOCK_EX), 0);
    close(other);
    close(file);
}

static void *lock_file(void *unused)
{
    (void)unused;
    return (void *)(intptr_t)flock(file, LOCK_EX);
}

Test(dropper, a_granted_lock_does_not_time_out_during_the_drop)
{
    void *rc;
    pthread_t caller;
    struct frontend *f = local_backend_frontend(backend);
    uint64_t ino = fill(3);
    is_blocking = true;
    write_back_file(f, ino, block_drops, 0);
    cr_assert_eq(set_size(ino, 100).error, 0);
    cr_assert_eq(pthread_create(&caller, NULL, lock_file, NULL), 0);
    await_reason(WAIT_PAGES);
    calls_fail(&f->calls, clock_now_ns() + NS_PER_S, NS_PER_S);
    is_blocking = false;
    cr_assert_eq(pthread_join(caller, &rc), 0);
    cr_expect_null(rc);
    close(file);
}

Test(dropper, the_outcome_of_a_held_write_is_kept_for_the_next_daemon)
{
    static struct takeover_held held[KEPT_HELD_MAX], more_held[KEPT_MORE_HELD_MAX];
    char byte;
    struct frontend *f = local_backend_frontend(backend);
    f->config.held = held;
    f->config.more_held = more_held;
    f->kernel.can_repeat = true;
    (void)fill(3);
    cr_assert_eq(pread(file, &byte, 1, 0), 1);
    int fd = open_to_write();
    cr_assert_eq(pwrite(fd, "new", 3, 3), 3);
    cr_assert_neq(held[0].call, 0);
    cr_expect_eq(held_outcome(f, held[0].call)->attr.size, 6);
    cr_expect_null(held_outcome(f, held[0].call + 2));
    close(fd);
    close(file);
}

static void *truncate_file(void *unused)
{
    (void)unused;
    return (void *)(intptr_t)ftruncate(file, 1);
}

/* The previous daemon may have raised the size after it had the outcome. */
Test(dropper, the_size_is_measured_after_a_resent_truncation)
{
    void *rc;
    pthread_t caller;
    struct frontend *f = local_backend_frontend(backend);
    uint64_t ino = fill(100);
    is_blocking = true;
    dropper_start_task(f, ino, block_drops, 0);
    local_backend_hold(backend, true);
    cr_assert_eq(pthread_create(&caller, NULL, truncate_file, NULL), 0);
    local_backend_wait_held(backend, 1);
    cr_assert_eq(f->calls.waiting->op, FS_SETATTR);
    f->calls.waiting->u.change.is_resent = true;
    local_backend_hold(backend, false);
    cr_assert_eq(pthread_join(caller, &rc), 0);
    cr_expect_null(rc);
    kernel_raise_size(&f->inodes, ino, 100);
    is_blocking = false;
    await_settled(ino);
    cr_expect_eq(cached_size(), 1);
    close(file);
}

/* Returns when the reply to a stat with @size waits for its round. */
static pthread_t begin_blocked_stat(uint64_t ino, uint64_t size)
{
    pthread_t caller;
    is_blocking = true;
    write_back_file(local_backend_frontend(backend), ino, block_drops, 0);
    cr_assert_eq(set_size(ino, size).error, 0);
    cr_assert_eq(pthread_create(&caller, NULL, size_of_file, NULL), 0);
    await_reason(WAIT_PAGES);
    return caller;
}

Test(dropper, a_queued_round_raises_the_size_but_undoes_no_truncation)
{
    uint64_t ino = fill(3);
    pthread_t caller = begin_blocked_stat(ino, 100);
    cr_expect_eq(ftruncate(file, 1), 0);
    is_blocking = false;
    cr_assert_eq(pthread_join(caller, NULL), 0);
    cr_assert_eq(cached_size(), 1);

    caller = begin_blocked_stat(ino, 50);
    kernel_holds(&local_backend_frontend(backend)->inodes, ino); /* voids the reply */
    is_blocking = false;
    cr_assert_eq(pthread_join(caller, NULL), 0);
    cr_expect_eq(cached_size(), 50);
    close(file);
}

Test(dropper, a_stat_that_has_waited_during_a_truncation_raises_the_size)
{
    pthread_t caller;
    struct frontend *f = local_backend_frontend(backend);
    uint64_t ino = fill(3);
    local_backend_stop_reads(backend, true);
    cr_assert_eq(pthread_create(&caller, NULL, size_of_file, NULL), 0);
    local_backend_wait_held(backend, 1);
    cr_expect_eq(set_size(ino, 1).error, 0);
    cr_expect_eq(set_size(ino, 50).error, 0);
    kernel_holds(&f->inodes, ino); /* voids the reply */
    local_backend_hold(backend, false);
    cr_assert_eq(pthread_join(caller, NULL), 0);
    cr_expect_eq(cached_size(), 50);
    close(file);
}

static uint64_t stored_size(uint64_t ino)
{
    struct store_reader *reader;
    struct fs_attr attr;
    cr_assert_eq(store_look(local_backend_store(backend), &reader), 0);
    cr_assert_eq(store_getattr(reader, ino, &attr), 0);
    store_look_end(reader);
    return attr.size;
}

static void *create_link_name(void *unused)
{
    char path[256];
    (void)unused;
    snprintf(path, sizeof path, "%s/link", local_backend_mountpoint(backend));
    return (void *)(intptr_t)close(creat(path, 0600));
}

Test(dropper, a_queued_round_does_not_undo_a_create_that_truncates)
{
    void *rc;
    pthread_t creator;
    uint64_t ino = fill(0);
    pthread_t caller = begin_blocked_stat(ino, 100);
    local_backend_hold(backend, true);
    cr_assert_eq(pthread_create(&creator, NULL, create_link_name, NULL), 0);
    local_backend_wait_held(backend, 1);
    struct fs_command link = {
        .op = FS_LINK, .ino = ino, .parent = FS_ROOT_INO, .name = "link", .name_size = 4};
    cr_expect_eq(local_backend_apply(backend, &link).error, 0);
    local_backend_hold(backend, false);
    while (stored_size(ino) != 0)
        usleep(100);
    is_blocking = false;
    cr_assert_eq(pthread_join(creator, &rc), 0);
    cr_expect_null(rc);
    cr_assert_eq(pthread_join(caller, NULL), 0);
    cr_expect_eq(cached_size(), 0);
    close(file);
}

static void *write_one(void *context)
{
    const int *fd = context;
    return (void *)(intptr_t)(write(*fd, "new", 3) == 3 ? 0 : errno);
}

static void block_replies(struct job *)
{
    while (is_blocking)
        usleep(100);
}

/* The reply raises the kernel's size to the end of the write, whatever has happened since. */
Test(dropper, a_write_that_a_truncation_has_overtaken_leaves_the_smaller_size)
{
    char byte;
    void *error;
    pthread_t writer;
    struct call call = {.frontend = local_backend_frontend(backend)};
    struct job blocker = {.call = &call};
    uint64_t ino = fill(3);
    int fd = open_to_write();
    cr_assert(pread(file, &byte, 1, 0) == 1 && lseek(fd, 3, SEEK_SET) == 3);
    is_blocking = true;
    job_continue(&blocker, block_replies);
    cr_assert_eq(pthread_create(&writer, nullptr, write_one, &fd), 0);
    while (stored_size(ino) != 6) /* a write also has WAIT_PAGES just before it is submitted */
        usleep(100);
    await_reason(WAIT_PAGES);
    cr_expect_eq(set_size(ino, 1).error, 0);
    await_settled(ino);
    is_blocking = false;
    cr_assert_eq(pthread_join(writer, &error), 0);
    cr_expect_null(error);
    await_settled(ino);
    cr_expect_eq(cached_size(), 1);
    close(fd);
    close(file);
}

static void end_blocker(struct job *)
{
}

/* A round's raise can wait for the page of a READ, and that READ for the end of the truncation. */
Test(dropper, a_truncation_does_not_queue_behind_the_measurement_of_a_read)
{
    char byte;
    struct frontend *f = local_backend_frontend(backend);
    struct call call = {.frontend = f};
    struct job measurement = {.call = &call};
    uint64_t ino = fill(100);
    cr_assert_eq(pread(file, &byte, 1, 0), 1);
    is_blocking = true;
    dropper_start_task(f, ino, block_drops, 0);
    doubts_add(f->caches.doubts, ino, (struct doubt){.may_be_large = true}, 0);
    doubts_set_raising(f->caches.doubts, ino, true);
    job_drop(&measurement, key_of_short_read(ino), block_replies, end_blocker);
    pthread_t caller;
    struct timespec deadline = {.tv_sec = time(nullptr) + 30};
    cr_assert_eq(pthread_create(&caller, nullptr, truncate_file, nullptr), 0);
    int rc = pthread_timedjoin_np(caller, nullptr, &deadline);
    cr_expect_eq(rc, 0, "the truncation waits for the READ");
    doubts_set_raising(f->caches.doubts, ino, false);
    is_blocking = false;
    if (rc)
        cr_assert_eq(pthread_join(caller, nullptr), 0);
    close(file);
    stop(); /* before the job goes out of scope */
}

Test(dropper, a_write_fails_when_the_mount_ends)
{
    char bytes[4] = {0};
    void *error;
    pthread_t writer;
    int fd = open_to_write();
    cr_expect_null(write_one(&fd));
    cr_expect_eq(pread(file, bytes, sizeof bytes, 0), 3);
    cr_expect_str_eq(bytes, "new");

    local_backend_hold(backend, true);
    cr_assert_eq(pthread_create(&writer, NULL, write_one, &fd), 0);
    local_backend_wait_held(backend, 1);
    stop();
    cr_assert_eq(pthread_join(writer, &error), 0);
    cr_expect_eq((intptr_t)error, EIO);
    close(fd);
    close(file);
}
