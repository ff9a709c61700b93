/* base/linux/fusermount.h: mounts of an ordinary user, through fusermount3, which is setuid root and
 * judges what a user may do. Its own words go to stderr. */
#ifndef FS_FUSERMOUNT_H
#define FS_FUSERMOUNT_H

#include <stdbool.h>

/* Mount on @dir, which is the user's. @options as fusermount3 takes them. 0 and the descriptor in
 * @fuse_fd; -ENOENT: there is no fusermount3; -EPERM: it refused; other -errno. */
int fusermount_mount(const char *dir, const char *options, int *fuse_fd);
/* @lazily: also when it is in use. 0; -ENOENT; -EPERM: it refused, or it is in use. */
int fusermount_unmount(const char *dir, bool lazily);

#endif
