/* base/disk.h: the few file operations of the store that LMDB does not do itself, in one place so
 * that a test can watch them or let them fail. 0 or -errno. */
#ifndef FS_DISK_H
#define FS_DISK_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* @bytes become the beginning of @path, which exists. Not synced. */
int disk_overwrite(const char *path, const void *bytes, size_t size);
/* The first @size bytes of an open file. -EBADMSG when there are fewer. */
int disk_read_start(int fd, void *bytes, size_t size);
/* Read all of @path, at most @room bytes; *@size of them. -EFBIG when there are more. */
int disk_read_all(const char *path, void *bytes, size_t room, size_t *size);
/* Replace @dir/@name by @bytes durably: temporary file, fsync, rename, fsync of the directory.
 * -ENOSPC or -EDQUOT: it was not replaced. */
int disk_replace(const char *dir, const char *name, const void *bytes, size_t size);
/* The same, but -EEXIST where it is there already. */
int disk_make(const char *dir, const char *name, const void *bytes, size_t size);
/* Like disk_replace(), but keeps the previous file as @name.spare and overwrites that next time. A
 * call after the first therefore needs no free space, unless the file grows by a block. */
int disk_exchange(const char *dir, const char *name, const void *bytes, size_t size);
/* The same, but the caller must sync @dir, at the latest before it replaces that file again. */
int disk_exchange_unsynced(const char *dir, const char *name, const void *bytes, size_t size);
int disk_sync_dir(const char *dir);
/* 0 if @path still leads to the open @fd; -ENOENT if not; -errno. */
int disk_check_place(int fd, const char *path);
/* Returns true if @path has an exclusive flock(). Writes nothing, so a frozen disk cannot block it. */
bool disk_is_locked(const char *path);

int disk_make_dir(const char *path);
/* Not synced. */
int disk_rename(const char *from, const char *to);
/* A file or an empty directory; 0 too where it is gone. */
int disk_remove(const char *path);
/* A file or a directory with all that is in it, but for what is mounted there; 0 too where it is
 * gone.
 */
int disk_remove_tree(const char *path);
/* An LMDB environment's directory and its two files, as far as they are there. */
int disk_remove_env(const char *path);
/* A file that is written to its end, piece by piece. @path: what the hook is told. */
int disk_create(const char *path, int *fd);
int disk_append(int fd, const char *path, const void *bytes, size_t size);
int disk_sync(int fd, const char *path);
/* Waits for the writes that the previous call started, and starts to write the other dirty pages.
 * Calling this every DISK_WRITE_BACK_BYTES keeps a large file from reaching the disk in bursts of
 * gigabytes, behind which the log's syncs wait. Makes nothing durable, and ignores a pipe or device.
 * An error counts as that of a sync, because the kernel reports it only once. */
enum { DISK_WRITE_BACK_BYTES = 4 << 20 };
int disk_write_back(int fd, const char *path);
/* -ENOSPC: the disk of @path has less than @size bytes left for users other than root. On
 * Btrfs, waits for a commit if uncommitted data could change the result. */
int disk_has_room(const char *path, uint64_t size);
/* Bytes of the whole disk of @path; UINT64_MAX: it does not say. */
uint64_t disk_size(const char *path);

/* For tests: called before each step that changes the disk, with what it is; a non-zero result is
 * returned instead of doing it. Set while no store is open. */
extern int (*disk_hook)(const char *step, const char *path);

#endif
