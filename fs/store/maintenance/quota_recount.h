/* fs/store/maintenance/quota_recount.h: compares the quota records with a recount of all inodes. */
#ifndef FS_QUOTA_RECOUNT_H
#define FS_QUOTA_RECOUNT_H

#include "fs/store/records/state.h"

/* Calls @report with a sentence for each problem. Returns 0 if everything could be read, whatever
 * was found, or -errno. */
int quota_recount(const struct store *s, MDB_txn *txn,
                  void (*report)(void *context, const char *sentence), void *context);

#endif
