/* fs/fuse/system/mount_table.h: parses /etc/fstab and /proc/self/mounts. Any thread.
 *
 * The functions of <mntent.h> differ between C libraries. In musl, getmntent_r() ignores a last
 * line without a newline and fails at a long line, and hasmntopt() finds "sync" in "async". */
#ifndef FS_FUSE_MOUNT_TABLE_H
#define FS_FUSE_MOUNT_TABLE_H

#include <mntent.h>
#include <stdbool.h>
#include <stdio.h>

/* Reads the next entry, whose strings are stored in @room. Missing fields are empty, the two
 * numbers are 0, and a line that does not fit is truncated. Returns false at the end of @file. */
bool mount_table_next(FILE *file, struct mntent *entry, char *room, int room_size);
/* Returns true if @entry has the option @name, with or without a value. */
bool mount_table_has_option(const struct mntent *entry, const char *name);

#endif
