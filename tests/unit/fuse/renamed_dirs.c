/* The list of fs/fuse/cache/renamed_dirs.h while no notification is sent. */
#include <criterion/criterion.h>

#include "fs/fuse/cache/renamed_dirs.h"
#include "fs/store/store.h"

enum { LOCKED_DIR = 7, OTHER_DIR = 8, RENAMED = 20 };

Test(renamed_dirs, a_locked_directory_leaves_room_for_the_renames_in_others)
{
    struct kernel_inodes kernel = {.refs = inode_refs_new(), .notify = notify_new()};
    static struct renamed_dirs dirs = {.lock = PTHREAD_MUTEX_INITIALIZER};
    dirs.kernel = &kernel;
    struct fs_change change = {.ino = RENAMED, .parent = LOCKED_DIR, .name = "d", .name_size = 1};
    for (change.slot = 1; change.slot <= RENAMES_MAX; change.slot++)
        renamed_dirs_add(&dirs, &change);
    change.parent = OTHER_DIR;
    renamed_dirs_add(&dirs, &change);
    cr_expect_eq(dirs.renames[0].slot, 1);
    cr_expect_eq(dirs.renames[dirs.count - 1].parent, OTHER_DIR);

    notify_stop(kernel.notify);
    notify_run(kernel.notify, NULL);
    notify_free(kernel.notify);
    inode_refs_free(kernel.refs);
}
