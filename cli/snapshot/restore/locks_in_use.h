/* cli/snapshot/restore/locks_in_use.h: keeps a restore away from the files of running
 * programs.
 *
 * A program often locks one file and writes its neighbors, so every lock at or below the path
 * counts, whether or not the restore would change that file. Exchanging the tree is no safer than
 * overwriting it: the program keeps its open files, but creates and deletes files in the new tree.
 *
 * The check takes no lock, so it does not stop a program that starts later. */
#ifndef CLI_SNAPSHOT_RESTORE_LOCKS_IN_USE_H
#define CLI_SNAPSHOT_RESTORE_LOCKS_IN_USE_H

#include "cli/snapshot/place.h"

/* Returns 0 if no program on any host, other than a wrapper of this command, has a lock at or below
 * @target. Otherwise, or if that cannot be determined, prints the reason and returns -1. Unless
 * @is_dry_run, a database on an unresponsive host loses its PID lock instead, and is fenced. */
int locks_in_use_check(const struct place *target, bool is_dry_run);
/* Breaks the PID locks (docs/internals/locks.md) at or below @target, which would otherwise keep a
 * restore from changing their files. */
void locks_in_use_break_pid_locks(const struct place *target, const char *state_dir);

#endif
