/* fs/fuse/inotify/replayer.h: the process `paxfs-notify`, whose system calls on the mount make the
 * kernel raise inotify events (fs/fuse/inotify/README.md).
 *
 * It is not a thread, because a thread that waits for a FUSE reply would keep a killed daemon from
 * exiting. Each of its calls that could change a file has one of the reserved arguments below. No
 * daemon executes a request with such an argument, whichever process sends it. */
#ifndef FS_REPLAYER_H
#define FS_REPLAYER_H

#include <stdint.h>

#include "fs/fuse/tables/inode_refs.h"

#define REPLAYER_NAME "paxfs-notify"

/* removexattr: every version rejects unknown names in the `system` namespace. */
#define REPLAY_XATTR "system.paxfs.replay"
/* utimensat: an mtime beyond the year 2262, which paxfs cannot store. */
#define REPLAY_MTIME_S  INT64_C(0x7061786673)
#define REPLAY_MTIME_NS 706178667
/* mknodat and mkdirat: this mode together with this umask. */
#define REPLAY_MODE  01052
#define REPLAY_UMASK 0777
/* renameat: the sink as one of the directories. Its inode number is in the range of .paxfs, where
 * every version rejects changes. */
#define REPLAY_SINK_INO (NODE_INO(UINT64_MAX) - 127)
/* renameat2 between two real names: RENAME_NOREPLACE together with RENAME_WHITEOUT. A daemon that
 * lacks LEVEL_RENAME_EVENTS executes such a request, so the call needs that feature level. */
#define REPLAY_RENAME_FLAGS 5U

/* Placeholders have node IDs that no inode has, below those of the files in .paxfs. */
#define PLACEHOLDER_COUNT (UINT64_C(1) << 24)
#define PLACEHOLDER_FIRST (NODE_INO(UINT64_MAX) + 1 - 2 * PLACEHOLDER_COUNT)

enum {
    REPLAYER_SOCKET = 3,      /* the descriptor on which the replayer receives its steps */
    REPLAY_HELLO_SIZE = 7061, /* the daemon's reply to getxattr of REPLAY_XATTR */
};

/* Performs steps until the socket closes. The mount at @mountpoint must have the device number
 * 0:@minor. Returns an exit code. */
int replayer_main(const char *mountpoint, const char *minor);

#endif
