/* fs/fuse/tables/locked.h: the open files of this host through which something was locked, and may
 * still be. A close() of any other costs nothing, and a program that lost a lock writes no more.
 * Any thread; one lock, never held across a call out.
 *
 * One entry is one owner through one handle, as in fs/lock_table.h; the owner of a flock is 0. */
#ifndef FS_LOCKED_H
#define FS_LOCKED_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

#include "fs/fuse/tables/takeover_mount.h"
#include "fs/request.h"

struct locked;

struct locked_key {
    uint64_t ino, owner, handle;
};

/* A file handle has a number in its lower bits. If it was opened with O_RDWR, the upper bits are
 * the service that opened it. No descriptor has the following bits in its handle. They mark a PID
 * lock (fs/fuse/locks/pid_locks.h). */
#define HANDLE_PID_LOCK            (UINT64_C(3) << (HANDLE_NUMBER_BITS - 2))
#define HANDLE_IS_PID_LOCK(handle) (((handle) & HANDLE_PID_LOCK) == HANDLE_PID_LOCK)

/* The locks of a handle, which a change that goes through it has to respect. */
struct locked_fence {
    bool is_locked;
    /* It held a lock that others may have by now, or what went through it is lost: EIO until it is
     * closed, or until locked_renew(). */
    bool is_lost;
    uint64_t epoch; /* session in which it was locked; 0: it waits for its first lock */
};

/* @kept: where the entries are for the next daemon; NULL: there will be none. NULL: no memory. */
struct locked *locked_new(struct takeover_mount *kept);
/* Take over the entries of the daemon before. 0 or -ENOMEM. */
int locked_restore(struct locked *l);
void locked_free(struct locked *l);

struct locked_key locked_key_of(uint64_t ino, const struct fs_lock *l);
bool locked_is_empty(struct locked *l);
/* locked_leave() of @owner or, if that is 0, locked_drop() of @handle would find an entry. */
bool locked_is_closed_by(struct locked *l, uint64_t ino, uint64_t owner, uint64_t handle);

/* A lock is asked for. 0 or -ENOMEM. */
int locked_ask(struct locked *l, struct locked_key key);
/* The asking has ended: the lock was, or may have been, granted in session @epoch; 0: it was not.
 */
void locked_answer(struct locked *l, struct locked_key key, uint64_t epoch);
/* The owner of the lock is about to hear that it has it. */
void locked_tell(struct locked *l, struct locked_key key);
/* The owner has heard that it has a lock on this file, and may still have it. */
bool locked_is_told(struct locked *l, struct locked_key key);
/* The owner has been granted no fcntl lock on this file, and has exactly one request in progress. */
bool locked_is_only_request(struct locked *l, struct locked_key key);
/* Something may be held by this owner through this handle, or is being asked for. */
bool locked_has(struct locked *l, struct locked_key key);
/* Nothing is held through @handle any more, but for what is being asked for. */
void locked_nothing_left(struct locked *l, uint64_t ino, uint64_t handle);
/* A descriptor of @ino has been granted a lock, and is not known to have lost it. */
bool locked_has_valid(struct locked *l, uint64_t ino);
/* @owner may hold something of @ino. */
bool locked_has_owner(struct locked *l, uint64_t ino, uint64_t owner);
/* @owner closes a descriptor of @ino: forget it. False: there was nothing. */
bool locked_leave(struct locked *l, uint64_t ino, uint64_t owner);
/* @handle is closed: forget it. False: there was nothing. */
bool locked_drop(struct locked *l, uint64_t ino, uint64_t handle);
/* Take any entry that is left out of the table, into @key. False: there is none. */
bool locked_take(struct locked *l, struct locked_key *key);

/* One owner's locks on eight bytes, which the store does not have (fs/fuse/sqlite/locks.h). They end
 * with their entry, or when it is lost. */
struct local_locks {
    uint64_t owner;
    uint32_t pid;
    uint8_t held, exclusive; /* a bit for each byte; `exclusive` is a subset of `held` */
};
/* @key has been granted a lock, and has no request in progress. */
bool locked_is_settled(struct locked *l, struct locked_key key);
/* Adds or converts the locks @asked. False: they conflict, or the entry is gone or lost. */
bool locked_take_local(struct locked *l, struct locked_key key, struct local_locks asked);
/* Frees the bytes in @mask, and returns those that @owner held. */
uint8_t locked_free_local(struct locked *l, uint64_t ino, uint64_t owner, uint8_t mask);
/* Returns all local locks of an entry that conflicts with @asked, or zeros. */
struct local_locks locked_find_local(struct locked *l, uint64_t ino, struct local_locks asked);
struct local_locks locked_get_local(struct locked *l, struct locked_key key);
/* The inode of the file that is written under the locks of @key; 0: unknown, as after a takeover. */
uint64_t locked_get_log(struct locked *l, struct locked_key key);
void locked_set_log(struct locked *l, struct locked_key key, uint64_t log);

/* A PID lock on @dir is held or requested. With @dir 0, these two cover all directories. */
bool locked_has_pid_lock(struct locked *l, uint64_t dir);
/* Returns the number of granted PID locks, and sets *@keys to their list, which the caller frees. */
size_t locked_list_pid_locks(struct locked *l, uint64_t dir, struct locked_key **keys);

struct locked_fence locked_look(struct locked *l, uint64_t ino, uint64_t handle);
/* The sessions up to @epoch have ended. */
void locked_lose(struct locked *l, uint64_t epoch);
/* The locks held through @handle were taken away. @flags are those of the record, and tell whether
 * it is revoked or released. */
void locked_break(struct locked *l, uint64_t ino, uint64_t handle, uint32_t flags);
/* The lock @key was granted, so its owner has released its revoked locks, and their descriptors work
 * again. @revocations is the result of locked_revocations() before the request: a revocation that
 * was reported later can be that of the new lock. */
void locked_renew(struct locked *l, struct locked_key key, uint64_t revocations);
uint64_t locked_revocations(struct locked *l);

/* ---- for fs/fuse/locks/lost_databases.h ---- */

/* All handles of @ino up to the number @last_handle count as lost, and have no local locks. */
void locked_retire(struct locked *l, uint64_t ino, uint64_t last_handle);
/* That applies to @handle; with 0, to any handle of @ino. */
bool locked_is_retired(struct locked *l, uint64_t ino, uint64_t handle);
/* The handles of @ino up to the number @last_handle are closed. */
void locked_end_retirement(struct locked *l, uint64_t ino, uint64_t last_handle);
/* @key has an entry, for which locked_notice() was not called since it was last valid. */
bool locked_awaits_notice(struct locked *l, struct locked_key key);
/* The lock @key is lost. Its owner, in the process @pid, relies on it until it has given up all bits
 * of @parts. */
void locked_notice(struct locked *l, struct locked_key key, uint32_t pid, uint8_t parts);
void locked_give_up(struct locked *l, uint64_t ino, uint64_t owner, uint8_t parts);
/* The owner of @lock relies on a lost lock of @ino. */
bool locked_relies_on_lost(struct locked *l, uint64_t ino, const struct fs_lock *lock);
/* The process of @thread does; with @ino 0, on one of any file. @has_thread must not wait. */
bool locked_has_lost_process(struct locked *l, uint64_t ino, bool (*has_thread)(pid_t, pid_t),
                             pid_t thread);

#endif
