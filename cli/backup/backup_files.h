/* cli/backup/backup_files.h: `paxfs backup ls` and `paxfs backup extract`. They need no cluster:
 * the outline of the backup (backup/format/outline.h) is read with the usual queries. Both
 * functions print their errors, and return an exit code. */
#ifndef CLI_BACKUP_BACKUP_FILES_H
#define CLI_BACKUP_BACKUP_FILES_H

#include "cli/backup/selection.h"

int backup_files_list(const struct backup_reading *from, bool is_recursive);
int backup_files_extract(const struct backup_reading *from, const char *to);

#endif
