/* cli/common/shared_disk.h: finds a different paxfs filesystem on the same disk.
 *
 * Each filesystem counts all free space of its disk as its own capacity. The search covers the
 * directories beside the state directory and in /var/lib, and the state directories of all mounted
 * filesystems. It skips those that the caller may not read. */
#ifndef CLI_COMMON_SHARED_DISK_H
#define CLI_COMMON_SHARED_DISK_H

/* Prints a warning to stdout if a state directory of another cluster is on the disk of @state. */
void shared_disk_warn(const char *state);

#endif
