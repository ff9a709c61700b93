/* tests/unit/fuse/mount_table.c: the parser agrees with the functions of glibc. */
#include <criterion/criterion.h>
#include <string.h>

#include "base/limits.h"
#include "base/linux/mount_table.h"

Test(mount_table, entries_are_parsed_as_by_glibc)
{
    char text[] = "# a comment\n"
                  "\n"
                  " \t# another\n"
                  "/var/lib/paxfs /srv/shared paxfs _netdev,nofail 0 0\n"
                  "\t/a\\040b\t\t/c\\011\\012\\134\\\\\\x\\04  fuse.paxfs ro \n"
                  "/only /two\n"
                  "overlay /long overlay lowerdir=/1111111111111111111111111111111111111:/2 0 0\n"
                  "/no /newline paxfs sync";
    FILE *file = fmemopen(text, strlen(text), "r"), *same = fmemopen(text, strlen(text), "r");
    char room[64], glibc_room[sizeof room];
    struct mntent entry, expected;
    int count = 0;
    for (; getmntent_r(same, &expected, glibc_room, sizeof glibc_room); count++) {
        cr_assert(mount_table_next(file, &entry, room, sizeof room));
        cr_expect_str_eq(entry.mnt_fsname, expected.mnt_fsname);
        cr_expect_str_eq(entry.mnt_dir, expected.mnt_dir);
        cr_expect_str_eq(entry.mnt_type, expected.mnt_type);
        cr_expect_str_eq(entry.mnt_opts, expected.mnt_opts);
    }
    cr_expect_eq(count, 5);
    cr_expect_not(mount_table_next(file, &entry, room, sizeof room));
    fclose(file);
    fclose(same);
}

Test(mount_table, only_whole_options_are_found)
{
    struct {
        char options[24];
        bool has_sync;
    } cases[] = {{"sync", true},   {"rw,sync,nodev", true}, {"async,,sync", true}, {"sync=1", true},
                 {"async", false}, {"syncs,x=sync", false}, {"", false},           {"rw,", false}};
    for (size_t i = 0; i < ARRAY_COUNT(cases); i++) {
        cr_expect_eq(mount_table_has_option(cases[i].options, "sync"), cases[i].has_sync, "%s",
                     cases[i].options);
    }
}
