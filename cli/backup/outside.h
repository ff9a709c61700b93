/* cli/backup/outside.h: keeps a backup out of the filesystem that it backs up, with which it would
 * be lost. The check compares device numbers, so symbolic links and bind mounts do not matter. */
#ifndef CLI_BACKUP_OUTSIDE_H
#define CLI_BACKUP_OUTSIDE_H

/* Returns -1 after printing an error about @name, if @path is in a mount of the cluster of
 * @state_dir, and otherwise 0. @path is relative to @at; "" means @at itself. */
[[nodiscard]] int outside_check(int at, const char *path, const char *name, const char *state_dir);

#endif
