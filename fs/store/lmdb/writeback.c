#include "fs/store/lmdb/writeback.h"

#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <sys/stat.h>
#include <time.h>

#include "base/clock.h"
#include "base/limits.h"

/* A piece keeps the disk busy for a fraction of a millisecond; then the disk is everybody else's
 * for as long. */
#define PIECE_SIZE   (256 * KIB)
#define PAUSE_NS_MAX (2 * NS_PER_MS)  /* when pieces take long others wait for something else */
#define CLEAN_NS     (NS_PER_MS / 32) /* nothing was dirty there */
/* After a pass that kept the disk busy for less than this, the sync may do the rest. */
#define REST_NS (8 * NS_PER_MS)
/* Larger requests cost the disk less time per byte. */
#define HURRIED_PIECE_SIZE (2 * MIB)

enum {
    PIECES_MAX = 16384, /* in one pass: each costs a microsecond even where nothing is dirty */
    PASSES_MAX = 8,
};

static void pause_for(uint64_t ns)
{
    struct timespec pause = {.tv_nsec = (long)ns};
    nanosleep(&pause, NULL);
}

static int write_piece(int fd, uint64_t at, uint64_t size, uint64_t *took)
{
    uint64_t begin = clock_now_ns();
    int rc = sync_file_range(fd, (off_t)at, (off_t)size,
                             SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE |
                                 SYNC_FILE_RANGE_WAIT_AFTER);
    *took = clock_now_ns() - begin;
    return rc ? -errno : 0;
}

/* Once through the file. Adds to @busy how long the disk was. */
static int write_all(int fd, uint64_t file_size, const _Atomic bool *hurry, uint64_t *busy)
{
    for (uint64_t at = 0, size; at < file_size; at += size) {
        size = atomic_load(hurry) ? HURRIED_PIECE_SIZE : PIECE_SIZE;
        size = file_size / PIECES_MAX > size ? file_size / PIECES_MAX : size;
        uint64_t took;
        int rc = write_piece(fd, at, size, &took);
        if (rc)
            return rc;
        if (took < CLEAN_NS)
            continue;
        *busy += took;
        if (!atomic_load(hurry))
            pause_for(took < PAUSE_NS_MAX ? took : PAUSE_NS_MAX);
    }
    return 0;
}

int writeback_gently(int fd, const _Atomic bool *hurry)
{
    for (int i = 0; i < PASSES_MAX; i++) {
        struct stat s;
        uint64_t busy = 0;
        int rc = fstat(fd, &s) ? -errno : write_all(fd, (uint64_t)s.st_size, hurry, &busy);
        if (rc || busy < REST_NS)
            return rc;
    }
    return 0;
}
