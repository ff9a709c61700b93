#include "base/in_place.h"

#include <linux/fs.h>
#include <sys/ioctl.h>

#include "base/libc.h"

void in_place_keep(int fd)
{
    int flags;
    if (ioctl(fd, FS_IOC_GETFLAGS, &flags) < 0)
        return;
    flags |= FS_NOCOW_FL;
    (void)ioctl(fd, FS_IOC_SETFLAGS, &flags);
}
