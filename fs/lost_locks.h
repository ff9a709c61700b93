/* fs/lost_locks.h: rules for the records of locks that their owners have lost. Pure; no allocation.
 *
 * A mount can end while its programs continue, and they can then open files through the next mount.
 * Its locks are therefore revoked instead of freed, and get FS_LOCK_ENDED.
 *
 * One service can hold a lock for another, as virtlockd does for QEMU, so a fence of the owner may
 * miss the writer. A lost exclusive lock therefore also *bars* the other services of its host from
 * the file (fs/apply/apply_bar.h), until a program on that host gets the lock.
 *
 * Lost locks must not use up the room that their successors need, so they do not count toward the
 * limits. A file has LOST_LOCKS_ROOM further places for them, and they are merged when needed. */
#ifndef FS_LOST_LOCKS_H
#define FS_LOST_LOCKS_H

#include "fs/lock_table.h"

/* ---- ended mounts ---- */

/* The mount through which @node took its locks has ended; only those of @handle, unless that is 0.
 * Each lock that is not released is revoked, and fences its service regardless of its scope. */
void lost_locks_end_mount(struct lock_table *t, uint64_t node, uint64_t handle);
/* The fence of @service covers a lock of an ended mount of @node that is not released. */
[[nodiscard]] bool lost_locks_keep_fence(const struct lock_table *t, uint64_t node,
                                         uint16_t service);

/* ---- bars ---- */

/* From the weakest to the strongest. */
enum lock_bar {
    LOCK_BAR_NONE,
    LOCK_BAR_IDLE,       /* the lost lock is released, and no other host holds a lock */
    LOCK_BAR_SUCCESSOR,  /* it is released, and another host holds a lock */
    LOCK_BAR_UNRELEASED, /* its owner may still rely on it */
};

/* Returns the strongest bar that applies to @service of @node. With nullptr, the service is not
 * known yet. */
[[nodiscard]] enum lock_bar lost_locks_find_bar(const struct lock_table *t, uint64_t node,
                                                const uint16_t *service);
[[nodiscard]] bool lost_locks_have_bar(const struct lock_table *t);
/* Ends the bars of @node, or with 0 of all hosts. */
void lost_locks_lift_bars(struct lock_table *t, uint64_t node);
/* @granted has just been granted. It lifts the bars of its host, or else passes them. */
void lost_locks_on_grant(struct lock_table *t, const struct lock *granted);

/* ---- limits ---- */

/* Sets FS_LOCK_UNCOUNTED in exactly the silent and broken locks. */
void lost_locks_uncount(struct lock_table *t);
/* If @t exceeds LOCK_RECORDS_MAX, merges the lost locks of each descriptor. If that is not enough,
 * the silent locks are revoked and merged too. */
void lost_locks_make_room(struct lock_table *t);

#endif
