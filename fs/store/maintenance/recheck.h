/* fs/store/maintenance/recheck.h: the page check of store_open() (fs/store/lmdb/pages.h), on a
 * store that is in use. A read transaction keeps LMDB from reusing the pages meanwhile. Any thread.
 */
#ifndef FS_STORE_MAINTENANCE_RECHECK_H
#define FS_STORE_MAINTENANCE_RECHECK_H

#include <stdatomic.h>

#include "fs/store/lmdb/pages.h"
#include "fs/store/store.h"

/* Checks the latest commit. Returns 0; -EBADMSG with @found->problem; -ECANCELED once
 * *@is_cancelled is set, or if the store is being replaced; or a different -errno if the check
 * could not be made. */
int store_recheck(struct store *s, const _Atomic bool *is_cancelled, struct pages_found *found);

#endif
