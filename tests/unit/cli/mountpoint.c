/* The directory below a mount is nobody's to write to while nothing is mounted there. */
#include "mount-helper/mountpoint.h"

#include <criterion/criterion.h>
#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/assert.h"

static char dir[] = "/tmp/paxfs-mountpoint-XXXXXX";

static void set_up(void)
{
    cr_assert(mkdtemp(dir));
    cr_assert_eq(chmod(dir, 0755), 0);
}

static void tear_down(void)
{
    mountpoint_release(dir);
    int rc = rmdir(dir);
    ASSERT(rc == 0); /* else it cannot be deleted */
}

TestSuite(mountpoint, .init = set_up, .fini = tear_down);

static int make_file(const char *name)
{
    char path[128];
    snprintf(path, sizeof path, "%s/%s", dir, name);
    int fd = open(path, O_WRONLY | O_CREAT, 0644);
    if (fd >= 0)
        close(fd);
    return fd < 0 ? -errno : 0;
}

static bool has_note(void)
{
    char path[128];
    snprintf(path, sizeof path, "%s/%s", dir, MOUNTPOINT_NOTE);
    return access(path, F_OK) == 0;
}

Test(mountpoint, an_empty_one_takes_no_file_of_root_either_and_says_why)
{
    for (int again = 0; again < 2; again++) {
        cr_expect_eq(mountpoint_guard("/state", dir), 0);
        cr_expect_eq(make_file("x"), -EPERM);
        cr_expect(has_note());
    }
    mountpoint_release(dir);
    cr_expect_not(has_note());
    cr_expect_eq(make_file("x"), 0);
    cr_expect_eq(mountpoint_guard("/state", dir), -ENOTEMPTY);
    cr_expect_eq(make_file("y"), 0, "one with files was locked");
    cr_expect_not(has_note());
    char path[128];
    for (const char *name = "x"; name; name = name[0] == 'x' ? "y" : NULL) {
        snprintf(path, sizeof path, "%s/%s", dir, name);
        unlink(path);
    }
}

Test(mountpoint, what_the_note_says_undoes_it)
{
    char path[128], line[256], command[256] = "";
    cr_assert_eq(mountpoint_guard("/state", dir), 0);
    snprintf(path, sizeof path, "%s/%s", dir, MOUNTPOINT_NOTE);
    FILE *note = fopen(path, "r");
    cr_assert(note);
    while (fgets(line, sizeof line, note))
        if (line[0] == ' ')
            snprintf(command, sizeof command, "%s", line);
    fclose(note);
    cr_expect_eq(system(command), 0, "%s", command);
    cr_expect_not(has_note());
}

/* Another mount may have come first: its root is every host's. */
Test(mountpoint, what_is_mounted_there_is_left_alone)
{
    cr_assert_eq(unshare(CLONE_NEWNS), 0);
    cr_assert_eq(mount(NULL, "/", NULL, MS_REC | MS_PRIVATE, NULL), 0);
    cr_assert_eq(mount("none", dir, "tmpfs", 0, "mode=0755"), 0);
    cr_expect_eq(mountpoint_guard("/state", dir), -EBUSY);
    cr_expect_not(has_note());
    cr_expect_eq(make_file("x"), 0);
    cr_expect_eq(umount(dir), 0);
}

Test(mountpoint, anothers_and_everybodys_are_left_alone)
{
    cr_assert_eq(chmod(dir, 01777), 0);
    cr_expect_eq(mountpoint_guard("/state", dir), -EPERM);
    cr_assert_eq(chmod(dir, 0755), 0);
    cr_assert_eq(chown(dir, 1000, 1000), 0);
    cr_expect_eq(mountpoint_guard("/state", dir), -EPERM);
    cr_expect_not(has_note());
    cr_expect_eq(mountpoint_guard("/state", "/tmp/paxfs-there-is-no-such"), -ENOENT);
}
