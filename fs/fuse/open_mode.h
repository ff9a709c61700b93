/* fs/fuse/open_mode.h: collects the facts from which fs/fuse/cache/descriptor.h chooses the mode of
 * a new descriptor. Any thread that serves a request. */
#ifndef FS_FUSE_OPEN_MODE_H
#define FS_FUSE_OPEN_MODE_H

#include "fs/fuse/cache/descriptor.h"
#include "fs/fuse/frontend_internal.h"

/* Returns FILE_IS_ELF or 0, for the regular file @ino that is opened with @flags. It reads the file
 * only if the mode depends on that fact, and never waits for another host. A light member that
 * lacks the first chunk therefore returns 0; the loader's first read then fetches the chunk. */
[[nodiscard]] unsigned open_mode_read_contents(const struct frontend *f,
                                               struct store_reader *reader, uint64_t ino,
                                               int flags);
/* Adds the facts of the request @fuse to @file_facts, and returns descriptor_decide() of them. */
[[nodiscard]] enum descriptor_mode open_mode_choose(fuse_req_t fuse, int flags,
                                                    unsigned file_facts);

#endif
