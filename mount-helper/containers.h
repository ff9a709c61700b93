/* mount-helper/containers.h: find the bind mounts and containers that use a paxfs filesystem.
 *
 * Unmounting the mount point removes neither a bind mount nor a container's volume. They continue
 * to use the old FUSE connection, and get ENOTCONN once the daemon stops or is mounted again. */
#ifndef MOUNT_HELPER_CONTAINERS_H
#define MOUNT_HELPER_CONTAINERS_H

struct containers {
    /* The mounts of this namespace, and one process of each other namespace:
     * "/var/www, nginx (pid 12), sh (pid 34)" */
    char names[1024];
    bool is_cut_short;
    bool is_served; /* at least one of the mounts still works */
};

/* Searches all mount namespaces for mounts of @state_dir, after its mount point was unmounted.
 * Ignores a namespace that merely inherited the host's root and mounts. Returns false if there is
 * none. */
bool containers_find(const char *state_dir, struct containers *found);

/* Returns true, and prints an error, if a new mount of @state_dir would disconnect a bind mount or
 * container that still works. A daemon serves only one FUSE connection. */
bool containers_prevent_mount(const char *state_dir);

/* Prints a warning if the daemon's mount point is unmounted, but its connection is still in use. */
void containers_warn_if_detached(const char *state_dir);

#endif
