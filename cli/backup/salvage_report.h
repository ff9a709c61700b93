/* cli/backup/salvage_report.h: prints the losses of --salvage to stderr. */
#ifndef CLI_BACKUP_SALVAGE_REPORT_H
#define CLI_BACKUP_SALVAGE_REPORT_H

#include "backup/salvage/losses.h"

/* These return SALVAGE_PARTIAL if they have printed a loss, and otherwise SALVAGE_COMPLETE. */

int salvage_report_all(const struct salvage_losses *losses);
/* Prints the losses at or below @path, which is a result of walk_find(). If the path was not found,
 * also prints those above it. */
int salvage_report_path(const struct salvage_losses *losses, const char *path, bool was_found);

#endif
