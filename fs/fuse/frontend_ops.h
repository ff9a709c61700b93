/* fs/fuse/frontend_ops.h: the FUSE operations, each kind in the file of its name. */
#ifndef FS_FRONTEND_OPS_H
#define FS_FRONTEND_OPS_H

#include <string.h>

#include "fs/fuse/read_op.h"

void frontend_read_ops(struct fuse_lowlevel_ops *ops);
void frontend_readdir_ops(struct fuse_lowlevel_ops *ops);
void frontend_xattr_ops(struct fuse_lowlevel_ops *ops);
void frontend_change_ops(struct fuse_lowlevel_ops *ops);
void frontend_sync_ops(struct fuse_lowlevel_ops *ops);
void frontend_lock_ops(struct fuse_lowlevel_ops *ops);

/* Turns the FS_COPY @command into an FS_WRITE with the same outcome. Returns its data, which the
 * caller frees. Returns NULL and leaves @command unchanged if this host has not claimed the target,
 * or the source is large, sparse or not readable without waiting. Worker threads. */
void *small_copy_as_write(const struct frontend *f, struct fs_command *command);
/* True if the copy @command would combine a chunk that this host has lost with another one. Reads
 * and writes must then replace it, because a read waits for the repair. Worker threads. */
bool mixed_copy_has_lost_input(const struct fs_command *command);

/* Submits the FS_COPY or FS_SNAPSHOT_COPY @command, and replies to the COPY_FILE_RANGE. */
void submit_copy(fuse_req_t fuse, struct fs_command *command);

/* The two steps of GETXATTR and LISTXATTR (fs/fuse/read_op.h), without the paxfs.* attributes. */
void xattr_read_value(const struct read_op *op, struct store_reader *reader, struct found *found);
void xattr_read_names(const struct read_op *op, struct store_reader *reader, struct found *found);
void xattr_reply(const struct read_op *op, const struct found *found);

static inline bool is_dots(const char *name)
{
    return strcmp(name, ".") == 0 || strcmp(name, "..") == 0;
}

#endif
