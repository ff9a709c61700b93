/* The kernel's caches on a real mount (needs root and /dev/fuse): unchanged files cost no requests,
 * and every change is visible immediately. */
#include <criterion/criterion.h>

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include <sys/stat.h>

#include "tests/support/local_backend.h"

#define QUIET_MS 1100 /* after changes, until a directory grants dentries */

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

/* Criterion calls this after the suite's start(). */
static void start_write_behind(void)
{
    stop();
    backend =
        local_backend_start(&(struct local_backend_config){.ticks = true, .works_ahead = true});
    cr_assert_eq(chdir(local_backend_mountpoint(backend)), 0);
}

TestSuite(frontend_cache, .init = start, .fini = stop, .timeout = 300);

static void pass(long ms)
{
    nanosleep(&(struct timespec){.tv_sec = ms / 1000, .tv_nsec = ms % 1000 * 1000000}, NULL);
}

static uint64_t requests(void)
{
    struct frontend_view view;
    frontend_view(local_backend_frontend(backend), &view);
    return view.requests;
}

static uint64_t ino_of(const char *path)
{
    struct stat st;
    cr_assert_eq(lstat(path, &st), 0, "%s: %s", path, strerror(errno));
    return st.st_ino;
}

static void make(const char *path, const char *text)
{
    int fd = open(path, O_CREAT | O_TRUNC | O_WRONLY, 0644);
    cr_assert_geq(fd, 0);
    cr_assert_eq(write(fd, text, strlen(text)), (ssize_t)strlen(text));
    cr_assert_eq(close(fd), 0);
}

static void apply_remote(struct fs_command command)
{
    if (command.name)
        command.name_size = (uint32_t)strlen(command.name);
    if (command.new_name)
        command.new_name_size = (uint32_t)strlen(command.new_name);
    struct fs_outcome outcome = local_backend_apply(backend, &command);
    cr_assert_eq(outcome.error, 0, "%s: %s", fs_op_name(command.op), strerror(outcome.error));
}

/* The inode numbers (or 0) of "d/a" and "d/b", and the size and mode of "d/a". */
struct seen {
    uint64_t a, b;
    off_t size;
    mode_t mode;
};

static struct seen observe(void)
{
    struct stat a = {0}, b = {0};
    (void)!stat("d/a", &a);
    (void)!stat("d/b", &b);
    return (struct seen){a.st_ino, b.st_ino, a.st_size, a.st_mode};
}

/* Repeat the calls until the kernel serves them without a request. */
static struct seen observe_until_cached(void)
{
    for (int i = 0; i < 3000; i++) {
        uint64_t before = requests();
        struct seen seen = observe();
        if (requests() == before)
            return seen;
        pass(i % 10 == 9 ? 100 : 0);
    }
    cr_expect_fail("the kernel still sends requests");
    return observe();
}

Test(frontend_cache, unchanged_files_cost_no_requests)
{
    cr_assert_eq(mkdir("d", 0755), 0);
    make("d/a", "text");
    pass(QUIET_MS);
    struct seen seen = observe_until_cached();
    cr_expect_gt(seen.a, 0);
    cr_expect_eq(seen.b, 0);
    cr_expect_eq(seen.size, 4);
}

Test(frontend_cache, remote_changes_are_visible_immediately)
{
    cr_assert_eq(mkdir("d", 0755), 0);
    make("d/a", "text");
    uint64_t d = ino_of("d"), a = ino_of("d/a");
    struct seen before, seen;

    pass(QUIET_MS);
    (void)observe_until_cached();
    apply_remote((struct fs_command){.op = FS_SETATTR, .ino = a, .set = FS_SET_MODE, .mode = 0600});
    cr_expect_eq(observe().mode & 0777, 0600);

    (void)observe_until_cached();
    apply_remote((struct fs_command){
        .op = FS_WRITE, .ino = a, .offset = 4, .data = "more", .data_size = 4, .size = 4});
    cr_expect_eq(observe().size, 8);

    (void)observe_until_cached();
    apply_remote((struct fs_command){.op = FS_MKDIR, .parent = d, .name = "b", .mode = 0755});
    cr_expect_gt(observe().b, 0);

    pass(QUIET_MS);
    (void)observe_until_cached();
    apply_remote((struct fs_command){.op = FS_RMDIR, .parent = d, .name = "b"});
    cr_expect_eq(observe().b, 0);

    pass(QUIET_MS);
    before = observe_until_cached();
    apply_remote((struct fs_command){
        .op = FS_RENAME, .parent = d, .name = "a", .new_parent = d, .new_name = "b"});
    seen = observe();
    cr_expect_eq(seen.a, 0);
    cr_expect_eq(seen.b, before.a);

    pass(QUIET_MS);
    (void)observe_until_cached();
    apply_remote((struct fs_command){.op = FS_UNLINK, .parent = d, .name = "b"});
    seen = observe();
    cr_expect_eq(seen.a, 0);
    cr_expect_eq(seen.b, 0);
}

/* The kernel moves the dentry, with its remaining timeout, to the new name. */
Test(frontend_cache, a_remote_unlink_invalidates_a_locally_renamed_dentry)
{
    cr_assert_eq(mkdir("d", 0755), 0);
    make("d/a", "text");
    uint64_t d = ino_of("d");
    pass(QUIET_MS);
    (void)observe_until_cached();
    cr_assert_eq(rename("d/a", "d/b"), 0);
    apply_remote((struct fs_command){.op = FS_UNLINK, .parent = d, .name = "b"});
    struct seen seen = observe();
    cr_expect_eq(seen.a, 0);
    cr_expect_eq(seen.b, 0);
}

static void change_and_observe(void)
{
    cr_assert_eq(mkdir("d", 0755), 0);
    make("d/a", "text");
    for (int i = 0; i < 3; i++) {
        pass(QUIET_MS);
        (void)observe_until_cached();
        cr_assert_eq(unlink("d/a"), 0);
        cr_expect_eq(observe().a, 0);
        make("d/a", "anew");
        cr_expect_eq(observe().size, 4);
        cr_assert_eq(link("d/a", "d/b"), 0);
        cr_expect_eq(observe().a, observe().b);
        cr_assert_eq(unlink("d/b"), 0);
        cr_expect_eq(observe().b, 0);
    }
}

Test(frontend_cache, local_changes_are_visible_immediately)
{
    change_and_observe();
}

Test(frontend_cache, write_behind_changes_are_visible_immediately, .init = start_write_behind)
{
    change_and_observe();
}

/* The kernel then has two inodes for the directory, and a change through one does not update the
 * other. */
static void change_moved_directory(void)
{
    struct stat st;
    cr_assert_eq(mkdir("d", 0755), 0);
    make("d/a", "text");
    int before = open("d", O_RDONLY | O_DIRECTORY);
    int file = open("d/a", O_RDONLY); /* otherwise the dentry would be dropped with its parent */
    pass(QUIET_MS);
    (void)observe_until_cached();
    apply_remote((struct fs_command){.op = FS_RENAME,
                                     .parent = FS_ROOT_INO,
                                     .name = "d",
                                     .new_parent = FS_ROOT_INO,
                                     .new_name = "e"});
    cr_assert_eq(rename("e/a", "e/b"), 0);
    cr_expect_eq(fstatat(before, "a", &st, 0), -1);
    cr_expect_eq(fstatat(before, "b", &st, 0), 0);
    close(file);
    close(before);
}

Test(frontend_cache, local_changes_are_seen_in_a_directory_that_another_host_has_moved)
{
    change_moved_directory();
}

Test(frontend_cache, write_behind_changes_are_seen_in_a_moved_directory, .init = start_write_behind)
{
    change_moved_directory();
}

/* Cached dentries must be unreachable once their directory loses its search permission. */
Test(frontend_cache, a_remote_chmod_takes_effect_immediately)
{
    struct stat st;
    cr_assert_eq(mkdir("d", 0755), 0);
    make("d/a", "text");
    uint64_t d = ino_of("d");
    pass(QUIET_MS);
    (void)observe_until_cached();
    cr_assert_eq(seteuid(1000), 0);
    cr_expect_eq(stat("d/a", &st), 0);
    apply_remote((struct fs_command){.op = FS_SETATTR, .ino = d, .set = FS_SET_MODE, .mode = 0700});
    int rc = stat("d/a", &st), error = errno;
    cr_assert_eq(seteuid(0), 0);
    cr_expect_eq(rc, -1);
    cr_expect_eq(error, EACCES);
}

static int count_entries(const char *path)
{
    DIR *dir = opendir(path);
    cr_assert(dir);
    int count = 0;
    while (readdir(dir))
        count++;
    closedir(dir);
    return count - 2;
}

Test(frontend_cache, a_cached_listing_is_never_stale)
{
    cr_assert_eq(mkdir("d", 0755), 0);
    make("d/a", "text");
    uint64_t d = ino_of("d");
    pass(QUIET_MS);
    cr_expect_eq(count_entries("d"), 1);
    cr_expect_eq(count_entries("d"), 1);
    apply_remote((struct fs_command){.op = FS_MKDIR, .parent = d, .name = "b", .mode = 0755});
    cr_expect_eq(count_entries("d"), 2);
    apply_remote((struct fs_command){.op = FS_RMDIR, .parent = d, .name = "b"});
    cr_expect_eq(count_entries("d"), 1);
    make("d/c", "");
    cr_expect_eq(count_entries("d"), 2);
}

/* Returns true if listing @dir keeps sending requests to the daemon. */
static bool needs_requests(DIR *dir)
{
    uint64_t sent = 0;
    for (int i = 0; i < 20; i++) { /* until the attributes are granted */
        uint64_t before = requests();
        rewinddir(dir);
        while (readdir(dir)) {
        }
        sent = requests() - before;
        if (sent == 0)
            break;
    }
    return sent > 0;
}

/* A second change would not wait for an old listing that is in flight to the kernel, which might
 * then cache it under the new mtime. */
Test(frontend_cache, a_listing_is_kept_only_if_the_directory_was_opened_since_it_changed)
{
    cr_assert_eq(mkdir("d", 0755), 0);
    uint64_t d = ino_of("d");
    make("d/a", "text");
    pass(QUIET_MS);
    DIR *before = opendir("d");
    cr_expect_not(needs_requests(before));
    apply_remote((struct fs_command){.op = FS_MKDIR, .parent = d, .name = "b", .mode = 0755});
    pass(QUIET_MS);
    (void)ino_of("d");
    cr_expect(needs_requests(before));
    DIR *after = opendir("d");
    cr_expect_not(needs_requests(after));
    closedir(before);
    closedir(after);
}

/* Pages are kept from one open file to the next. */
Test(frontend_cache, cached_pages_are_never_stale)
{
    make("a", "old");
    uint64_t ino = ino_of("a");
    for (int i = 0; i < 5; i++) {
        char text[8], bytes[8] = {0};
        snprintf(text, sizeof text, "%03d", i);
        apply_remote((struct fs_command){
            .op = FS_WRITE, .ino = ino, .data = text, .data_size = 3, .size = 3});
        for (int again = 0; again < 3; again++) {
            int fd = open("a", O_RDONLY);
            cr_expect_eq(read(fd, bytes, sizeof bytes), 3);
            cr_expect_str_eq(bytes, text);
            close(fd);
        }
    }
}
