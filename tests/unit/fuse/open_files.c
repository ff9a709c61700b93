#include <criterion/criterion.h>

#include <fcntl.h>

#include <linux/fuse.h>

#include "fs/fuse/tables/open_files.h"

#define RESENT (UINT64_C(1) << 63)

enum { INO = 7, APPLIED = 100 };

static struct open_files_memory memory;
static struct open_files *table;

static void take_over(void)
{
    open_files_free(table);
    table = open_files_new(&memory, true);
}

static void teardown(void)
{
    open_files_free(table);
}

TestSuite(open_files, .init = take_over, .fini = teardown);

static void create(uint64_t unique)
{
    const struct {
        struct fuse_in_header in;
        struct fuse_create_in body;
    } request = {{.opcode = FUSE_CREATE, .unique = unique, .nodeid = 1}, {.flags = O_WRONLY}};
    open_files_on_request(table, &request.in, APPLIED);
}

static void reply(struct fuse_out_header out, uint64_t handle)
{
    struct {
        struct fuse_entry_out entry;
        struct fuse_open_out open;
    } body = {{.nodeid = INO}, {.fh = handle}};
    const struct iovec parts[] = {{&out, sizeof out}, {&body, sizeof body}};
    open_files_on_reply(table, parts, out.error ? 1 : 2);
}

static void release(uint64_t handle)
{
    const struct {
        struct fuse_in_header in;
        struct fuse_release_in body;
    } request = {{.opcode = FUSE_RELEASE, .nodeid = INO}, {.fh = handle}};
    open_files_on_request(table, &request.in, APPLIED);
}

Test(open_files, a_create_limits_the_known_slot_until_its_reply)
{
    create(2);
    create(4);
    reply((struct fuse_out_header){.unique = 2}, 10);
    cr_expect(open_files_have(table, INO, USE_WRITE));
    cr_expect_eq(open_files_known_slot(table), APPLIED);
    reply((struct fuse_out_header){.unique = 4, .error = -1}, 0);
    cr_expect_eq(open_files_known_slot(table), UINT64_MAX);
}

Test(open_files, resent_requests_count_once)
{
    create(2);
    reply((struct fuse_out_header){.unique = 2}, 10);
    create(4);
    reply((struct fuse_out_header){.unique = 4}, 11);
    create(6);
    reply((struct fuse_out_header){.unique = 6}, 12);
    release(11);
    take_over();
    release(11);
    create(6 | RESENT);
    cr_expect_eq(open_files_known_slot(table), 0);
    reply((struct fuse_out_header){.unique = 6 | RESENT}, 13);
    release(13);
    cr_expect(open_files_have(table, INO, USE_WRITE));
    release(10);
    cr_expect_not(open_files_have(table, INO, USE_WRITE));
    cr_expect_eq(memory.end, 3);
}

Test(open_files, a_writer_that_was_not_saved_is_added_at_its_next_write)
{
    const struct {
        struct fuse_in_header in;
        struct fuse_write_in body;
    } request = {{.opcode = FUSE_WRITE, .nodeid = INO}, {.fh = 10}};
    open_files_on_request(table, &request.in, APPLIED);
    open_files_on_request(table, &request.in, APPLIED);
    cr_expect(open_files_may_map(table, INO));
    release(10);
    cr_expect_not(open_files_may_map(table, INO));
}

Test(open_files, a_write_only_descriptor_cannot_be_mapped_unless_its_mode_is_unknown)
{
    create(2);
    reply((struct fuse_out_header){.unique = 2}, 10);
    cr_expect_not(open_files_may_map(table, INO));
    take_over();
    cr_expect(open_files_may_map(table, INO));
    release(10);
    cr_expect_not(open_files_may_map(table, INO));
}
