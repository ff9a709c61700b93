/* tests/support/old_backups.h: writes backups in the layouts that paxfs only reads
 * (migrate/backup/). The archives in tests/compat hold the ones that releases have written. */
#ifndef SUPPORT_OLD_BACKUPS_H
#define SUPPORT_OLD_BACKUPS_H

#include "fs/store/maintenance/backup.h"
#include "rpc/frame.h"

/* Appends to @out a backup of the whole store, which has the bytes @body as its LMDB file. */
void old_backup_whole(const struct backup_header *h, const void *body, size_t size,
                      struct buffer *out);
/* Appends a block to @out. *@checksum is that of the previous block or the header, and advances. */
void old_backup_block(const void *records, size_t size, uint64_t *checksum, struct buffer *out);

#endif
