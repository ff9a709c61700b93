/* fs/fuse/access_times.h: advances the atime of the files that programs use, as relatime does.
 *
 * A job that removes files by their atime must spare those in use. But the daemon sees no read that
 * the kernel serves from its page cache. For a file with cached pages, it therefore counts the
 * nearest events that it does see:
 *
 * - An OPEN of a descriptor that may read these pages, which includes execve(). Even a direct
 * descriptor uses them for sendfile().
 * - The GETATTR that the kernel sends before a cached read if the attributes have expired. While
 * the atime of an open file is a day old, other replies give them no timeout, so that a stat()
 * before each read does not hide the reads.
 * - Being open at the hourly sweep, if the atime is a day old. Mappings and sendfile() send
 * nothing.
 *
 * The kernel also caches the target of a symbolic link. While the link's atime is due, a LOOKUP
 * therefore first drops the target, so that the next use of the link sends a READLINK.
 *
 * A use is remembered until the store has another atime, because FS_READ can be lost, and has no
 * effect on a file that another host has claimed or written meanwhile. A thread of the dropper
 * compares the uses with the store, and passes those that are still due to
 * fs/fuse/tables/inode_reports.h. An atime that a program has set since the use thus stays.
 *
 * Any thread, unless noted. Without f->config.atimes, no function has an effect. */
#ifndef FS_FUSE_ACCESS_TIMES_H
#define FS_FUSE_ACCESS_TIMES_H

#include "fs/fuse/frontend_internal.h"

/* The daemon has served the data of the file with the attributes @attr. */
void access_times_on_read(struct frontend *f, const struct fs_attr *attr);
/* The daemon is about to send the target of the symbolic link @attr. @is_use: that counts. */
void access_times_on_link(struct frontend *f, const struct fs_attr *attr, bool is_use);
/* @attr is a symbolic link whose next use must count, but whose target the kernel may have. */
bool access_times_await_link(struct frontend *f, const struct fs_attr *attr);
/* A cached or read-only descriptor was opened with @flags, and the kernel keeps the pages. */
void access_times_on_open(struct frontend *f, const struct fs_attr *attr, int flags);
/* The kernel has requested @attr for the open file @handle. */
void access_times_on_getattr(struct frontend *f, const struct fs_attr *attr, uint64_t handle);
/* The open file @handle of @ino is the source of a copy. Worker threads. */
void access_times_on_copy(struct frontend *f, uint64_t ino, uint64_t handle);
/* A program sets the atime of @ino, which overrides the earlier uses even if it keeps its value. */
void access_times_on_set(struct frontend *f, uint64_t ino);
/* The next cached read of the file must reach the daemon, so @attr may have no timeout. */
bool access_times_await_read(struct frontend *f, const struct fs_attr *attr);

/* Loop thread. */
void access_times_tick(struct frontend *f, uint64_t now_ns);
/* Reports the latest uses without comparing them, because the mount ends. */
void access_times_stop(struct frontend *f);
void access_times_deinit(struct frontend *f);

#endif
