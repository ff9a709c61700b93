/* backup/read/whole_backup.h: reads a backup of the whole store, in the format of
 * backup/format/dump.h or of migrate/backup/old_whole.h. */
#ifndef BACKUP_WHOLE_BACKUP_H
#define BACKUP_WHOLE_BACKUP_H

#include "backup/read/chain.h"
#include "fs/store/maintenance/backup.h"

/* One pass over the only file of a chain. It fills the chain's outline, if there is one. */
struct whole_backup {
    const struct chain *chain;
    struct store_import *import; /* NULL: no store is made */
    const char *step;
    chain_progress *progress; /* may be NULL */

    struct backup_header header;
    uint64_t bytes;
};

/* Returns 0; -EBADMSG with a message in @error; or another -errno. */
int whole_backup_read(struct whole_backup *b, char *error, size_t error_size);

#endif
