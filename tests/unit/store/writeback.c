#include <criterion/criterion.h>
#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdio.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "base/limits.h"
#include "fs/store/lmdb/writeback.h"

enum { FILE_SIZE = 16 * MIB, CALM_PIECES = 3 };

static _Atomic bool *hurry_later; /* is set after CALM_PIECES pieces */
static uint64_t covered;          /* by the first pass, without a gap */
static uint32_t pieces;           /* of the first pass */

/* Wraps the function of the C library. */
int sync_file_range(int fd, off64_t offset, off64_t count, unsigned int flags)
{
    if (covered < FILE_SIZE && (uint64_t)offset == covered) {
        covered += (uint64_t)count;
        if (++pieces == CALM_PIECES && hurry_later)
            *hurry_later = true;
    }
    return (int)syscall(SYS_sync_file_range, fd, offset, count, flags);
}

/* The kernel tells it once: a sync that follows would know nothing of it. */
Test(writeback, says_what_went_wrong)
{
    _Atomic bool hurry = false;
    FILE *file = tmpfile();
    cr_assert(file);
    cr_assert_eq(fputs("bytes", file), 1);
    cr_assert_eq(fflush(file), 0);
    cr_expect_eq(writeback_gently(fileno(file), &hurry), 0);
    int read_only_end = dup(fileno(file));
    fclose(file);
    close(read_only_end);
    cr_expect_eq(writeback_gently(read_only_end, &hurry), -EBADF);
}

Test(writeback, writes_larger_pieces_once_it_has_to_hurry)
{
    _Atomic bool hurry = false;
    hurry_later = &hurry;
    FILE *file = tmpfile();
    cr_assert(file);
    cr_assert_eq(ftruncate(fileno(file), FILE_SIZE), 0);
    cr_expect_eq(writeback_gently(fileno(file), &hurry), 0);
    cr_expect_geq(covered, FILE_SIZE);
    cr_expect_leq(pieces, CALM_PIECES + FILE_SIZE / MIB);
    fclose(file);
}
