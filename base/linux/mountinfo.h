/* base/linux/mountinfo.h: what is mounted where, from /proc/self/mountinfo: no call goes into a
 * mount, so none can wait for a quorum or hang on a dead daemon. */
#ifndef MOUNT_HELPER_MOUNTINFO_H
#define MOUNT_HELPER_MOUNTINFO_H

#include <limits.h>
#include <stdbool.h>
#include <stddef.h>
#include <sys/types.h>

#define PAXFS_MOUNT_TYPE "fuse.paxfs"

struct mountinfo {
    unsigned major, minor;
    char dir[PATH_MAX];
    bool is_whole;     /* not a bind mount of a subdirectory */
    char root[PATH_MAX]; /* that subdirectory, from the root of the filesystem */
    char options[512]; /* of the mount, then of the filesystem */
    char type[64];
    char source[PATH_MAX]; /* a paxfs mount: its state directory, if its user says the truth */
    unsigned user;         /* a paxfs mount: who mounted it */
};

/* The topmost mount at exactly @dir (absolute, resolved). 0; -ENOENT: none; other -errno. */
int mountinfo_at(const char *dir, struct mountinfo *out);
/* As mountinfo_at(), among the mounts that process @pid sees. */
int mountinfo_at_of(pid_t pid, const char *dir, struct mountinfo *out);
/* The mount that @path (absolute, resolved) lies in. As above. */
int mountinfo_of(const char *path, struct mountinfo *out);
/* The @index-th paxfs mount, from 0, in the order of mounting. 0; -ENOENT: no such; other -errno.
 */
int mountinfo_paxfs(unsigned index, struct mountinfo *out);
/* The first paxfs mount for which @matches returns true. 0; -ENOENT: none; other -errno. */
typedef bool mountinfo_matches(const struct mountinfo *mount, const void *context);
int mountinfo_find(mountinfo_matches *matches, const void *context, struct mountinfo *out);
/* As mountinfo_find(), among the mounts that process @pid sees. */
int mountinfo_find_of(pid_t pid, mountinfo_matches *matches, const void *context,
                      struct mountinfo *out);
/* As mountinfo_paxfs(), among the mounts that process @pid sees. */
int mountinfo_paxfs_of(pid_t pid, unsigned index, struct mountinfo *out);
/* As mountinfo_paxfs(), among the mounts of any type on or below @dir. */
int mountinfo_below(const char *dir, unsigned index, struct mountinfo *out);
/* @path is @dir, or below it. Both as of mountinfo_resolve(). */
bool mountinfo_is_below(const char *path, const char *dir);
/* An absolute path without symlinks, also where its last part is a mount that does not answer.
 * @out has PATH_MAX bytes. 0 or -errno. */
int mountinfo_resolve(const char *path, char *out);

#endif
