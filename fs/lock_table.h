/* fs/lock_table.h: who has locked what of one file, and who waits for it. Pure; no allocation.
 *
 * As on Linux, flock() and fcntl() locks do not see each other. An owner of fcntl locks is a
 * process, of OFD locks an open file. Both go by a number that their host's kernel gives them, and
 * may give to another one later. The owner of a flock is the open file, by `handle`. To end the
 * locks of a former owner of a number, a command names them by their ids, and so never takes a
 * later one's.
 *
 * Waiting locks get their turn in the order in which they came. As on Linux, only held locks are in
 * the way: a lock that conflicts with none of them passes a waiting one. If a reader had to wait
 * for a writer that waits, a process that holds a shared lock and runs another one that asks for it
 * too would hang for ever. */
#ifndef FS_LOCK_TABLE_H
#define FS_LOCK_TABLE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/limits.h"

#define LOCK_END_MAX ((uint64_t)INT64_MAX)

enum fs_lock_flags {
    FS_LOCK_EXCLUSIVE = 1 << 0, /* else shared */
    FS_LOCK_FLOCK = 1 << 1,     /* else fcntl */
    FS_LOCK_WAIT = 1 << 2,      /* until it is granted */
    FS_LOCK_OPEN_FILE = 1 << 3, /* OFD: its waits are in no search for deadlocks */
    FS_LOCK_TRY = 1 << 5, /* without FS_LOCK_WAIT: until it is known that who has it has not closed
                             the file (see lock_may_be_closed()) */
    /* With FS_LOCK_TRY, for F_GETLK: waits in the same way, but a grant leaves nothing held. */
    FS_LOCK_PROBE = 1 << 6,
    FS_LOCK_NO_FENCE = 1 << 7, /* its revocation does not fence its service */
    FS_LOCK_ONE_HOST = 1 << 8, /* it revokes shared locks too (fs/fuse/locks/host_memory.h) */
    /* The upper 16 bits are the owner's service. */
    FS_LOCK_FLAGS = 0xf | FS_LOCK_TRY | FS_LOCK_PROBE | FS_LOCK_NO_FENCE | FS_LOCK_ONE_HOST,
    /* Of a record alone. It was taken away by an operator: it is in nobody's way, and stays until
     * the file is closed, so that nothing is written through its handle any more. */
    FS_LOCK_BROKEN = 1 << 4,
    /* Only in a record. The owner's session has expired, so a conflicting grant revokes the lock. */
    FS_LOCK_SILENT = 1 << 9,
    /* Only in a record, with FS_LOCK_BROKEN. FS_LOCK_SILENT stays set until apply has fenced the
     * owner, in the same slot. */
    FS_LOCK_REVOKED = 1 << 10,
    /* Only in a record, with FS_LOCK_REVOKED. The owner has unlocked or
     * closed it, and `id` is that of the unlock. FS_LOCK_NO_FENCE is added when the fence ends. */
    FS_LOCK_RELEASED = 1 << 11,
    /* The following ones belong to LEVEL_LOST_LOCKS (fs/lost_locks.h). */
    /* In a record, with FS_LOCK_REVOKED, and in FS_LOCK_DROP. The owner's mount has ended. Only an
     * FS_LOCK_DROP without this flag releases the lock. */
    FS_LOCK_ENDED = 1 << 12,
    /* Only in a record, with FS_LOCK_REVOKED. It bars its host from the file. */
    FS_LOCK_BARS = 1 << 13,
    /* Only in a record. It was granted under a bar, which therefore spares its service. */
    FS_LOCK_PASSES_BARS = 1 << 14,
    /* Only in a record, which is silent or broken. It does not count toward the limits. */
    FS_LOCK_UNCOUNTED = 1 << 15,
};

enum { LOST_LOCKS_ROOM = 256, LOCK_RECORDS_MAX = LOCKS_PER_INODE_MAX + LOST_LOCKS_ROOM };

enum { FS_LOCK_SERVICE_SHIFT = 16, LOCK_UNIT_SIZE = 48 };
#define FS_LOCK_REQUEST_BITS ((uint32_t)FS_LOCK_FLAGS | UINT32_MAX << FS_LOCK_SERVICE_SHIFT)

/* A lock as a host asks for it. */
struct fs_lock {
    uint64_t owner;      /* the kernel's number */
    uint64_t handle;     /* of the open file it goes through: unique for ever on its host */
    uint64_t id;         /* of the request: grows on its host */
    uint64_t start, end; /* bytes, the last one included */
    uint32_t pid, flags;
};

struct lock {
    struct fs_lock as;
    uint64_t node;    /* of its host */
    uint64_t slot;    /* of the grant, or of the request that waits */
    uint64_t time_ns; /* of that slot */
    char unit[LOCK_UNIT_SIZE]; /* the owner's unit or container, for display; "": unknown */
    uint32_t device;           /* the minor device number of the owner's mount; 0: unknown */
};

struct lock_table {
    uint32_t held_count, wait_count;
    struct lock held[LOCK_RECORDS_MAX + LOCK_WAIT_COST];
    struct lock waits[LOCKS_PER_INODE_MAX / LOCK_WAIT_COST + 2]; /* first come first */
};

bool lock_is_same_owner(const struct lock *a, const struct lock *b);
/* Both cannot be held at once. */
bool lock_conflicts(const struct lock *a, const struct lock *b);

/* @l, of flock() or an open file, ends with the last close of that file. The kernel tells of it
 * only after close() has returned, so nobody may have @l any more. Other fcntl locks end before. */
bool lock_may_be_closed(const struct lock *l);
/* @l waits only until it is known whether the lock in its way was closed. */
bool lock_is_try(const struct lock *l);

uint16_t lock_service(const struct lock *l);
/* @l is revoked and its service is fenced. The record stays until the fence ends. */
bool lock_is_fencing(const struct lock *l);
/* @l is released and fences no service. The record only protects the names of the file. */
bool lock_is_spent(const struct lock *l);

/* The part of LOCKS_PER_INODE_MAX that @t takes. Grants never raise it. */
uint32_t lock_table_cost(const struct lock_table *t);
/* The part of LOCK_RECORDS_MAX that @t takes: its cost, and the records with FS_LOCK_UNCOUNTED. */
uint32_t lock_table_size(const struct lock_table *t);
/* The first one that is held, is not silent and conflicts with @l; NULL: none. */
const struct lock *lock_table_conflict(const struct lock_table *t, const struct lock *l);

/* @l is held from now on, if nothing is in its way: in place of what its owner held of that range.
 */
bool lock_table_take(struct lock_table *t, const struct lock *l);
/* @l waits, as the last one. */
void lock_table_wait(struct lock_table *t, const struct lock *l);
/* The owner of @l, through whatever handle, holds nothing of that range any more, but for what was
 * asked for after @l: ids above its own. */
void lock_table_unlock(struct lock_table *t, const struct lock *l);
/* The owner of @l closes the file: its locks go, broken ones too, but for those asked for after @l.
 * Another of its threads may go on waiting. */
void lock_table_leave(struct lock_table *t, const struct lock *l);
/* Nobody waits with this id any more. False: nobody did. */
bool lock_table_cancel(struct lock_table *t, uint64_t node, uint64_t id);
/* All that @node holds and waits for through @handle is gone; 0: through any. */
void lock_table_drop(struct lock_table *t, uint64_t node, uint64_t handle);
/* @node holds something, or waits, through @handle. */
bool lock_table_has(const struct lock_table *t, uint64_t node, uint64_t handle);
/* Break what @node (0: anybody) holds. How many. */
uint32_t lock_table_break(struct lock_table *t, uint64_t node);
/* Nobody but @node holds anything that is not revoked, and nobody waits. */
bool lock_table_is_alone(const struct lock_table *t, uint64_t node);
/* Something that @node held through @handle was broken. */
bool lock_table_is_broken(const struct lock_table *t, uint64_t node, uint64_t handle);

/* Sets or clears FS_LOCK_SILENT in the locks of @node. A silent node's waits are removed. */
void lock_table_set_silent(struct lock_table *t, uint64_t node, bool is_silent);
/* Revokes the silent locks of @node that the fence of @service covers. */
void lock_table_revoke(struct lock_table *t, uint64_t node, uint16_t service);
/* Removes the revoked locks of @node that the fence of @service covers. */
void lock_table_end_fence(struct lock_table *t, uint64_t node, uint16_t service);
/* Removes all records of @node. */
void lock_table_forget(struct lock_table *t, uint64_t node);
/* Revokes all locks of @former, and assigns the records to @node. */
void lock_table_move(struct lock_table *t, uint64_t former, uint64_t node);

/* ---- releasing revoked locks ---- */

/* Removes the range of the unlock @l from its owner's revoked locks. A lock of which nothing
 * remains is released. */
void lock_table_release(struct lock_table *t, const struct lock *l);
/* Releases the revoked locks that @node took through @handle, as of the call @id. */
void lock_table_release_handle(struct lock_table *t, uint64_t node, uint64_t handle, uint64_t id);
/* Like lock_table_end_fence(), but the records stay, and are spent. */
void lock_table_spend(struct lock_table *t, uint64_t node, uint16_t service);
/* Removes the spent records that protect nothing: no other host holds a lock, or they are repeated.
 * A record that bars its host needs no successor. */
void lock_table_prune(struct lock_table *t);
/* The owner of @l has a revoked lock that it has not released. */
bool lock_table_awaits_release(const struct lock_table *t, const struct lock *l);
/* @service of @node has lost a lock, and another host holds one. */
bool lock_table_has_successor(const struct lock_table *t, uint64_t node, uint16_t service);
/* @node has a revoked lock. */
bool lock_table_has_revoked(const struct lock_table *t, uint64_t node);
/* Returns true if a lock of @node with FS_LOCK_NO_FENCE is revoked and not released. Sets @service to
 * its service, or to SERVICE_ANY if there are several. */
bool lock_table_find_file_fence(const struct lock_table *t, uint64_t node, uint16_t *service);
/* A revoked lock refuses a change of the file by @service of @node. A released one does so only if
 * the change @removes_name. */
bool lock_table_refuses(const struct lock_table *t, uint64_t node, uint16_t service,
                        bool removes_name);

/* Grant the first waiting lock that has none in its way, in @slot, and copy it to @granted. False:
 * there is none. After all that may free a lock, call this until it returns false. */
bool lock_table_grant(struct lock_table *t, uint64_t slot, uint64_t time_ns, struct lock *granted);

#endif
