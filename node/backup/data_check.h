/* node/backup/data_check.h: reads all file data before a backup of the whole store, and has the
 * corrupt chunks repaired. The export cannot do that: it reads one transaction, in which no repair
 * would be visible, and its output cannot be taken back. */
#ifndef NODE_BACKUP_DATA_CHECK_H
#define NODE_BACKUP_DATA_CHECK_H

#include <stdatomic.h>

#include "fs/store/store.h"

/* Returns 0 if all data is intact now; 1 if a chunk has no good copy; -EBADMSG for other damage;
 * -ECANCELED; or -errno. Any thread. */
[[nodiscard]] int data_check(struct store *s, const _Atomic bool *is_cancelled);

#endif
