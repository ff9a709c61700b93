/* fs/fuse/ops/early.h: the mount's part in early changes (docs/internals/write-behind.md). It
 * marks the changes that may return early, and reacts when the node reports one as refused.
 * Worker threads. */
#ifndef FS_FUSE_OPS_EARLY_H
#define FS_FUSE_OPS_EARLY_H

#include "fs/fuse/frontend_call.h"

/* @command changes the attributes or the data of a file, and is neither synchronous nor the
 * writeback of a mapping. @flags are those of its descriptor, if the request has them. Gives
 * @early the role EARLY_ALLOWED if it may return early. */
void early_classify(fuse_req_t fuse, const struct fs_command *command, int flags,
                    struct request_early *early);
/* Call it for every change, which may give a file the name of a FILE-wal. */
void early_note_name(struct frontend *f, const struct fs_command *command);

#endif
