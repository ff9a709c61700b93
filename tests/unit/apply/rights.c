/* Permission checks for a change that another host's change overtakes, on a real mount (needs root
 * and /dev/fuse). The check must use the state at the time that the change is applied. */
#include <criterion/criterion.h>

#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include <sys/stat.h>
#include <sys/wait.h>

#include "base/assert.h"
#include "base/level.h"
#include "tests/support/local_backend.h"
#include "tests/support/store_fixture.h"

enum { USER = 1000 };

static struct local_backend *backend;

static void start_with(const struct local_backend_config *config)
{
    backend = local_backend_start(config);
    cr_assert_eq(chdir(local_backend_mountpoint(backend)), 0);
    cr_assert_eq(chmod(".", 01777), 0);
}

static void start(void)
{
    start_with(&(struct local_backend_config){0});
}

static void stop(void)
{
    int rc = chdir("/");
    ASSERT(rc == 0);
    local_backend_stop(backend);
}

TestSuite(rights, .init = start, .fini = stop, .timeout = 300);

static void make(const char *name, uid_t uid, mode_t mode)
{
    int fd = open(name, O_CREAT | O_WRONLY, 0644);
    cr_assert_geq(fd, 0, "%s: %s", name, strerror(errno));
    cr_assert_eq(fchown(fd, uid, uid), 0);
    cr_assert_eq(fchmod(fd, mode), 0);
    close(fd);
}

static mode_t mode_of(const char *name)
{
    struct stat st;
    cr_assert_eq(stat(name, &st), 0, "%s: %s", name, strerror(errno));
    return st.st_mode & 07777;
}

static void apply_remote(struct fs_command command)
{
    if (command.name)
        command.name_size = (uint32_t)strlen(command.name);
    cr_assert_eq(local_backend_apply(backend, &command).error, 0);
}

static int remove_file(const char *name)
{
    return unlink(name);
}

static int rename_away(const char *name)
{
    return rename(name, "elsewhere");
}

static int append(const char *name)
{
    int fd = open(name, O_WRONLY | O_APPEND);
    return fd < 0 || write(fd, "x", 1) != 1 ? -1 : 0;
}

/* Begins @call as @uid, and holds its change before it is applied. */
static pid_t begin_as(uid_t uid, int (*call)(const char *), const char *name)
{
    local_backend_hold(backend, true);
    pid_t process = local_backend_fork(backend);
    if (process == 0) {
        int rc = setgid(uid) < 0 || setuid(uid) < 0 ? -1 : call(name);
        _exit(rc < 0 ? errno : 0);
    }
    local_backend_wait_held(backend, 1);
    return process;
}

/* Releases the held change, and returns the errno of the call. */
static int end(pid_t process)
{
    int status;
    local_backend_hold(backend, false);
    waitpid(process, &status, 0);
    return WIFEXITED(status) ? WEXITSTATUS(status) : 255;
}

static void expect_kept(int (*call)(const char *))
{
    make("f", USER, 0644);
    pid_t process = begin_as(USER, call, "f");
    apply_remote((struct fs_command){.op = FS_UNLINK, .parent = FS_ROOT_INO, .name = "f"});
    apply_remote((struct fs_command){
        .op = FS_CREATE, .parent = FS_ROOT_INO, .name = "f", .mode = 0644, .uid = USER + 1});
    cr_expect_eq(end(process), EPERM);
    cr_expect_eq(access("f", F_OK), 0);
}

Test(rights, another_users_new_file_is_not_deleted_from_a_sticky_directory)
{
    expect_kept(remove_file);
}

Test(rights, another_users_new_file_is_not_renamed_in_a_sticky_directory)
{
    expect_kept(rename_away);
}

/* The mode after an append by @uid that is applied after a chmod to 6755. */
static mode_t mode_after_append(uid_t uid)
{
    struct stat st;
    make("f", uid, 0755);
    cr_assert_eq(stat("f", &st), 0);
    pid_t process = begin_as(uid, append, "f");
    apply_remote((struct fs_command){
        .op = FS_SETATTR, .ino = st.st_ino, .set = FS_SET_MODE, .mode = S_IFREG | 06755});
    cr_expect_eq(end(process), 0);
    return mode_of("f");
}

Test(rights, a_users_write_clears_a_concurrently_set_suid_bit)
{
    cr_expect_eq(mode_after_append(USER), 0755);
}

Test(rights, a_write_by_root_keeps_suid)
{
    make("f", 0, 06755);
    cr_expect_eq(append("f"), 0);
    cr_expect_eq(mode_of("f"), 06755);
}

/* The mode of a setgid file without group execute after an append by USER. */
static mode_t mode_after_append_by(bool is_member)
{
    enum { GROUP = 7 };
    int status;
    (void)unlink("f"); /* fs.protected_regular forbids O_CREAT on another user's file */
    make("f", USER, 0644);
    cr_assert_eq(chown("f", USER, GROUP), 0);
    cr_assert_eq(chmod("f", 02644), 0);
    pid_t process = local_backend_fork(backend);
    if (process == 0) {
        int rc = setgroups(is_member, &(gid_t){GROUP});
        _exit(rc < 0 || setgid(USER) < 0 || setuid(USER) < 0 || append("f") < 0);
    }
    cr_assert_eq(waitpid(process, &status, 0), process);
    cr_expect_eq(status, 0);
    return mode_of("f");
}

Test(rights, only_group_members_keep_sgid)
{
    cr_expect_eq(mode_after_append_by(true), 02644);
    cr_expect_eq(mode_after_append_by(false), 0644);
}

static uint64_t ino_of(const char *name)
{
    struct stat st;
    cr_assert_eq(stat(name, &st), 0);
    return st.st_ino;
}

/* The mode after an append by USER that is applied after another host's chgrp to @gid. */
static mode_t mode_after_chgrp(gid_t old_gid, gid_t gid)
{
    (void)unlink("f");
    make("f", USER, 0644);
    cr_assert_eq(chown("f", USER, old_gid), 0);
    cr_assert_eq(chmod("f", 02644), 0);
    uint64_t ino = ino_of("f");
    pid_t process = begin_as(USER, append, "f");
    apply_remote(
        (struct fs_command){.op = FS_SETATTR, .ino = ino, .set = FS_SET_GID, .set_gid = gid});
    apply_remote(
        (struct fs_command){.op = FS_SETATTR, .ino = ino, .set = FS_SET_MODE, .mode = 02644});
    cr_expect_eq(end(process), 0);
    return mode_of("f");
}

Test(rights, sgid_depends_on_the_group_at_apply)
{
    cr_expect_eq(mode_after_chgrp(USER + 1, USER), 02644);
    cr_expect_eq(mode_after_chgrp(USER, USER + 1), 0644);
}

static int set_suid(const char *name)
{
    return chmod(name, 04755);
}

Test(rights, a_chmod_fails_if_the_owner_changes_before_it_is_applied)
{
    make("f", USER, 0755);
    uint64_t ino = ino_of("f");
    pid_t process = begin_as(USER, set_suid, "f");
    apply_remote(
        (struct fs_command){.op = FS_SETATTR, .ino = ino, .set = FS_SET_UID, .set_uid = 0});
    cr_expect_eq(end(process), EPERM);
    cr_expect_eq(mode_of("f"), 0755);
}
