/* tests/unit/fuse/operations.c: calls of the kernel, timed from request to answer. */
#include <criterion/criterion.h>
#include <errno.h>
#include <sys/uio.h>

#include <linux/fuse.h>

#include "fs/fuse/tables/operations.h"

static struct operations operations;
static struct in_flight in_flight;

static uint64_t calls(uint32_t opcode)
{
    struct histogram_view v;
    histogram_view(&operations.kinds[opcode].took, &v);
    return v.count;
}

static void answer_with(uint64_t unique, int error, void *bytes, size_t size)
{
    struct fuse_out_header out = {
        .unique = unique, .error = -error, .len = (uint32_t)(sizeof out + size)};
    struct iovec iov[] = {{&out, sizeof out}, {bytes, size}};
    in_flight_end(&in_flight, &operations, iov, size ? 2 : 1);
}

static void begin(uint64_t unique, uint32_t opcode)
{
    in_flight_begin(&in_flight, &(struct fuse_in_header){.unique = unique, .opcode = opcode});
}

Test(operations, are_counted_when_they_are_answered_and_once)
{
    begin(2, FUSE_MKDIR);
    begin(4, FUSE_RENAME2);
    cr_expect_eq(calls(FUSE_MKDIR), 0);
    answer_with(4, 0, NULL, 0);
    answer_with(2, EEXIST, NULL, 0);
    answer_with(2, 0, NULL, 0);
    cr_expect_eq(calls(FUSE_MKDIR), 1);
    cr_expect_eq(calls(FUSE_RENAME), 1);
    cr_expect_eq(operations.kinds[FUSE_MKDIR].errors, 1);
    cr_expect_eq(operations.kinds[FUSE_RENAME].errors, 0);
    cr_expect_eq(operations.errnos[EEXIST], 1);
}

Test(operations, failed_unless_their_errno_is_what_was_asked_for)
{
    begin(2, FUSE_GETXATTR);
    begin(4, FUSE_LOOKUP);
    begin(6, FUSE_LOOKUP);
    answer_with(2, ENODATA, NULL, 0);
    answer_with(4, ENOENT, NULL, 0);
    answer_with(6, EIO, NULL, 0);
    cr_expect_eq(operations.kinds[FUSE_GETXATTR].errors, 1);
    cr_expect_eq(operations.kinds[FUSE_GETXATTR].failures, 0);
    cr_expect_eq(operations.kinds[FUSE_LOOKUP].failures, 1);
}

Test(operations, tell_how_much_was_read_and_written)
{
    char data[1000] = {0};
    struct fuse_write_out written = {.size = 4096};
    begin(2, FUSE_READ);
    begin(4, FUSE_WRITE);
    begin(6, FUSE_WRITE);
    answer_with(2, 0, data, sizeof data);
    answer_with(4, 0, &written, sizeof written);
    answer_with(6, ENOSPC, NULL, 0);
    cr_expect_eq(operations.bytes_read, 1000);
    cr_expect_eq(operations.bytes_written, 4096);
}

Test(operations, find_their_own_beginning_among_thousands_that_wait)
{
    /* All but a few places are taken by calls that go on waiting, as locks do. */
    for (uint64_t unique = 2; unique <= 2 * (IN_FLIGHT_MAX - 8); unique += 2)
        begin(unique, FUSE_SETLKW);
    uint64_t late = 2 * (IN_FLIGHT_MAX - 8) + 2;
    for (uint64_t i = 0; i < 10000; i++) {
        begin(late, FUSE_GETATTR);
        answer_with(late, 0, NULL, 0);
        late += 2;
    }
    cr_expect_eq(calls(FUSE_SETLKW), 0);
    for (uint64_t unique = 2; unique <= 2 * (IN_FLIGHT_MAX - 8); unique += 2)
        answer_with(unique, EINTR, NULL, 0);
    cr_expect_eq(calls(FUSE_SETLKW), IN_FLIGHT_MAX - 8);
    cr_expect_gt(calls(FUSE_GETATTR), 0);
    cr_expect_leq(calls(FUSE_GETATTR), 10000);
}

Test(operations, without_an_answer_take_no_place)
{
    for (uint64_t unique = 2; unique < 10 * IN_FLIGHT_MAX; unique += 2)
        begin(unique, FUSE_FORGET);
    begin(2, FUSE_READ);
    begin(4, 4096); /* of which we know nothing */
    answer_with(2, 0, NULL, 0);
    answer_with(4, ENOSYS, NULL, 0);
    cr_expect_eq(calls(FUSE_READ), 1);
    cr_expect_eq(operations.errnos[ENOSYS], 0);
}
