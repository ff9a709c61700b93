/* mount-helper/fstab.h: the line of /etc/fstab that mounts a state directory at each boot. */
#ifndef MOUNT_HELPER_FSTAB_H
#define MOUNT_HELPER_FSTAB_H

#include <stdbool.h>
#include <stddef.h>

#include "base/linux/mount_table.h"

#define FSTAB_OPTIONS "_netdev,nofail,x-systemd.before=remote-fs.target"

enum fstab_change { FSTAB_RIGHT, FSTAB_ADDED, FSTAB_CORRECTED };

/* Let @path (/etc/fstab) mount @state_dir on @dir, with @options, or, where that is NULL, those its
 * line has by now; the FSTAB_OPTIONS are added. One daemon has one mount, so a paxfs line for
 * that state directory or that mount point is the one to correct. All other lines stay as they are,
 * and so do owner and mode; the file is replaced at once, or not at all.
 *
 * An enum fstab_change; -EEXIST: another filesystem is to be mounted on @dir; -EMLINK: several
 * lines could be meant; other -errno. */
int fstab_update(const char *path, const char *state_dir, const char *dir, const char *options);

/* Whether mount(8) finds mount.paxfs, without which it cannot mount the line. */
bool fstab_has_helper(void);

/* Whether the line is mounted at boot without that helper: by a service of paxfs-fstab-generator,
 * or by `paxfs start`, as the installer of the static archive advises. */
bool fstab_needs_no_helper(void);

#endif
