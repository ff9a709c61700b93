/* fs/fuse/inotify/replay.h: raises inotify events on a mount (fs/fuse/inotify/README.md).
 *
 * The functions block, so they need a thread of their own. frontend_stop() waits for
 * replay_close(). */
#ifndef FS_REPLAY_H
#define FS_REPLAY_H

#include "fs/fuse/frontend.h"
#include "fs/fuse/tables/replay_state.h"

struct replay;

/* The events that remain to be raised for one name of an inode. */
struct replay_item {
    uint32_t actions;   /* enum replay_action; REPLAY_REFRESH alone raises IN_DELETE_SELF */
    uint32_t type;      /* the S_IFMT bits of `ino`; 0 if only REPLAY_ATTRIB is wanted */
    bool has_dentry;    /* the last attempt found one, under any name */
    uint64_t in_use_ns; /* when an attempt first found the name in use; 0: never */
    uint64_t ino;
    uint64_t parent; /* 0: no name is known */
    char name[FILE_NAME_MAX + 1];
};

/* Any thread. Calls return early once *@is_cancelled is set and replay_wake() is called. NULL: no
 * memory or descriptor, or @f is stopping. */
struct replay *replay_open(struct frontend *f, const atomic_bool *is_cancelled);
void replay_close(struct replay *r);
/* Becomes true when the frontend stops. */
const atomic_bool *replay_stopping(const struct replay *r);

/* Starts the replayer unless it is running. Returns its process ID, or:
 * -EAGAIN, -ECHILD  try again
 * -ENODEV, -EROFS   the filesystem is not mounted, or read-only
 * -EXDEV            a different filesystem is at the mount point
 * -ESRCH            the mount belongs to a different PID namespace
 * another -errno    a system call has failed */
int replay_start(struct replay *r);
/* Sleeps for up to @ms, or without a limit if it is -1, while watching the mount and the replayer.
 * The stop of the frontend and the next two functions also end the sleep. */
void replay_sleep(struct replay *r, int ms);
/* Any thread. */
void replay_wake(struct frontend *f);
/* Any thread: the store has applied slots. Only the first call after replay_clear_news() wakes. */
void replay_on_news(struct frontend *f);
bool replay_has_news(const struct replay *r);
/* Call it before reading the store. */
void replay_clear_news(struct replay *r);

/* Returns false if no program can be watching @ino, because the kernel does not hold it. */
bool replay_may_be_watched(struct replay *r, uint64_t ino);
/* Lists all such inodes, as inode_refs_list() does. */
int replay_list_watchable(struct replay *r, uint64_t **inos, size_t *count);
/* Returns true while invalidations are queued for @dir, or for any inode if it is 0.
 * FUSE_NOTIFY_DELETE raises IN_DELETE_SELF only if no lookup has removed the dentry before it. */
bool replay_is_invalidating(struct replay *r, uint64_t dir);

/* The last slot that the store has applied; 0 if it cannot be read. */
uint64_t replay_slot(struct replay *r);
/* The parent of @dir; 0 for the root, and for a removed directory. */
uint64_t replay_parent(struct replay *r, uint64_t dir);
/* Returns false if the name of @item is known not to refer to its inode. */
bool replay_has_name(struct replay *r, const struct replay_item *item);
/* Whether the cluster's feature level permits replay_rename(). */
bool replay_can_rename(struct replay *r);

/* When all unused dentries were last evicted, which may have freed any name. */
uint64_t replay_evicted_ns(const struct replay *r);

/* The directories whose arrival is about to be raised. Other events do not look up their new names,
 * because the dentry could prevent the arrival. */
struct replay_arrivals {
    void *context;
    bool (*is_pending)(void *context, uint64_t ino);
};

/* Call it before the first event. */
void replay_set_arrivals(struct replay *r, struct replay_arrivals arrivals);

/* The following functions return 0, or:
 * -ENOENT  the event is obsolete, or no program can receive it
 * -EEXIST  the name is in use on this host; try again later
 * -EAGAIN  try again, after replay_start() */

/* Raises REPLAY_CREATE, REPLAY_MOVE_IN or both. Of both, the first is removed from @item once it is
 * raised. */
int replay_arrival(struct replay *r, struct replay_item *item);
/* Checks that replay_arrival() is possible, and raises nothing. */
int replay_prepare_arrival(struct replay *r, struct replay_item *item);
/* Raises REPLAY_MOVE_OUT. If the name exists again, the event is obsolete unless one of the two
 * inodes is a directory. After a success, the caller must raise the arrival of @successor, unless
 * its `ino` is 0. */
int replay_removal(struct replay *r, struct replay_item *item, struct fs_attr *successor);
/* Raises the removal @from and the IN_MOVED_TO of the arrival @to, or neither. -ENOENT and
 * @successor concern @from, as for replay_removal(). -EXDEV: one name lies below the other, which
 * the call itself would put in use. */
int replay_rename(struct replay *r, struct replay_item *from, struct replay_item *to,
                  struct fs_attr *successor);
/* Raises any of REPLAY_REFRESH, REPLAY_MODIFY and REPLAY_ATTRIB, and removes them from @item. Then
 * raises REPLAY_CLOSE, unless the file is still being written. */
int replay_change(struct replay *r, struct replay_item *item);

#endif
