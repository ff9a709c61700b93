/* node/inotify/notify_renames.c: raises each removal of an inode together with its arrival.
 *
 * A mirror deletes its copy when it receives IN_MOVED_FROM, and copies the inode again only if it
 * also learns the new path. One call therefore raises both events, and it waits for the events
 * without which a recursive watcher does not know that path. */
#include "node/inotify/notify_queue_internal.h"

#include <errno.h>
#include <limits.h>
#include <sys/stat.h>

enum { DEPTH_MAX = PATH_MAX / 2 }; /* outdated parents can form a cycle */

/* ---- the tree as the watchers know it ---- */

/* The oldest removal, or the oldest arrival, of @job, which may be nullptr. */
static const struct job_item *find_item(const struct notify_job *job, bool removal)
{
    const struct job_item *i = job ? job->items : nullptr;
    while (i && is_removal(&i->item) != removal)
        i = i->next;
    return i;
}

static bool is_announced(const struct notify_job *job)
{
    for (const struct job_item *i = job ? job->items : nullptr; i; i = i->next)
        if (i->is_announced)
            return true;
    return false;
}

/* The inode of @job has a name of which the watchers know nothing. */
static bool is_unannounced(const struct notify_job *job)
{
    return find_item(job, false) && !is_announced(job);
}

/* Returns 0 for the root. */
static uint64_t known_parent(struct notify_queue *q, uint64_t dir)
{
    const struct notify_job *job = notify_queue_find_names(q, dir);
    const struct job_item *removal = is_announced(job) ? nullptr : find_item(job, true);
    return removal ? removal->item.parent : replay_parent(q->replay, dir);
}

static bool is_within(struct notify_queue *q, uint64_t dir, uint64_t top)
{
    for (int depth = 0; depth < DEPTH_MAX && dir && dir != top; depth++)
        dir = known_parent(q, dir);
    return dir == top;
}

static bool has_name_within(struct notify_queue *q, const struct notify_job *job, bool removal,
                            uint64_t top)
{
    for (const struct job_item *i = job->items; i; i = i->next)
        if (is_removal(&i->item) == removal && is_within(q, i->item.parent, top))
            return true;
    return false;
}

/* ---- the order of jobs ---- */

static int wait_for(const struct notify_job *other)
{
    return other->is_in_use ? -EEXIST : -EAGAIN;
}

/* A move into a directory waits for the arrival of that directory. */
static int await_destination(struct notify_queue *q, const struct replay_item *from,
                             const struct replay_item *to)
{
    uint64_t dir = to->parent;
    for (int depth = 0; depth < DEPTH_MAX && dir && dir != from->parent; depth++) {
        const struct notify_job *job = notify_queue_find_names(q, dir);
        if (is_unannounced(job))
            return is_within(q, from->parent, dir) ? 0 : wait_for(job);
        dir = replay_parent(q->replay, dir);
    }
    return 0;
}

/* The removal of a directory waits for the moves out of it. Only a blocked job counts, so these
 * waits form no cycle. */
static int await_departures(struct notify_queue *q, const struct notify_job *dir)
{
    for (const struct notify_job *job = q->table; job; job = job->hh.next)
        if (job->is_blocked && is_unannounced(job) && has_name_within(q, job, true, dir->key.ino) &&
            !has_name_within(q, job, false, dir->key.ino))
            return wait_for(job);
    return 0;
}

/* If all arrivals are obsolete, the inode may have moved again, in an event that is not queued. */
static int await_history(struct notify_queue *q, struct notify_job *job)
{
    if (job->obsolete_slot == 0)
        job->obsolete_slot = replay_slot(q->replay);
    return job->obsolete_slot && job->obsolete_slot < q->unread_slot ? 0 : -EAGAIN;
}

/* ---- attempts ---- */

/* The latest arrival whose name the inode still has, or nullptr. */
static struct job_item *find_arrival(struct notify_queue *q, const struct notify_job *job)
{
    struct job_item *found = nullptr;
    for (struct job_item *i = job->items; i; i = i->next)
        if (!is_removal(&i->item) && replay_has_name(q->replay, &i->item))
            found = i;
    return found;
}

static int announce(struct notify_queue *q, struct job_item *arrival)
{
    uint32_t actions = arrival->item.actions;
    if (arrival->is_announced)
        return 0;
    arrival->item.actions = REPLAY_CREATE;
    int rc = replay_arrival(q->replay, &arrival->item);
    arrival->item.actions = actions;
    arrival->is_announced = rc == 0;
    return rc == -ENOENT ? -EAGAIN : rc;
}

/* IN_CREATE remains to be raised. It cannot wait if the directory is in use under its old name,
 * because a watcher's first lookup puts the new name in use. */
static int raise_pair(struct notify_queue *q, struct replay_item *removal, struct job_item *arrival)
{
    struct fs_attr successor;
    int rc = replay_rename(q->replay, removal, &arrival->item, &successor);
    if (rc == -EXDEV) {
        rc = announce(q, arrival);
        return rc < 0 ? rc : notify_queue_raise_removal(q, removal);
    }
    if (rc < 0)
        return rc;
    arrival->item.actions = REPLAY_CREATE;
    arrival->is_announced = true;
    arrival->is_optional = S_ISDIR(arrival->item.type) && arrival->item.has_dentry;
    notify_queue_add_successor(q, removal, &successor);
    return 0;
}

/* An obsolete removal stays until the job ends, because it shows where the inode has come from. */
static int raise_removals(struct notify_queue *q, struct notify_job *job, struct job_item *arrival)
{
    bool is_paired = arrival && replay_may_be_watched(q->replay, arrival->item.parent);
    int result = 0;
    for (struct job_item *i = job->items, *next; i; i = next) {
        next = i->next;
        if (!is_removal(&i->item))
            continue;
        int rc = arrival ? await_destination(q, &i->item, &arrival->item) : 0;
        if (rc < 0) {
            job->is_blocked = false;
            return rc;
        }
        rc = is_paired ? raise_pair(q, &i->item, arrival) : notify_queue_raise_removal(q, &i->item);
        job->is_blocked |= rc < 0 && rc != -ENOENT;
        if (rc == 0)
            notify_queue_remove_item(job, i);
        else if (rc != -ENOENT && result != -EAGAIN)
            result = rc;
    }
    return result;
}

int notify_renames_raise(struct notify_queue *q, struct notify_job *job, bool announces)
{
    struct job_item *arrival = find_arrival(q, job);
    int rc = !arrival && find_item(job, false) ? await_history(q, job) : 0;
    if (rc == 0 && S_ISDIR(job->items->item.type))
        rc = await_departures(q, job);
    if (rc == 0)
        rc = raise_removals(q, job, arrival);
    if (rc == 0) {
        rc = notify_queue_raise_half(q, job, false);
        job->is_blocked = rc < 0;
    } else if (arrival && announces) {
        (void)announce(q, arrival);
    }
    return rc;
}
