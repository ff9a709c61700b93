/* state/wal/fsck.h: checks the log of a stopped host, and changes no byte of it. */
#ifndef NODE_FSCK_H
#define NODE_FSCK_H

#include <stddef.h>
#include <stdint.h>

/* 0; -EBADMSG or another -errno, with @error. */
int node_fsck_log(const char *state_dir, char *error, size_t error_size);
/* Returns the number of the last batch of the log; 0 if it has none, or cannot be read. */
uint64_t node_fsck_last_batch(const char *state_dir);

#endif
