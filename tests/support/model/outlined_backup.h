/* tests/support/model/outlined_backup.h: the outline (backup/read/chain_outline.h) of backups in
 * memory.
 */
#ifndef SUPPORT_OUTLINED_BACKUP_H
#define SUPPORT_OUTLINED_BACKUP_H

#include <limits.h>

#include "backup/read/chain_outline.h"
#include "tests/support/backup_files.h"

/* The caller sets `wanted` and `chain.salvages`, and zeroes the rest. */
struct outlined_backup {
    struct wanted wanted;
    struct chain chain;
    struct chain_outline backup;
    char dir[PATH_MAX];
    char names[BACKUP_FILES_MAX][32];
};

/* Returns the result of chain_outline_open(), or that of chain_add(). The files whose bits are set
 * in @pipes count as pipes. Call outlined_backup_close() in any case. */
int outlined_backup_open(const struct buffer *files, size_t count, unsigned pipes,
                         struct outlined_backup *o);
void outlined_backup_close(struct outlined_backup *o);

#endif
