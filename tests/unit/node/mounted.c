#include <criterion/criterion.h>

#include <stdio.h>
#include <unistd.h>

#include "base/linux/mount_table.h"
#include "node/report/mounted.h"

static const char table[] = "# a comment\n"
                            "/dev/sda1 / ext4 rw 0 1\n"
                            "/var/lib/paxfs /srv/by\\040hand paxfs _netdev,noauto 0 0\n"
                            "/var/lib/paxfs /srv/a\\040b paxfs _netdev,nofail 0 0\n"
                            "/other /srv/other fuse.paxfs rw 0 0\n"
                            "/nfs /srv/nfs nfs rw 0 0\n";

Test(mounted, finds_the_mount_point_of_a_state_directory)
{
    static const struct {
        const char *state_dir, *dir;
    } cases[] = {
        {"/var/lib/paxfs", "/srv/a b"},
        {"/other", "/srv/other"},
        {"/nfs", NULL},
        {"/dev/sda1", NULL},
    };
    char path[] = "/tmp/paxfs-fstab-XXXXXX", dir[PATH_MAX];
    int fd = mkstemp(path);
    cr_assert_eq(write(fd, table, sizeof table - 1), (ssize_t)sizeof table - 1);
    close(fd);
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        bool is_found = fstab_find(path, cases[i].state_dir, dir) == 0;
        cr_expect_eq(is_found, cases[i].dir != NULL, "%s", cases[i].state_dir);
        if (is_found && cases[i].dir)
            cr_expect_str_eq(dir, cases[i].dir);
    }
    cr_expect_lt(fstab_find("/nowhere", "/other", dir), 0);
    unlink(path);
}

Test(mounted, detects_the_sync_and_dirsync_options)
{
    static const struct {
        const char *options;
        bool is_sync;
    } cases[] = {{"rw,relatime", false},
                 {"rw,sync,relatime", true},
                 {"rw,dirsync", true},
                 {"rw,async", false},
                 {"rw,lazysync", false}};
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        struct mountinfo mount = {.source = "/state"};
        snprintf(mount.options, sizeof mount.options, "%s", cases[i].options);
        cr_expect_eq(mounted_has_sync_option(&mount, "/state"), cases[i].is_sync, "%s",
                     cases[i].options);
        cr_expect_not(mounted_has_sync_option(&mount, "/other"));
    }
}
