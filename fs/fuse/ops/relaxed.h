/* fs/fuse/ops/relaxed.h: the mount's part in early changes (docs/internals/early-changes.md). It
 * marks the changes that may return early, and reacts when the node reports one as refused. */
#ifndef FS_FUSE_OPS_RELAXED_H
#define FS_FUSE_OPS_RELAXED_H

#include "fs/fuse/frontend_call.h"

/* Worker threads. @command changes the attributes or the data of a file, and is neither synchronous
 * nor the writeback of a mapping. Gives @stream the role STREAM_EARLY if it may return early. */
void relaxed_classify(fuse_req_t fuse, const struct fs_command *command,
                      struct request_stream *stream);
/* Worker threads. Call it for every change, which may give a file the name of a FILE-wal. */
void relaxed_note_name(struct frontend *f, const struct fs_command *command);

#endif
