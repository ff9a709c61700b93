/* fs/writebehind/saved.h: a copy of the write buffer in the file STATE/ahead, for a next daemon
 * that does not inherit the buffer's memory. The file ends with a checksum. Functions return 0 or
 * -errno; one thread at a time. */
#ifndef FS_SAVED_H
#define FS_SAVED_H

#include <lmdb.h>

/* Replaces the file atomically and durably. */
int saved_write(const char *state_dir, MDB_env *env);
bool saved_exists(const char *state_dir);
/* Replaces the contents of @memory. -EBADMSG: the file is corrupt. */
int saved_read(const char *state_dir, int memory);
void saved_remove(const char *state_dir);

#endif
