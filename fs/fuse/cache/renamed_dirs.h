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

#include <pthread.h>

#include "fs/fuse/cache/kernel_inodes.h"

/* A directory's renames accumulate only while its notifications wait for a system call. Those that
 * raced with that call are the first ones, so later ones are dropped. */
enum { RENAMES_PER_DIR_MAX = 1024, RENAMES_MAX = 4 * RENAMES_PER_DIR_MAX };

struct renamed_dirs {
    struct kernel_inodes *kernel;
    pthread_mutex_t lock;
    size_t count;
    struct rename {
        uint64_t ino, parent, key, slot;
        uint64_t position;  /* of its notification */
    } renames[RENAMES_MAX]; /* oldest first */
};

/* Identifies a name in the directory @parent. */
uint64_t renamed_dirs_key(uint64_t parent, const char *name, size_t size);
/* The FS_ENTRY_GONE @change has renamed a directory. Call after kernel_remove_name(). */
void renamed_dirs_add(struct renamed_dirs *r, const struct fs_change *change);
/* A thread has removed or replaced the name @key, which it had looked up as of @lookup_slot (0 if
 * unknown). Call before the reply is sent. */
void renamed_dirs_on_removal(struct renamed_dirs *r, uint64_t key, uint64_t lookup_slot);

#endif
