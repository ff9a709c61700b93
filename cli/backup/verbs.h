/* cli/backup/verbs.h: the verbs of `paxfs backup` for scheduled backups. */
#ifndef CLI_BACKUP_VERBS_H
#define CLI_BACKUP_VERBS_H

bool backup_verbs_has(const char *name);
/* argv[0] is the verb. Returns the exit code. */
int backup_verbs_run(int argc, char **argv);

#endif
