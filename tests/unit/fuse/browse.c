/* Requests for the nodes of a snapshot never reach a live file. Needs root and /dev/fuse. */
#include <criterion/criterion.h>

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include <linux/fuse.h>

#include "fs/fuse/browse/browse.h"
#include "fs/fuse/browse/browse_read.h"
#include "tests/support/local_backend.h"

#define OLD_FILE ".paxfs/snapshots/s/file"
#define OLD_NODE (NODE_SNAPSHOT | UINT64_C(3) << NODE_INO_BITS | 7)

/* Criterion and libfuse leak; see frontend_mount.c. */
// NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp)
const char *__lsan_default_suppressions(void);
const char *__lsan_default_suppressions(void)
{
    return "leak:libfuse3.so\nleak:libcriterion.so\n";
}
// NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp)

static struct local_backend *backend;
static struct stat live;
static int live_fd;

static void apply(enum fs_op op)
{
    const struct fs_command command = {.op = op, .name = "s", .name_size = 1};
    cr_assert_eq(local_backend_apply(backend, &command).error, 0);
}

static void start(void)
{
    backend = local_backend_start(&(struct local_backend_config){.workers = 1});
    cr_assert_eq(chdir(local_backend_mountpoint(backend)), 0);
    live_fd = open("file", O_RDWR | O_CREAT, 0600);
    cr_assert_eq(write(live_fd, "live", 4), 4);
    cr_assert_eq(fstat(live_fd, &live), 0);
    apply(FS_SNAPSHOT);
}

static void stop(void)
{
    close(live_fd);
    cr_assert_eq(chdir("/"), 0);
    local_backend_stop(backend);
}

TestSuite(browse, .init = start, .fini = stop, .timeout = 300);

Test(browse, a_change_never_reaches_the_live_file)
{
    struct stat st;
    cr_expect(truncate(OLD_FILE, 0) < 0 && errno == EROFS);
    cr_expect(link(OLD_FILE, "link") < 0 && errno == EXDEV);
    cr_expect(rename("file", ".paxfs/snapshots/s/moved") < 0 && errno == EROFS);
    cr_assert_eq(stat("file", &st), 0);
    cr_expect(st.st_size == 4 && st.st_nlink == 1);
}

Test(browse, a_forget_never_releases_the_live_inode)
{
    struct inode_refs *refs = local_backend_frontend_config(backend, -1).inodes;
    for (int i = 0; i < 20; i++) /* each is a LOOKUP */
        cr_assert(mkdir(OLD_FILE, 0700) < 0 && errno == EEXIST);
    apply(FS_SNAPSHOT_DELETE);
    for (int i = 0; i < 20; i++) /* the kernel sends its FORGETs between these requests */
        cr_assert(access(OLD_FILE, F_OK) < 0 && errno == ENOENT);
    cr_expect(inode_refs_holds(refs, live.st_ino));
}

Test(browse, the_list_waits_for_the_commands_that_change_it)
{
    const enum fs_op ops[] = {FS_SNAPSHOT, FS_SNAPSHOT_DELETE, FS_SNAPSHOT_ACCESS};
    cr_assert_neq(access(".paxfs/snapshots/missing", F_OK), 0);
    uint64_t read = local_backend_looked_at(backend).inos[0];
    for (size_t i = 0; i < sizeof ops / sizeof *ops; i++)
        cr_expect(read != 0 && touched_by(&(struct fs_command){.op = ops[i]}).inos[0] == read);
}

Test(browse_intercept, filters_a_batch_of_forgets)
{
    struct {
        struct fuse_in_header header;
        struct fuse_batch_forget_in batch;
        struct fuse_forget_one forgets[4];
    } request = {{.opcode = FUSE_BATCH_FORGET},
                 {.count = 4},
                 {{OLD_NODE, 1}, {7, 2}, {OLD_NODE, 3}, {NODE_TWIN | 8, 4}}};
    cr_expect_not(browse_intercept(&request.header));
    cr_assert_eq(request.batch.count, 2);
    cr_expect(request.forgets[0].nodeid == 7 && request.forgets[0].nlookup == 2);
    cr_expect(request.forgets[1].nodeid == (NODE_TWIN | 8) && request.forgets[1].nlookup == 4);
}

/* The kernel sends some of these only through a descriptor that is open for writing. */
Test(browse_intercept, diverts_every_opcode_and_the_target_of_a_copy)
{
    struct {
        struct fuse_in_header header;
        struct fuse_copy_file_range_in copy;
    } request = {.header.nodeid = OLD_NODE};
    for (uint32_t opcode = 1; opcode < 100; opcode++) {
        request.header.opcode = opcode;
        cr_expect(opcode == FUSE_STATFS || browse_intercept(&request.header), "%u", opcode);
    }
    request.header = (struct fuse_in_header){.opcode = FUSE_COPY_FILE_RANGE, .nodeid = 7};
    cr_expect_not(browse_intercept(&request.header));
    request.copy.nodeid_out = OLD_NODE;
    cr_expect(browse_intercept(&request.header));
}
