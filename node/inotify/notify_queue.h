/* node/inotify/notify_queue.h: the inotify events that remain to be raised.
 *
 * Events are merged into jobs. A job has either all removals and arrivals of one inode, which keeps
 * the halves of a rename together, or the other changes of one name. A job that keeps failing is
 * deferred: it is retried at growing intervals, and no other job waits for it. Replay thread. */
#ifndef NODE_INOTIFY_NOTIFY_QUEUE_H
#define NODE_INOTIFY_NOTIFY_QUEUE_H

#include "fs/event.h"
#include "fs/fuse/inotify/replay.h"

#define NOTIFY_NO_NAME ((struct fs_event_name){0})
/* The position of events that the next daemon finds in a file (node/inotify/notify_waiting.h). */
#define NOTIFY_SAVED ((struct fs_position){UINT64_MAX, 0})

struct notify_job;

struct notify_jobs {
    struct notify_job *first;
    size_t items; /* of all its jobs */
};

struct notify_queue {
    struct replay *replay;
    struct notify_job *table;
    struct notify_jobs active, deferred;
    size_t in_use;               /* number of deferred jobs whose name is in use on this host */
    bool has_unsaved;            /* the waiting events have changed since they were saved */
    uint64_t retry_ns;           /* when the deferred jobs are examined next */
    struct fs_position position; /* before the change event that is being added */
    uint64_t unread_slot;        /* the change events of all earlier slots have been added */
    uint64_t *rescan;            /* inodes that get IN_ATTRIB because events were lost */
    size_t rescan_count;
    uint64_t raised; /* number of finished jobs */
    uint64_t lost;   /* number of jobs that were dropped at a limit */
};

struct notify_oldest {
    uint64_t added_ns; /* 0: the queue has no job */
    uint64_t ino;
    bool is_in_use;
};

void notify_queue_init(struct notify_queue *q, struct replay *replay, uint64_t raised);
void notify_queue_deinit(struct notify_queue *q);
/* Queues the @actions of one step, unless no program can be watching. */
void notify_queue_add(struct notify_queue *q, uint64_t ino, uint32_t type,
                      struct fs_event_name name, uint32_t actions);
/* Queues REPLAY_MOVE_OUT for @name, from which @ino has moved into @new_parent; 0 if it has not. */
void notify_queue_add_removal(struct notify_queue *q, uint64_t ino, uint32_t type,
                              struct fs_event_name name, uint64_t new_parent);
/* Events were lost. */
void notify_queue_reset(struct notify_queue *q);
/* The number of jobs, without those whose name is in use. */
size_t notify_queue_count(const struct notify_queue *q);
struct notify_oldest notify_queue_oldest(const struct notify_queue *q);
/* Returns where the next daemon must continue, if the events up to @added have been added. */
struct fs_position notify_queue_position(const struct notify_queue *q, struct fs_position added);
/* Lists the events of the jobs that have had to wait for a name in use. */
void notify_queue_list_waiting(const struct notify_queue *q,
                               void (*visit)(void *context, const struct replay_item *item),
                               void *context);
/* These events are saved, and no longer hold the position back. */
void notify_queue_on_saved(struct notify_queue *q);
/* Makes one attempt at each of the oldest jobs. Returns false if none has finished. */
bool notify_queue_raise(struct notify_queue *q);

#endif
