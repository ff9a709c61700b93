/* cli/backup/known_losses.h: the lost backups that a run has already reported.
 *
 * Only the run that finds damage fails. Otherwise one damaged file would stop whatever depends on a
 * successful run, such as the copy of all new backups to another site. An empty file NAME.lost
 * records the report, for as long as the backup NAME is kept and cannot be restored. A missing
 * file fails every run, but has a mark too, because mirror scripts read the marks. */
#ifndef CLI_BACKUP_KNOWN_LOSSES_H
#define CLI_BACKUP_KNOWN_LOSSES_H

#include "cli/backup/catalog.h"

/* Makes the marks equal to the losses in @c. Returns true if a loss had no mark. A mark that cannot
 * be created is reported, and its loss is new again in the next run. */
bool known_losses_update(const struct catalog *c);

#endif
