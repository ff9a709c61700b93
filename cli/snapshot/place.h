/* cli/snapshot/place.h: resolves the paths of `paxfs snapshot restore` and `list`.
 *
 * Root restores files in directories that other users can change at any time. Each directory is
 * therefore opened once. Symbolic links are followed only outside the mount, and only if root or
 * the caller owns them.
 *
 * Snapshots are visible only in a mount of the whole filesystem, and the cluster knows a file by
 * its path from the root. A path in a bind mount of a subdirectory is therefore replaced by the
 * path of the same file in a mount of the whole filesystem.
 *
 * Functions return 0 or a descriptor, or -1 after they have printed the error. */
#ifndef CLI_SNAPSHOT_PLACE_H
#define CLI_SNAPSHOT_PLACE_H

#include <limits.h>
#include <stddef.h>

/* A file that need not exist. */
struct place {
    char path[PATH_MAX]; /* absolute, without "." and ".." */
    size_t mount_size;   /* the length of the paxfs mount point at its start; 0: there is none */
    bool is_bind_point;  /* the given path was the mount point of such a bind mount */
    bool is_read_only;   /* the given path was in such a bind mount, which is read-only */
};

int place_find(const char *path, struct place *p);
/* For an argument, which may lack the mount point (cli/path/given_path.h). @state is the value of
 * --state, or null. */
int place_find_given(const char *path, const char *state, struct place *p);
/* For a new file, which can be on any filesystem. A bind mount is treated as another filesystem. */
int place_find_new(const char *path, struct place *p);
/* Whether another mount shows other files at @path, which is in the mount of @p. Prints nothing. */
bool place_is_covered(const struct place *p, const char *path);
/* The last component; "" for the root directory of the mount. */
const char *place_name(const struct place *p);
/* Finds the state directory of the mount, which has PATH_MAX bytes. */
int place_state_dir(const struct place *p, char *state_dir);
/* Opens the directory that contains the file, in the live tree or in @snapshot, with O_PATH. For
 * the root directory of the mount, it opens the root of @snapshot. */
int place_open_parent(const struct place *p, const char *snapshot);
/* Opens the root of @snapshot, which keeps the schedule from deleting it until the descriptor is
 * closed. Prints no error. */
int place_pin_snapshot(const struct place *p, const char *snapshot);

#endif
