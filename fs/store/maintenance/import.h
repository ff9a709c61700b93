/* fs/store/maintenance/import.h: the part of a store import (fs/store/store.h) that only fs/ uses.
 */
#ifndef FS_IMPORT_H
#define FS_IMPORT_H

#include <stdint.h>

struct store_import;

/* The directory with the import's data.mdb, for a caller that writes this file itself instead of
 * calling store_import_write(). */
const char *store_import_directory(const struct store_import *i);
/* Such a caller calls this before it writes @size bytes. Returns 0, -ENOSPC or another -errno. */
int store_import_find_room(struct store_import *i, uint64_t size);

/* Lets store_import_finish() accept chunks whose data is corrupt, and note them as lost. The caller
 * must have verified that it has received the bytes that were sent. */
void store_import_accept_corrupt_data(struct store_import *i);

#endif
