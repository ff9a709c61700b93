/* cli/backup/advice.h: prints the remedies for lost backups and a full disk. */
#ifndef CLI_BACKUP_ADVICE_H
#define CLI_BACKUP_ADVICE_H

#include "cli/backup/catalog.h"

/* Names the kept backups that cannot be restored, if there are any. Returns their number. */
size_t advice_on_losses(const struct catalog *c);
/* Returns true if the file of a kept backup is missing, after explaining that this fails the run.
 * The message refers to that of advice_on_losses(). */
bool advice_on_missing(const struct catalog *c);
/* Proposes a lower retention that frees space, if there is one. */
void advice_on_full_disk(struct catalog *c);

#endif
