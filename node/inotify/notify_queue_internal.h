/* node/inotify/notify_queue_internal.h: the jobs, which notify_queue.c and notify_renames.c share.
 * An attempt returns the results of fs/fuse/inotify/replay.h. */
#ifndef NODE_INOTIFY_NOTIFY_QUEUE_INTERNAL_H
#define NODE_INOTIFY_NOTIFY_QUEUE_INTERNAL_H

#include <uthash.h>

#include "node/inotify/notify_queue.h"

struct job_item {
    struct job_item *prev, *next;
    struct replay_item item;
    bool is_announced; /* an arrival of which watchers have received a first event */
    bool is_optional;  /* an arrival that does not wait for a name in use */
};

struct job_key {
    uint64_t ino, parent;
    char name[FILE_NAME_MAX + 1];
};

struct notify_job {
    UT_hash_handle hh;
    struct notify_jobs *list;
    struct notify_job *prev, *next;
    struct job_item *items;
    size_t count;
    struct fs_position position; /* before its first change event */
    uint64_t added_ns;
    uint64_t since_ns, due_ns; /* of the first and the next attempt */
    uint64_t obsolete_slot;    /* by this slot, all its arrivals were obsolete; 0: not known */
    bool is_in_use;            /* it counts in `in_use` */
    bool is_waiting;           /* it has been in use, and is saved until it ends */
    bool is_blocked;           /* the last attempt has failed, without waiting for another job */
    struct job_key key;
};

static inline bool is_removal(const struct replay_item *item)
{
    return item->actions == REPLAY_MOVE_OUT;
}

/* ---- notify_queue.c ---- */

/* The job with the removals and arrivals of @ino, or nullptr. */
struct notify_job *notify_queue_find_names(const struct notify_queue *q, uint64_t ino);
void notify_queue_remove_item(struct notify_job *job, struct job_item *i);
/* Queues the arrival of @successor, which has the name of the raised @removal, if it exists. */
void notify_queue_add_successor(struct notify_queue *q, const struct replay_item *removal,
                                const struct fs_attr *successor);
/* Raises @removal without an arrival. */
int notify_queue_raise_removal(struct notify_queue *q, struct replay_item *removal);
/* Attempts either the removals or the arrivals of @job, each alone. */
int notify_queue_raise_half(struct notify_queue *q, struct notify_job *job, bool removals);

/* ---- notify_renames.c ---- */

/* Attempts @job, which has a removal. With @announces, a failure still raises IN_CREATE. */
int notify_renames_raise(struct notify_queue *q, struct notify_job *job, bool announces);

#endif
