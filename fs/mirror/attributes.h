/* fs/mirror/attributes.h: compares and copies the owner, mode, extended attributes and times of
 * files of any type. The descriptors may have O_PATH. */
#ifndef FS_MIRROR_ATTRIBUTES_H
#define FS_MIRROR_ATTRIBUTES_H

#include <sys/types.h>

/* A path in /proc that leads to exactly the file of a descriptor, even if that is a symbolic link.
 * Many system calls do not accept an O_PATH descriptor directly. */
struct mirror_link {
    char path[32];
};
struct mirror_link mirror_link_of(int fd);
/* Like listxattr(), but root in a container also gets the trusted.* names that it cannot read, so
 * that its restore fails instead of dropping them. */
ssize_t mirror_list_xattrs(int fd, char *names, size_t room);

/* Returns 1 if anything but the atime differs, 0 if not, or -errno. */
int mirror_attributes_compare(int source, int target);
/* Sets the attributes that differ. Returns 0 or -errno. */
int mirror_attributes_copy(int source, int target);

#endif
