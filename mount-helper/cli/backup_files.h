/* mount-helper/cli/backup_files.h: `paxfs backup ls` and `paxfs backup extract`. They need no
 * cluster: the backup is unpacked into a temporary store, which is read with the usual queries.
 * Both functions print their errors, and return an exit code. */
#ifndef MOUNT_HELPER_BACKUP_FILES_H
#define MOUNT_HELPER_BACKUP_FILES_H

#include <stdbool.h>

int backup_files_list(const char *file, const char *path, bool is_recursive);
int backup_files_extract(const char *file, const char *path, const char *to);

#endif
