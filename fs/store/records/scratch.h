/* fs/store/records/scratch.h: each thread's buffers for values that are not contiguous in the map. */
#ifndef FS_SCRATCH_H
#define FS_SCRATCH_H

#include "fs/store/records/state.h"

/* Returns the calling thread's buffer for @db with at least @size bytes, or NULL if memory runs
 * out. Its previous contents are lost. */
uint8_t *scratch_for(enum db db, size_t size);

#endif
