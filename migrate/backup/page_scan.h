/* migrate/backup/page_scan.h: collects the intact records from the LMDB file in a damaged backup
 * from before feature level 8 (migrate/backup/old_whole.h).
 *
 * That file is a compacted copy, so every leaf in it is current, and the branches are not needed.
 * The checksum of a record covers its key and the number of its table, and so identifies both. */
#ifndef MIGRATE_PAGE_SCAN_H
#define MIGRATE_PAGE_SCAN_H

#include "fs/store/maintenance/loader.h"

/* Returns the page size, or 0 if @file has no LMDB page. */
uint32_t page_scan_page_size(const uint8_t *file, size_t size);
/* Sets *@is_mixed if there are signs of pages from another backup. Returns 0 or -errno. */
int page_scan(const uint8_t *file, size_t size, struct loader *to, bool *is_mixed);

#endif
