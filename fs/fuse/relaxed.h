/* fs/fuse/relaxed.h: the mount's part in early changes (docs/internals/early-changes.md). It marks
 * the changes that may return early, and reacts when the node reports one as refused. */
#ifndef FS_FUSE_RELAXED_H
#define FS_FUSE_RELAXED_H

#include "fs/fuse/frontend_call.h"

/* The mount has the option `relaxed`, and the cluster has its feature level. Any thread. */
bool relaxed_is_active(const struct frontend *f);
/* Worker threads. @command changes the attributes or the data of a file, and is neither synchronous
 * nor the writeback of a mapping. Gives @stream the role STREAM_EARLY if it may return early. */
void relaxed_classify(fuse_req_t fuse, const struct fs_command *command,
                      struct request_stream *stream);
/* Worker threads. Call it for every change, which may give a file the name of a FILE-wal. */
void relaxed_note_name(struct frontend *f, const struct fs_command *command);

/* ---- any thread; both also work after a mount with the option has been replaced ---- */

/* Stands for the changes that have returned early up to now. */
uint64_t relaxed_last_returned(const struct frontend *f);
/* A majority lacks one of those changes, which may still be written late. */
bool relaxed_is_unconfirmed(const struct frontend *f, uint64_t last_returned);

#endif
