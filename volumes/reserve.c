/* volumes/reserve.c: the file .reserve, which is shortened to make room on a full filesystem for
 * the record of a user, or for a removal. */
#include "volumes/volume_internal.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

enum {
    RESERVE_SIZE = 128 * 1024,
    REMOVAL_SIZE = 32 * 1024, /* the part that only reserve_delete() frees */
    STEP_SIZE = 8 * 1024,     /* small, because other programs can take the rest of a step */
};

/* A reserve that a filesystem snapshot holds would free nothing. */
static bool is_complete(struct volume_job *j)
{
    struct stat st;
    uint64_t freed;
    if (fstatat(j->root, RESERVE_FILE, &st, AT_SYMLINK_NOFOLLOW) < 0 || st.st_size < RESERVE_SIZE)
        return false;
    return gain_of_inode(j, &st, RESERVE_SIZE, &freed) < 0 || freed >= RESERVE_SIZE;
}

void reserve_fill(struct volume_job *j)
{
    struct volume_space space;
    if (is_complete(j) || entry_measure(j, j->root, &space) < 0 ||
        space.available_bytes / 2 < RESERVE_SIZE)
        return;
    char *text = calloc(1, RESERVE_SIZE + 1);
    if (text)
        (void)directory_write(j->root, RESERVE_FILE, memset(text, ' ', RESERVE_SIZE));
    free(text);
}

bool reserve_shorten(const struct volume_job *j)
{
    struct stat st;
    int fd = directory_open_to_write(j->root, RESERVE_FILE);
    bool is_shortened = fd >= 0 && fstat(fd, &st) == 0 && st.st_size >= REMOVAL_SIZE + STEP_SIZE &&
                        ftruncate(fd, st.st_size - STEP_SIZE) == 0;
    directory_close(fd);
    return is_shortened;
}

bool reserve_delete(const struct volume_job *j)
{
    return unlinkat(j->root, RESERVE_FILE, 0) == 0;
}
