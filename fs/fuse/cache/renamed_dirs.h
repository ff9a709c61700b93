/* fs/fuse/cache/renamed_dirs.h: finds the directories that the kernel wrongly marks as removed.
 *
 * RMDIR and RENAME identify the directory that they remove only by its name. When they succeed, the
 * kernel sets S_DEAD on the inode that it had found under that name, and from then on treats it as
 * empty. If another host has renamed that directory in between, it still exists. The flag cannot be
 * cleared, so the directory needs a new node ID.
 *
 * The system call holds the parent's lock from its lookup to its end. The notification of the other
 * host's rename needs the same lock, so a rename is remembered until that notification was sent. It
 * is harmless if the calling thread has looked up the name after it.
 *
 * All functions are thread-safe. */
#ifndef FS_RENAMED_DIRS_H
#define FS_RENAMED_DIRS_H

#include <sys/types.h>

#include "fs/fuse/cache/kernel_inodes.h"

struct renamed_dirs;

struct renamed_dirs *renamed_dirs_new(struct kernel_inodes *k); /* NULL: no memory */
void renamed_dirs_free(struct renamed_dirs *r);

/* Identifies a name in the directory @parent. */
uint64_t renamed_dirs_key(uint64_t parent, const char *name, size_t size);
/* The FS_ENTRY_GONE @change has renamed a directory. Call after kernel_remove_name(). */
void renamed_dirs_add(struct renamed_dirs *r, const struct fs_change *change);
/* A lookup by @thread has read the name @key as of @slot. */
void renamed_dirs_on_lookup(struct renamed_dirs *r, pid_t thread, uint64_t key, uint64_t slot);
/* @thread has removed or replaced the name @key. Call before the reply is sent. */
void renamed_dirs_on_removal(struct renamed_dirs *r, pid_t thread, uint64_t key);

#endif
