/* fs/fuse/cache/shrunk_files.h: the files that were recently truncated to a smaller size.
 *
 * The kernel keeps a file's size and its pages separately. It pads a short READ with zeros, and may
 * discard the smaller size that the reply implies. No order of notifications prevents that, so a
 * cached read beside a truncation can return bytes that the file never had. Only FOPEN_DIRECT_IO is
 * exact, and it must be chosen at open. A file that has shrunk once, as by `echo >file`, is likely
 * to shrink again, so its later descriptors bypass the page cache. So is a log, whose readers keep
 * their descriptors through logrotate's `copytruncate`.
 *
 * The table is needed for the changes below LEVEL_MARKS, which leave no mark in the inode.
 *
 * The table has no pointers and no lock, and zeroed memory is an empty table, so it can be part of
 * the takeover state. Any thread. */
#ifndef FS_FUSE_CACHE_SHRUNK_FILES_H
#define FS_FUSE_CACHE_SHRUNK_FILES_H

#include <stdatomic.h>
#include <stdint.h>

#include "fs/mark.h"

enum {
    SHRUNK_FILES_SETS = 8192,
    SHRUNK_FILES_WAYS = 8, /* a full set forgets the file that shrank longest ago */
    SHRUNK_FILES_HOURS = MARK_SHRUNK_HOURS,
    SHRUNK_FILES_LOG_HOURS = MARK_LOG_HOURS,
};

struct shrunk_files {
    _Atomic uint64_t entries[SHRUNK_FILES_SETS][SHRUNK_FILES_WAYS];
};

void shrunk_files_add(struct shrunk_files *t, uint64_t ino, uint64_t now_ns);
/* A program has appended to @ino. This mark ends sooner, and never displaces that of a truncation
 * which would outlast it. */
void shrunk_files_add_log(struct shrunk_files *t, uint64_t ino, uint64_t now_ns);
bool shrunk_files_has(const struct shrunk_files *t, uint64_t ino, uint64_t now_ns);
/* The mark of @ino is that of an append, or that of a truncation in its last two hours. */
bool shrunk_files_is_log(const struct shrunk_files *t, uint64_t ino, uint64_t now_ns);

#endif
