/* state/known: a host's saved copy of the last known membership. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/disk.h"
#include "state/known.h"

static ino_t file_of(const char *dir)
{
    char path[64];
    struct stat status;
    snprintf(path, sizeof path, "%s/members", dir);
    return stat(path, &status) == 0 ? status.st_ino : 0;
}

Test(known, members_are_kept_and_written_again_only_if_they_change)
{
    char dir[] = "/tmp/paxfs-known-XXXXXX";
    cr_assert(mkdtemp(dir) != NULL);
    struct member members[] = {
        {.node = 7, .name = "n1", .address = "10.0.0.1:7600"},
        {.node = 8, .name = "n2", .address = "10.0.0.2:7600"},
    };
    struct membership m, read;
    known_read(dir, &read);
    cr_expect(membership_is_empty(&read));
    membership_begin(&m, members, 2);
    cr_assert_eq(known_note(dir, &m, false), 0);
    ino_t first = file_of(dir);
    m.version++; /* as by an invitation */
    cr_assert_eq(known_note(dir, &m, false), 0);
    cr_expect_eq(file_of(dir), first);
    cr_assert_eq(membership_set_address(&m, 8, "10.0.0.3:7600"), MEMBERSHIP_DONE);
    cr_assert_eq(known_note(dir, &m, false), 0);
    known_read(dir, &read);
    cr_expect_eq(membership_seat(&read, 8), 1);
    cr_expect_str_eq(read.members[1].address, "10.0.0.3:7600");
    disk_remove_tree(dir);
}
