/* cli/backup/backup_files.h: `paxfs backup ls` and `paxfs backup extract`. They need
 * no cluster: the backup is unpacked into a temporary store, which is read with the usual queries.
 * Both functions print their errors, and return an exit code. */
#ifndef CLI_BACKUP_BACKUP_FILES_H
#define CLI_BACKUP_BACKUP_FILES_H

/* @words: the backup files, then a path, which is optional for `ls`. */
int backup_files_list(char **words, int count, bool is_recursive, bool salvages);
int backup_files_extract(char **words, int count, const char *to, bool salvages);

#endif
