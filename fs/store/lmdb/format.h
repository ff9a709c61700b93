/* fs/store/lmdb/format.h: the LMDB file format that paxfs uses: that of LMDB 0.9, with pages of
 * 4 KiB on every system. Any thread.
 *
 * LMDB would use the system's page size. With larger pages, records take more space than
 * fs/store/space.h counts, and LMDB before 0.9.30 can fail to split a page (ITS#9806). */
#ifndef FS_LMDB_FORMAT_H
#define FS_LMDB_FORMAT_H

#include <stdint.h>

#include "fs/store/lmdb/page.h"

enum { FORMAT_PAGE_SIZE = 4096 };

/* Returns true if @start is the beginning of an LMDB file in a different format. */
bool format_is_foreign(const uint8_t start[PAGE_META_SIZE]);
/* Returns the cause of an -EMEDIUMTYPE and its remedy. */
const char *format_problem(void);

/* Writes an empty environment into the empty file @fd; LMDB takes the page size from it. Does not
 * sync. Returns 0 or -errno. */
int format_write_empty(int fd, uint32_t page_size);

#endif
