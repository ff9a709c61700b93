/* cli/backup/backup_verify.h: `paxfs backup verify`. */
#ifndef MOUNT_HELPER_CLI_BACKUP_VERIFY_H
#define MOUNT_HELPER_CLI_BACKUP_VERIFY_H

#include <stdbool.h>

/* @words: the files of one chain, or one directory. Prints a result for each backup, and returns
 * the exit code. */
int backup_verify(char **words, int count, bool as_json);

#endif
