/* MNT/.paxfs on a real mount (root and /dev/fuse are needed), with a store but without consensus.
 */
#include <criterion/criterion.h>

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <sys/file.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <sys/xattr.h>

#include "fs/fuse/system/caller.h"
#include "tests/support/local_backend.h"

/* Criterion and libfuse leak in their own ways; see frontend_mount.c. */
const char *__lsan_default_suppressions(void);
const char *__lsan_default_suppressions(void)
{
    return "leak:libfuse3.so\nleak:libcriterion.so\n";
}

static struct local_backend *b;

static void start(void)
{
    b = local_backend_start(&(struct local_backend_config){0});
    cr_assert_eq(chdir(local_backend_mountpoint(b)), 0);
}

static void stop(void)
{
    cr_assert_eq(chdir("/"), 0);
    local_backend_stop(b);
}

TestSuite(frontend_pseudo, .init = start, .fini = stop, .timeout = 300);

#define expect_errno(error, call)                                                                  \
    do {                                                                                           \
        errno = 0;                                                                                 \
        cr_expect_lt((long)(call), 0, "%s", #call);                                                \
        cr_expect_eq(errno, (error), "%s: %s", #call, strerror(errno));                            \
    } while (0)

static int count_entries(const char *path, const char *but_not)
{
    int count = 0;
    DIR *dir = opendir(path);
    cr_assert(dir, "%s", strerror(errno));
    for (struct dirent *d = readdir(dir); d; d = readdir(dir)) {
        cr_expect(!but_not || strcmp(d->d_name, but_not) != 0);
        count++;
    }
    closedir(dir);
    return count;
}

Test(frontend_pseudo, is_found_by_its_name_and_in_no_listing)
{
    struct stat st;
    cr_expect_eq(mkdir("dir", 0755), 0);
    cr_expect_eq(count_entries(".", ".paxfs"), 3);
    cr_expect_eq(count_entries(".paxfs", NULL), PSEUDO_FILES);
    expect_errno(ENOENT, stat("dir/.paxfs", &st));
    expect_errno(ENOENT, stat(".paxfs/none", &st));
    cr_expect_eq(stat(".paxfs/..", &st), 0);
    cr_expect_eq(st.st_ino, FS_ROOT_INO);
    cr_expect_eq(stat(".paxfs", &st), 0);
    cr_expect_eq(st.st_mode, S_IFDIR | 0555);
    cr_expect_eq(stat(".paxfs/status.json", &st), 0);
    cr_expect_eq(st.st_mode, S_IFREG | 0444);
    cr_expect_eq(st.st_size, 0);
    cr_expect_eq(listxattr(".paxfs", NULL, 0), 0);
    expect_errno(ENODATA, getxattr(".paxfs", "paxfs.slot", NULL, 0));
}

/* All that it reads; whether each line is the first one's. */
static size_t read_all(int fd, char first[17])
{
    char bytes[64 * 1024];
    size_t size = 0;
    ssize_t rc;
    while ((rc = read(fd, bytes, sizeof bytes)) > 0) {
        if (size == 0)
            memcpy(first, bytes, 16);
        for (ssize_t i = 0; i + 16 <= rc; i += 16)
            cr_assert_eq(memcmp(bytes + i, first, 16), 0);
        size += (size_t)rc;
    }
    cr_expect_eq(rc, 0);
    first[16] = '\0';
    return size;
}

Test(frontend_pseudo, a_descriptor_reads_one_text_and_the_next_one_another)
{
    char one[17], two[17], again[17];
    int first = open(".paxfs/slot", O_RDONLY), second = open(".paxfs/slot", O_RDONLY);
    cr_assert(first >= 0 && second >= 0, "%s", strerror(errno));
    cr_expect_eq(read_all(first, one), 3 << 20);
    cr_expect_eq(read_all(second, two), 3 << 20);
    cr_expect_str_neq(one, two);
    cr_expect_eq(lseek(first, 0, SEEK_SET), 0);
    cr_expect_eq(read_all(first, again), 3 << 20);
    cr_expect_str_eq(one, again);
    cr_expect_eq(pread(first, one, 16, 4 << 20), 0);
    close(first);
    close(second);
}

Test(frontend_pseudo, what_is_open_is_bounded_and_closing_makes_room)
{
    int fds[8], count = 0;
    while (count < 8 && (fds[count] = open(".paxfs/status", O_RDONLY)) >= 0)
        count++;
    cr_expect_eq(errno, ENFILE);
    cr_expect_eq(count, 5); /* of 3 MiB in 16 */
    close(fds[--count]);
    /* The kernel sends RELEASE after close() has returned. The suite has a time limit. */
    while ((fds[count] = open(".paxfs/status", O_RDONLY)) < 0 && errno == ENFILE)
        usleep(1000);
    cr_expect_geq(fds[count++], 0);
    while (count > 0)
        close(fds[--count]);
}

Test(frontend_pseudo, nothing_of_it_can_be_changed_and_its_name_not_be_used)
{
    uint64_t slot = store_applied(local_backend_store(b));
    expect_errno(EROFS, open(".paxfs/status", O_WRONLY));
    expect_errno(EROFS, open(".paxfs/new", O_CREAT | O_RDONLY, 0600));
    expect_errno(EROFS, truncate(".paxfs/status", 0));
    expect_errno(EROFS, chmod(".paxfs", 0700));
    expect_errno(EROFS, unlink(".paxfs/status"));
    expect_errno(EROFS, rmdir(".paxfs"));
    expect_errno(EROFS, rename(".paxfs", "mine"));
    expect_errno(EROFS, link(".paxfs/status", "mine"));
    expect_errno(EROFS, setxattr(".paxfs", "user.a", "1", 1, 0));
    expect_errno(EEXIST, mkdir(".paxfs", 0755));
    cr_expect_eq(store_applied(local_backend_store(b)), slot, "the log has nothing of it");
    cr_expect_eq(mkdir("dir", 0755), 0);
    expect_errno(EROFS, rename("dir", ".paxfs"));
    expect_errno(EROFS, rename("dir", ".paxfs/dir"));
    int fd = open(".paxfs/status", O_RDONLY);
    expect_errno(ENOLCK, flock(fd, LOCK_SH));
    close(fd);
}

static void foreign(enum fs_op op)
{
    struct fs_command command = {
        .op = op, .parent = FS_ROOT_INO, .name = ".paxfs", .name_size = 6, .mode = 0755};
    cr_assert_eq(local_backend_apply(b, &command).error, 0);
}

/* By an older version, on this host or another. */
Test(frontend_pseudo, a_directory_of_that_name_that_the_state_has_goes_before_it)
{
    struct stat st;
    foreign(FS_MKDIR);
    cr_expect_eq(mkdir(".paxfs/dir", 0755), 0);
    cr_expect_eq(count_entries(".paxfs", NULL), 3);
    cr_expect_eq(rename(".paxfs", "mine"), 0, "%s", strerror(errno));
    cr_expect_eq(stat("mine/dir", &st), 0);
    cr_expect_eq(stat(".paxfs/status", &st), 0);
    foreign(FS_MKDIR);
    cr_expect_eq(rmdir(".paxfs"), 0);
    cr_expect_eq(stat(".paxfs/status", &st), 0);
}

/* In a process that is killed after @seconds. */
static int act_within(unsigned seconds, int (*act)(void))
{
    int status = 0;
    pid_t child = local_backend_fork(b);
    if (child == 0) {
        alarm(seconds);
        _exit(act());
    }
    waitpid(child, &status, 0);
    return WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}

/* What it ends with. */
static int wait_for(int (*act)(void))
{
    return act_within(30, act);
}

static bool has_to_wait(int (*act)(void))
{
    return act_within(1, act) == -1;
}

static int as_user(int (*act)(const char *path), const char *path)
{
    return setgid(1000) < 0 || setuid(1000) < 0 ? 2 : act(path);
}

static int read_one(const char *path)
{
    char byte;
    int fd = open(path, O_RDONLY);
    return fd >= 0 && read(fd, &byte, 1) == 1 ? 0 : 1;
}

static int read_status(void)
{
    char path[256];
    snprintf(path, sizeof path, "%s/.paxfs/status", local_backend_mountpoint(b));
    return read_one(path);
}

static int user_reads_status(void)
{
    return as_user(read_one, ".paxfs/status");
}

static int list_it(void)
{
    DIR *dir = opendir(".paxfs");
    return dir && readdir(dir) ? 0 : 1;
}

static int look_at_root(void)
{
    struct stat st;
    return stat(".", &st);
}

static int turn_back(void)
{
    struct stat st;
    return stat(".paxfs/../file", &st);
}

/* Its kernel asks for the root's permissions first, and its ACL, which nobody may know now. */
Test(frontend_pseudo, is_read_while_all_else_waits)
{
    int file = open("file", O_CREAT | O_WRONLY, 0644);
    cr_expect_geq(file, 0);
    close(file);
    local_backend_stop_reads(b, true);
    cr_expect_eq(wait_for(read_status), 0);
    cr_expect_eq(wait_for(user_reads_status), 0);
    cr_expect_eq(wait_for(list_it), 0);
    cr_expect(has_to_wait(look_at_root));
    cr_expect(has_to_wait(turn_back));
    local_backend_stop_reads(b, false);
    cr_expect_eq(wait_for(turn_back), 0);
}

/* A look there could wait for this very mount, or for one that never answers. */
Test(frontend_pseudo, a_path_in_a_mapped_file_of_a_mount_is_not_looked_at)
{
    char path[] = "/dev/shm/pseudo.XXXXXX/fifo", *slash = strrchr(path, '/');
    *slash = '\0';
    cr_assert(mkdtemp(path));
    *slash = '/';
    cr_assert_eq(mkfifo(path, 0600), 0);
    int file = open("file", O_CREAT | O_RDWR, 0644);
    cr_assert_eq(write(file, path, sizeof path), sizeof path);
    char *mapped = mmap(NULL, sizeof path, PROT_READ, MAP_SHARED, file, 0);
    cr_assert_neq(mapped, MAP_FAILED);
    char *const paths[] = {path, mapped};
    for (int i = 0; i < 2; i++) {
        pid_t caller = local_backend_fork(b);
        if (caller == 0)
            _exit(open(paths[i], O_RDONLY)); /* nobody writes: it waits */
        bool is_seen = false;
        for (int ms = 0; ms < (i == 0 ? 30000 : 300) && !is_seen; ms++) {
            usleep(1000);
            is_seen = caller_looks_for(caller, "fifo");
        }
        cr_expect_eq(is_seen, i == 0);
        kill(caller, SIGKILL);
        waitpid(caller, NULL, 0);
    }
    unlink(path);
    *slash = '\0';
    rmdir(path);
}
