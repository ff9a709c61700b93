/* mount-helper/holder/log_rotation.h: follows the file paxfsd.log when logrotate renames or deletes it.
 *
 * Without systemd, the holder and its daemons inherit that file as stderr. No signal is needed:
 * each process compares its descriptor with the path before it writes. */
#ifndef MOUNT_HELPER_HOLDER_LOG_ROTATION_H
#define MOUNT_HELPER_HOLDER_LOG_ROTATION_H

/* If stderr is or was a file paxfsd.log that its path no longer names, opens that path as stderr,
 * and as stdout if that was the same file. The first call that finds such a file determines the
 * path. One thread at a time; may block. */
void log_rotation_follow(void);

#endif
