/* cli/backup/backup_verify.h: `paxfs backup verify`. */
#ifndef CLI_BACKUP_BACKUP_VERIFY_H
#define CLI_BACKUP_BACKUP_VERIFY_H

/* @words: the files of one chain, or one directory. Prints a result for each backup, and returns
 * the exit code. */
int backup_verify(char **words, int count, bool as_json);

#endif
