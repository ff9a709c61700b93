/* mount-helper/cli/backup/verbs.h: the verbs of `paxfs backup` for scheduled backups. */
#ifndef MOUNT_HELPER_CLI_BACKUP_VERBS_H
#define MOUNT_HELPER_CLI_BACKUP_VERBS_H

#include <stdbool.h>

/* Returns true if the arguments of `paxfs backup` begin with one of these verbs. A single operand
 * is not a verb: `paxfs backup run` writes a file named "run". */
bool backup_verbs_match(int argc, char **argv);
/* argv[0] is the verb. Returns the exit code. */
int backup_verbs_run(int argc, char **argv);

#endif
