/* cli/snapshot/differences.h: receives a comparison from the daemon, and formats
 * differences. `paxfs snapshot diff` and a restore in place share it. */
#ifndef CLI_SNAPSHOT_DIFFERENCES_H
#define CLI_SNAPSHOT_DIFFERENCES_H

#include "fs/store/snapshot_diff/tree_diff.h"
#include "rpc/admin.h"

/* Sends a request of node/backup/tree_streams.h, and reads all its output into @out. Returns 0; 1
 * if this host may be behind; or -errno after printing the error. */
int differences_receive(const char *state_dir, const char *method, const struct buffer *params,
                        struct buffer *out);

const char *differences_kind_name(enum tree_diff_kind kind);
void differences_sort(struct tree_difference *list, size_t count);
void differences_print_line(const struct tree_difference *one);
void differences_pack(struct buffer *b, const struct tree_difference *one);

#endif
