/* fs/fuse/inotify/file_use.h: how the programs of this host use a file, as far as close events
 * depend on it. Any thread. */
#ifndef FS_FUSE_INOTIFY_FILE_USE_H
#define FS_FUSE_INOTIFY_FILE_USE_H

#include "fs/fuse/frontend.h"

/* file_use_is_writing() is reliable for the files that have not changed since this slot. */
uint64_t file_use_known_slot(struct frontend *f);
/* A program has @ino open or mapped for writing, or a buffer still has its data. */
bool file_use_is_writing(struct frontend *f, uint64_t ino);
/* Changes whenever the previous two functions may allow another close without a new slot. */
uint64_t file_use_version(struct frontend *f);
/* Opening @ino for writing would make an execve() fail, or break a lease. May read /proc/locks. */
bool file_use_forbids_writers(struct frontend *f, uint64_t ino);

#endif
