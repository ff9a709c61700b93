/* fs/fuse/system/caller.h: what a process that waits in a call is doing, what it may do, and what
 * its signals are about to do to it. */
#ifndef FS_CALLER_H
#define FS_CALLER_H

#include <limits.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/privileges.h"
#include "fs/store/acl.h"

/* To look at any process, also where /proc hides those of others. */
#define CALLER_PRIVILEGES (PRIVILEGE(CAP_SYS_PTRACE) | PRIVILEGE(CAP_DAC_READ_SEARCH))

/* Returns /proc/THREAD/FILE up to its first NUL byte, or NULL. The caller frees it. */
char *caller_read_file(pid_t thread, const char *file);

struct caller_signals {
    bool is_hidden;   /* /proc does not show the thread, so all other members are 0 */
    bool is_traced;
    bool is_exiting;  /* it has released its memory */
    uint64_t pending; /* neither blocked nor ignored; bit 0 is signal 1 */
    uint64_t caught;  /* those with a handler */
};
/* Any thread; does not wait. */
struct caller_signals caller_signals(pid_t thread);
/* @thread is known to be in a system call that changes nothing, and opens nothing for writing. */
bool caller_only_reads(pid_t thread);
/* Whose the lock is that @thread asks for by fcntl(): the request of F_OFD_SETLK and F_OFD_SETLKW
 * looks like any other lock's. */
enum caller_lock { CALLER_LOCK_UNKNOWN, CALLER_LOCK_OF_PROCESS, CALLER_LOCK_OF_OPEN_FILE };
enum caller_lock caller_lock_kind(pid_t thread);
/* @thread writes by pwritev2(RWF_NOAPPEND): where it says, also through a descriptor that appends.
 * musl's pwrite() does. False also where nobody can tell. */
bool caller_writes_in_place(pid_t thread);
/* @thread is known to be in pwritev2(RWF_APPEND). Waits until it sleeps, for at most a second, and
 * only while *@is_waiting; NULL if no other thread can answer its call. */
bool caller_appends(pid_t thread, const _Atomic bool *is_waiting);
/* The inode number of what @thread has open by @path; 0: nothing, or nobody can tell (before Linux
 * 5.14). */
uint64_t caller_open_ino(pid_t thread, const char *path);
/* @thread has a descriptor of a file with the inode number @ino and the last component @name, on a
 * mount that has been detached. The current mount, whose st_dev has the minor @device, never counts.
 * False where nobody can tell. */
bool caller_has_file_of_ended_mount(pid_t thread, uint64_t ino, const char *name, uint32_t device);
/* @thread has a descriptor of @ino with an exclusive flock. */
bool caller_has_flock(pid_t thread, uint64_t ino);
/* It is known to have none. Both are false where nobody can tell. */
bool caller_lacks_flock(pid_t thread, uint64_t ino);
/* @thread is known to be in a write() or pwrite() of @size bytes. */
bool caller_writes_exactly(pid_t thread, size_t size);
/* The path of the file that @thread passes to write(). False if that is unknown. */
bool caller_written_path(pid_t thread, char path[PATH_MAX]);
/* The path of the file that @thread locks by fcntl(). False where nobody can tell. */
bool caller_locked_path(pid_t thread, char path[PATH_MAX]);

/* True: @thread waits in a call that looks up, and changes nothing, and its path ends in @name, or
 * passes it and does not turn back. False also where nobody can tell. */
bool caller_looks_for(pid_t thread, const char *name);
enum { CALLER_PATH_SIZE = 2 * PATH_MAX };
/* The absolute path, not resolved, of the file that @thread opens or examines by name or by
 * descriptor. False for any other call, or if that cannot be determined. */
bool caller_examined_path(pid_t thread, char path[CALLER_PATH_SIZE]);

/* @thread is in mkdir(), mknod(), symlink() or link(), and the new path ends in @name. Can wait
 * 100 ms for the thread's memory. */
bool caller_creates(pid_t thread, const char *name);
/* False only if @thread is known to be in a system call that renames nothing. */
bool caller_may_rename(pid_t thread);
/* True only if @thread is known to be in a rename. */
bool caller_renames(pid_t thread);
/* A hash of the number, the arguments and the call site of @thread's system call; 0 if unknown. */
uint64_t caller_syscall_id(pid_t thread);

/* @thread is systemd's process 1 or one of its generators: they run in the cgroup /init.scope. */
bool caller_is_init(pid_t thread);

/* @thread is known to run df, du or ls, which continue after an error for one file. */
bool caller_only_lists(pid_t thread);

/* @thread has died, and the kernel writes its core. False also where nobody can tell. */
bool caller_dumps_core(pid_t thread);

/* The process of @thread has an io_uring instance among its first 254 descriptors. RINGS_FOR_FILES
 * omits those that libuv, and so every Node.js, seems to have created only for epoll.
 * RINGS_ANYWHERE searches all descriptors. */
enum caller_rings { RINGS_ALL, RINGS_FOR_FILES, RINGS_ANYWHERE };
bool caller_has_io_uring(pid_t thread, enum caller_rings rings);
/* CALLER_IO_ORDINARY: @thread waits in a system call that reads or writes without io_uring.
 * CALLER_IO_URING: it is in io_uring_enter(). Sets @offset to the call's explicit offset, or to
 * UINT64_MAX if it has none. */
enum caller_io { CALLER_IO_UNKNOWN, CALLER_IO_ORDINARY, CALLER_IO_URING, CALLER_IO_OTHER };
enum caller_io caller_io_kind(pid_t thread, uint64_t *offset);
/* The operation in which @thread has sent a SETATTR with a size. */
enum caller_resize { CALLER_RESIZE_UNKNOWN, CALLER_RESIZE_TRUNCATES, CALLER_RESIZE_WRITES };
enum caller_resize caller_resize_kind(pid_t thread);
/* Sets @position to that of the descriptor @fd. False unless its file has the inode number @ino. */
bool caller_position(pid_t thread, int fd, uint64_t ino, uint64_t *position);
/* A descriptor of @ino with the access mode of @flags is at the position @offset, or none was
 * found. Tries the descriptor *@hint first, and sets it to the descriptor that matches. */
bool caller_may_be_at(pid_t thread, uint64_t ino, int flags, uint64_t offset, _Atomic long *hint);

#define UID_UNKNOWN UINT32_MAX
struct caller {
    struct acl_user user;  /* filesystem uid; filesystem gid and supplementary groups */
    uint64_t capabilities; /* effective, as PRIVILEGE() bits */
};
/* The credentials of @thread, or UID_UNKNOWN and none. Free `user.groups` afterwards. */
struct caller caller_credentials(pid_t thread);
/* @thread has the uid map of this process, as it does in the same user namespace. */
bool caller_shares_uid_map(pid_t thread);
/* Stricter: root without CAP_SYS_ADMIN can gain it in a new namespace that has the same map. */
bool caller_shares_user_namespace(pid_t thread);
/* @thread may reach the filesystem whose st_dev has the minor @device through a mount with mapped
 * ids, where its uid is a different one. */
bool caller_ids_may_be_mapped(pid_t thread, uint32_t device);
/* The first argument of @thread's system call is a descriptor of @ino. */
bool caller_uses_descriptor(pid_t thread, uint64_t ino);

#endif
