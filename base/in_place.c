#include "base/in_place.h"

#include <fcntl.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "base/libc.h"

#define FAR_OFFSET ((off_t)1 << 50) /* the largest store has 2^44 bytes */

void in_place_keep(int fd)
{
    int flags;
    if (ioctl(fd, FS_IOC_GETFLAGS, &flags) < 0)
        return;
    flags |= FS_NOCOW_FL;
    (void)ioctl(fd, FS_IOC_SETFLAGS, &flags);
}

static bool is_on_xfs(int fd)
{
    struct statfs disk;
    return fstatfs(fd, &disk) == 0 && disk.f_type == XFS_SUPER_MAGIC;
}

void in_place_grow_exactly(int fd)
{
    if (is_on_xfs(fd))
        (void)fallocate(fd, FALLOC_FL_KEEP_SIZE, FAR_OFFSET, 1);
}

void in_place_trim(int fd)
{
    struct stat file;
    if (is_on_xfs(fd) && fstat(fd, &file) == 0)
        (void)fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, file.st_size,
                        FAR_OFFSET - file.st_size);
}
