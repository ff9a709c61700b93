/* tests/support/backup_files.h: backups of a store fixture in the layout of the
 * fixture's feature level, and their salvage. */
#ifndef SUPPORT_BACKUP_FILES_H
#define SUPPORT_BACKUP_FILES_H

#include "backup/salvage/salvage.h"
#include "fs/store/maintenance/backup.h"
#include "tests/support/tree_backup.h"

enum { BACKUP_FILES_MAX = 3 };

/* Writes a backup of the whole store to @fd. It has the header @h, but the feature level of the
 * store. Returns the result of dump_write() or backup_put(). */
int backup_file_write(struct store_fixture *f, struct backup_header h, int fd,
                      const struct backup_patience *patience, uint64_t *size);
/* Returns the descriptor of a new file with such a backup. */
int backup_file_open(struct store_fixture *f, struct backup_header h);

/* Append to @out. */
void backup_file_of_store(struct store_fixture *f, struct buffer *out);
void backup_file_of_export(struct store_fixture *f, struct tree_export *e, struct buffer *out);

/* Returns the result of salvage_unpack() into the blank fixture @to. */
int backup_files_salvage(const struct buffer *files, size_t count, struct store_fixture *to,
                         struct salvage_losses *losses);
/* Returns the result of reading them without salvage into the blank fixture @to. */
int backup_files_read(const struct buffer *files, size_t count, bool is_whole_store,
                      struct store_fixture *to, char error[TREE_BACKUP_ERROR_SIZE]);

#endif
