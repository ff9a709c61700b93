/* cli/backup/list.h: `paxfs backup list`. It changes nothing and takes no lock, so
 * it works on a read-only disk, and never makes a scheduled run fail. */
#ifndef CLI_BACKUP_LIST_H
#define CLI_BACKUP_LIST_H

/* Verifies the checksums in the directory @path, and prints its backups. Returns the exit code. */
int backup_list(const char *path, bool as_json);

#endif
