/* Daemons on a state directory: one at a time, and how many there were. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#include "base/anchor.h"
#include "base/disk.h"
#include "base/note.h"
#include "state/config_internal.h"

enum { LIFE_SIZE_MAX = 64 };

/* ---- life ---- */

int config_life(const char *dir, uint64_t *life)
{
    char text[LIFE_SIZE_MAX];
    *life = 0;
    int rc = note_read(dir, "life", text, sizeof text);
    if (rc == -ENOENT)
        return 0;
    if (rc < 0)
        return rc;
    char *end;
    errno = 0;
    unsigned long long value = strtoull(text, &end, 10);
    if (errno || end == text || strcmp(end, "\n") != 0 || value == 0)
        return -EBADMSG;
    *life = value;
    return 0;
}

int config_begin_life(const char *dir, uint64_t life)
{
    char text[32];
    snprintf(text, sizeof text, "%" PRIu64 "\n", life);
    return note_exchange(dir, "life", text);
}

/* ---- lock ---- */

int config_lock(const char *dir)
{
    char path[PATH_MAX];
    if (snprintf(path, sizeof path, "%s/lock", dir) >= (int)sizeof path)
        return -ENAMETOOLONG;
    int fd = open(ANCHORED(path), O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (fd < 0)
        return -errno;
    if (flock(fd, LOCK_EX | LOCK_NB) < 0) {
        int rc = -errno;
        close(fd);
        return rc;
    }
    /* An init that was killed may have left names that a power cut would still take away: this
     * node's id must not go once it is in use. */
    int rc = disk_sync_dir(dir);
    if (rc < 0) {
        close(fd);
        return rc;
    }
    return fd;
}
