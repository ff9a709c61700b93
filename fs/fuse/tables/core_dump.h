/* fs/fuse/tables/core_dump.h: buffering of core dumps, which the kernel writes one page at a time.
 *
 * Each such write would wait for the disks: 28 s for 55 MB. But the writing process is dead, and
 * its parent is not notified before the file is closed. So the data is buffered until it fills a
 * command, and the close waits for the rest. Nothing is written after an error, so a truncated core
 * has no gap. Worker threads, unless stated otherwise. */
#ifndef FS_CORE_DUMP_H
#define FS_CORE_DUMP_H

#include <stdbool.h>

#include "fs/command.h"
#include "fs/fuse/tables/takeover_mount.h"

struct core_dumps;

/* @kept records the open dumps for the next daemon, and may be NULL. With @resumes, the previous
 * daemon's dumps are truncated, because their buffered data is lost. NULL if memory runs out. */
struct core_dumps *core_dumps_new(struct takeover_mount *kept, bool resumes);
/* The dump that is written through @handle was truncated. */
bool core_dumps_is_cut(struct core_dumps *d, uint64_t handle);
/* A dump is in progress. */
bool core_dumps_is_any(const struct core_dumps *d);
void core_dumps_free(struct core_dumps *d);

/* @write, through a file opened with @flags, looks like the start of a core dump. */
bool core_may_begin(const struct fs_command *write, int flags);
/* Starts to buffer the writes through the handle of @write, if there is room. */
void core_dumps_begin(struct core_dumps *d, const struct fs_command *write);
/* Returns true if @write, of `size` bytes, was buffered and needs only a reply. Otherwise submit
 * it; its data may have been exchanged with the buffer's, and is valid until the file's next call.
 */
bool core_dumps_hold(struct core_dumps *d, struct fs_command *write);
/* The submitted write to @ino has succeeded. Any thread. */
void core_dumps_written(struct core_dumps *d, uint64_t ino);
/* @handle is closed. Returns true if the caller must submit @write and then free its data. */
bool core_dumps_end(struct core_dumps *d, uint64_t handle, struct fs_command *write);

#endif
