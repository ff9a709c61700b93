/* mount-helper/mountpoint.h: the directory below a mount. While nothing is mounted there, programs
 * would take it for the shared one and fill the local disk. So an empty one is made immutable
 * (chattr +i), which stops root too, or, where the filesystem cannot do that, loses its write bits;
 * a file in it says why, and how to undo it. Mounting over it works as before. */
#ifndef MOUNT_HELPER_MOUNTPOINT_H
#define MOUNT_HELPER_MOUNTPOINT_H

#include <stdbool.h>
#include <stddef.h>

#define MOUNTPOINT_NOTE "PAXFS-IS-NOT-MOUNTED-HERE"

/* 0: @dir is guarded, perhaps since long; -EBUSY: something is mounted there; -ENOTEMPTY: it holds
 * something else; -EPERM: it is not for us to lock: another user's, one that everybody writes to,
 * or /mnt; other -errno. But for 0 it was left as it was. */
int mountpoint_guard(const char *state_dir, const char *dir);
/* Undo mountpoint_guard(), where it was done. */
void mountpoint_release(const char *dir);

/* Note in @state_dir that paxfs changed @dir, and perhaps made it: who removes paxfs gives it its
 * former self back (packaging/postrm). Without the note that is left to people. */
void mountpoint_remember(const char *state_dir, const char *dir, bool is_made);

#endif
