#include "volumes/docker/unmounts.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#define FILE_FORMAT "unmount=%s"

/* The file need not be durable, because a reboot ends all users. */
bool unmounts_add(int dir, const char *name)
{
    char file[NAME_MAX + 1];
    snprintf(file, sizeof file, FILE_FORMAT, name);
    return mknodat(dir, file, S_IFREG | 0600, 0) == 0 || errno == EEXIST;
}

static enum volume_code fail(const char *name, struct volume_error *error)
{
    return volume_error_set(error, VOLUME_FAILED,
                            "volume '%s': cannot complete its last unmount: %s; check the cache "
                            "directory of paxfs-docker",
                            name, strerror(errno));
}

/* The lock keeps a delayed thread from detaching a user that was attached again. */
enum volume_code unmounts_finish(int dir, struct volumes *v, const char *name, const char *user,
                                 struct volume_error *error)
{
    char file[NAME_MAX + 1];
    struct stat st = {0};
    snprintf(file, sizeof file, FILE_FORMAT, name);
    int fd = openat(dir, file, O_RDONLY | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0)
        return errno == ENOENT ? VOLUME_OK : fail(name, error);
    enum volume_code code = VOLUME_OK;
    if (flock(fd, LOCK_EX) < 0 || fstat(fd, &st) < 0) {
        code = fail(name, error);
    } else if (st.st_nlink > 0) {
        code = volume_detach(v, name, user, error);
        if (code == VOLUME_OK || code == VOLUME_NOT_FOUND)
            code = unlinkat(dir, file, 0) < 0 ? fail(name, error) : VOLUME_OK;
    }
    close(fd);
    return code;
}
