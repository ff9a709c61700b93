#include "node/inotify/notify_queue_internal.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <utlist.h>

#include "base/assert.h"
#include "base/tally.h"

#define SHORT_WAIT_NS (50 * NS_PER_MS)  /* for invalidations, and for a call that uses a name */
#define NEXT_POLL_NS  (200 * NS_PER_MS) /* by then, later change events have normally been added */
#define LONG_WAIT_NS  NS_PER_S          /* for any other obstacle */
#define RETRIES_NS    (10 * NS_PER_MS)  /* for one pass over the deferred jobs */
#define RETRY_NS_MAX  (30 * NS_PER_S)
#define LONG_USE_NS   (60 * NS_PER_S) /* younger jobs can exceed IN_USE_MAX */
#define ALL_NAMES     UINT64_MAX      /* the parent in the key of a job of removals and arrivals */

enum { BATCH_MAX = 256, DEFERRED_MAX = 65536, IN_USE_MAX = 4096 };

/* ---- jobs ---- */

static size_t key_size(const struct job_key *key)
{
    return offsetof(struct job_key, name) + strlen(key->name);
}

static struct notify_job *find_job(const struct notify_queue *q, const struct job_key *key)
{
    struct notify_job *job;
    HASH_FIND(hh, q->table, key, key_size(key), job);
    return job;
}

struct notify_job *notify_queue_find_names(const struct notify_queue *q, uint64_t ino)
{
    return find_job(q, &(struct job_key){.ino = ino, .parent = ALL_NAMES});
}

static void unlist(struct notify_job *job)
{
    DL_DELETE(job->list->first, job);
    job->list->items -= job->count;
}

static void move_to_end(struct notify_job *job, struct notify_jobs *list)
{
    if (job->list)
        unlist(job);
    job->list = list;
    DL_APPEND(list->first, job);
    list->items += job->count;
}

static struct notify_job *find_or_add_job(struct notify_queue *q, const struct job_key *key)
{
    struct notify_job *job = find_job(q, key);
    if (job)
        return job;
    job = tally_calloc(TALLY_WATCHERS, 1, sizeof *job);
    ASSERT(job);
    job->key = *key;
    job->added_ns = clock_now_ns();
    job->position = q->position;
    HASH_ADD(hh, q->table, key, key_size(key), job);
    move_to_end(job, &q->active);
    return job;
}

static struct job_item *find_name(const struct notify_job *job, const struct replay_item *name,
                                  bool removal)
{
    struct job_item *i = job->items;
    while (i && (is_removal(&i->item) != removal || i->item.parent != name->parent ||
                 strcmp(i->item.name, name->name) != 0))
        i = i->next;
    return i;
}

/* A removal and an arrival of one name both stay. The store shows later which one is obsolete. */
static void add_item(struct notify_job *job, const struct replay_item *item)
{
    struct job_item *arrival = find_name(job, item, false);
    struct job_item *i = is_removal(item) ? find_name(job, item, true) : arrival;
    if (arrival)
        arrival->is_announced = arrival->is_optional = false;
    if (!i) {
        i = tally_calloc(TALLY_WATCHERS, 1, sizeof *i);
        ASSERT(i);
        i->item = *item;
        DL_APPEND(job->items, i);
        job->count++;
        job->list->items++;
    }
    i->item.actions |= item->actions;
    job->obsolete_slot = 0;
}

void notify_queue_remove_item(struct notify_job *job, struct job_item *i)
{
    DL_DELETE(job->items, i);
    tally_free(TALLY_WATCHERS, i);
    job->count--;
    job->list->items--;
}

static void set_in_use(struct notify_queue *q, struct notify_job *job, bool is_in_use)
{
    q->in_use = q->in_use - job->is_in_use + is_in_use;
    job->is_in_use = is_in_use;
    q->has_unsaved |= is_in_use && !job->is_waiting;
    job->is_waiting |= is_in_use;
}

static void remove_job(struct notify_queue *q, struct notify_job *job)
{
    unlist(job);
    for (struct job_item *i = job->items, *next; i; i = next) {
        next = i->next;
        tally_free(TALLY_WATCHERS, i);
    }
    set_in_use(q, job, false);
    q->has_unsaved |= job->is_waiting;
    ASSERT(q->table);
    HASH_DEL(q->table, job);
    tally_free(TALLY_WATCHERS, job);
}

/* With @keeps_name, the name is queued even if its directory cannot be watched. */
static void add(struct notify_queue *q, uint64_t ino, uint32_t type, struct fs_event_name name,
                uint32_t actions, bool keeps_name)
{
    struct replay_item item = {.actions = actions, .type = type, .ino = ino};
    struct job_key key = {.ino = ino, .parent = ALL_NAMES};
    bool changes_name = actions & REPLAY_NAME_CHANGES;
    if (name.text && (replay_may_be_watched(q->replay, name.parent) ||
                      (keeps_name && replay_can_rename(q->replay)))) {
        item.parent = name.parent;
        memcpy(item.name, name.text, name.size);
    } else if (changes_name || !replay_may_be_watched(q->replay, ino)) {
        return;
    }
    if (!changes_name) {
        key.parent = item.parent;
        memcpy(key.name, item.name, sizeof key.name);
    }
    struct notify_job *job = find_or_add_job(q, &key);
    add_item(job, &item);
    job->is_waiting |= (changes_name || actions & REPLAY_CLOSE) &&
                       !fs_position_is_before(q->position, NOTIFY_SAVED);
    q->has_unsaved |= job->is_waiting;
    if (fs_position_is_before(q->position, job->position))
        job->position = q->position;
    job->due_ns = 0;
    if (changes_name && job->is_in_use) { /* the obstacle may have been the previous name */
        set_in_use(q, job, false);
        job->since_ns = 0;
    }
    if (changes_name && job->since_ns == 0) /* after the removal of the name's previous inode */
        move_to_end(job, &q->active);
}

/* The target of a rename can lie in a new directory, which is about to be watched. */
void notify_queue_add(struct notify_queue *q, uint64_t ino, uint32_t type,
                      struct fs_event_name name, uint32_t actions)
{
    add(q, ino, type, name, actions, actions & REPLAY_MOVE_IN && notify_queue_find_names(q, ino));
}

static bool has_removal_in(const struct notify_queue *q, uint64_t dir)
{
    for (const struct notify_job *job = q->table; job; job = job->hh.next)
        for (const struct job_item *i = job->items; i; i = i->next)
            if (is_removal(&i->item) && i->item.parent == dir)
                return true;
    return false;
}

/* A removed directory has lost its watches, but a mirror still has its copy. The path from there to
 * a watched directory is kept for a rename, whose arrival the removal of that path must await. */
void notify_queue_add_removal(struct notify_queue *q, uint64_t ino, uint32_t type,
                              struct fs_event_name name, uint64_t new_parent)
{
    bool is_origin = !replay_may_be_watched(q->replay, name.parent) &&
                     (replay_may_be_watched(q->replay, new_parent) ||
                      (S_ISDIR(type) && has_removal_in(q, ino))) &&
                     replay_parent(q->replay, name.parent) == 0;
    add(q, ino, type, name, REPLAY_MOVE_OUT, is_origin);
}

static bool has_active_names(void *queue, uint64_t ino)
{
    const struct notify_queue *q = queue;
    const struct notify_job *job = notify_queue_find_names(q, ino);
    return job && job->list == &q->active;
}

/* ---- attempts; the results are those of fs/fuse/inotify/replay.h ---- */

static struct fs_event_name name_of(const struct replay_item *item)
{
    return (struct fs_event_name){item->parent, item->name, (uint32_t)strlen(item->name)};
}

/* Raises IN_CREATE for a file, and leaves IN_MOVED_TO for the time after the removals. The arrival
 * of a directory is only checked; see raise_names(). */
static int begin_arrival(struct notify_queue *q, struct replay_item *item)
{
    uint32_t actions = item->actions;
    if (S_ISDIR(item->type))
        return replay_prepare_arrival(q->replay, item);
    if (!(actions & REPLAY_CREATE))
        return 0;
    item->actions = REPLAY_CREATE;
    int rc = replay_arrival(q->replay, item);
    item->actions = rc == 0 ? REPLAY_MOVE_IN : actions;
    return rc;
}

/* A removal without its arrival would make a mirror delete its only copy. If the latest arrival is
 * obsolete, the inode has moved again, and its current name is still to be added. */
static int prepare_arrivals(struct notify_queue *q, struct notify_job *job, uint64_t age_ns)
{
    for (struct job_item *i = job->items; i; i = i->next) {
        int rc = is_removal(&i->item) ? 0 : begin_arrival(q, &i->item);
        if (rc == -ENOENT)
            rc = !i->next && age_ns < NEXT_POLL_NS ? -EAGAIN : 0;
        if (rc < 0)
            return rc;
    }
    return 0;
}

void notify_queue_add_successor(struct notify_queue *q, const struct replay_item *removal,
                                const struct fs_attr *successor)
{
    if (successor->ino)
        notify_queue_add(q, successor->ino, successor->mode & S_IFMT, name_of(removal),
                         REPLAY_CREATE);
}

int notify_queue_raise_removal(struct notify_queue *q, struct replay_item *removal)
{
    struct fs_attr successor;
    int rc = replay_removal(q->replay, removal, &successor);
    if (rc == 0)
        notify_queue_add_successor(q, removal, &successor);
    return rc;
}

/* The oldest name goes last, because inotifywait takes the removal directly before an arrival as
 * the other half. */
int notify_queue_raise_half(struct notify_queue *q, struct notify_job *job, bool removals)
{
    int result = 0;
    for (struct job_item *i = job->items ? job->items->prev : NULL, *next; i; i = next) {
        next = i == job->items ? NULL : i->prev;
        if (is_removal(&i->item) != removals)
            continue;
        int rc = removals ? notify_queue_raise_removal(q, &i->item)
                          : replay_arrival(q->replay, &i->item);
        if (rc == 0 || rc == -ENOENT || (rc == -EEXIST && i->is_optional))
            notify_queue_remove_item(job, i);
        else if (result != -EAGAIN)
            result = rc;
    }
    return result;
}

static bool has_removal(const struct notify_job *job)
{
    for (const struct job_item *i = job->items; i; i = i->next)
        if (is_removal(&i->item))
            return true;
    return false;
}

/* Raises each arrival once, and keeps it for the time after the removals. */
static void announce_arrivals(struct notify_queue *q, struct notify_job *job)
{
    for (struct job_item *i = job->items; i; i = i->next)
        if (!is_removal(&i->item) && !i->is_announced)
            i->is_announced = replay_arrival(q->replay, &i->item) == 0;
}

/* For a job without removals, and for any job until replay_can_rename().
 *
 * The removals of a directory go first. It has the same watch descriptor under both names, so a
 * recursive watcher would otherwise cancel the watch that it has just added. */
static int raise_names(struct notify_queue *q, struct notify_job *job, uint64_t age_ns)
{
    int removed = has_removal(job) ? prepare_arrivals(q, job, age_ns) : 0;
    if (removed == 0)
        removed = notify_queue_raise_half(q, job, true);
    if (removed == 0)
        return notify_queue_raise_half(q, job, false);
    if (age_ns >= LONG_WAIT_NS)
        announce_arrivals(q, job);
    return removed;
}

static bool awaits_invalidation(struct notify_queue *q, const struct notify_job *job,
                                uint64_t age_ns)
{
    for (const struct job_item *i = job->items; i; i = i->next) {
        if (age_ns < (is_removal(&i->item) ? LONG_WAIT_NS : SHORT_WAIT_NS) &&
            replay_is_invalidating(q->replay, i->item.parent))
            return true;
    }
    return false;
}

static int attempt(struct notify_queue *q, struct notify_job *job, uint64_t age_ns)
{
    job->is_blocked = awaits_invalidation(q, job, age_ns);
    if (job->is_blocked)
        return -EAGAIN;
    if (has_removal(job) && replay_can_rename(q->replay))
        return notify_renames_raise(q, job, age_ns >= LONG_WAIT_NS);
    if (job->key.parent == ALL_NAMES)
        return raise_names(q, job, age_ns);
    ASSERT(job->items);
    return has_active_names(q, job->key.ino) ? -EAGAIN
                                             : replay_change(q->replay, &job->items->item);
}

/* IN_ATTRIB informs the watchers that compare the directory with their own listing. */
static void defer(struct notify_queue *q, struct notify_job *job)
{
    for (const struct job_item *i = job->items; i; i = i->next) {
        notify_queue_add(q, i->item.parent, S_IFDIR, NOTIFY_NO_NAME, REPLAY_ATTRIB);
        if (S_ISDIR(i->item.type) && !is_removal(&i->item) && i->item.in_use_ns)
            notify_queue_add(q, i->item.ino, S_IFDIR, NOTIFY_NO_NAME, REPLAY_ATTRIB);
    }
    move_to_end(job, &q->deferred);
}

static void finish_attempt(struct notify_queue *q, struct notify_job *job, int rc, uint64_t age_ns)
{
    if (rc == 0) {
        remove_job(q, job);
        q->raised++;
        return;
    }
    job->due_ns = clock_now_ns() + (age_ns / 8 < RETRY_NS_MAX ? age_ns / 8 : RETRY_NS_MAX);
    if (job->list == &q->active && age_ns > (rc == -EEXIST ? SHORT_WAIT_NS : LONG_WAIT_NS))
        defer(q, job);
    if (job->list == &q->deferred && rc == -EEXIST)
        set_in_use(q, job, true);
}

/* Returns true if a job has finished. */
static bool attempt_list(struct notify_queue *q, struct notify_jobs *list, uint64_t limit_ns)
{
    uint64_t before = q->raised, now_ns = clock_now_ns();
    struct notify_job *job = list->first;
    while (job && q->raised < before + BATCH_MAX) {
        if (job->due_ns > now_ns) {
            job = job->next;
            continue;
        }
        if (clock_now_ns() - now_ns > limit_ns || replay_start(q->replay) <= 0)
            break;
        if (job->since_ns == 0)
            job->since_ns = clock_now_ns();
        uint64_t age_ns = clock_now_ns() - job->since_ns;
        q->position = job->position;
        int rc = attempt(q, job, age_ns);
        struct notify_job *next = job->next; /* the attempt can move other jobs */
        finish_attempt(q, job, rc, age_ns);
        job = next;
    }
    return q->raised > before;
}

static void limit_deferred(struct notify_queue *q)
{
    size_t before = HASH_COUNT(q->table);
    uint64_t now_ns = clock_now_ns();
    for (struct notify_job *job = q->deferred.first, *next; job && q->in_use > IN_USE_MAX;
         job = next) {
        next = job->next;
        if (job->is_in_use && now_ns - job->since_ns >= LONG_USE_NS)
            remove_job(q, job);
    }
    /* The newest jobs go, so the IN_ATTRIB of their directory normally stays. */
    while (q->deferred.first && q->deferred.items > DEFERRED_MAX)
        remove_job(q, q->deferred.first->prev);
    q->lost += before - HASH_COUNT(q->table);
}

/* The names that an eviction has freed may soon be looked up again. */
static void retry_deferred(struct notify_queue *q)
{
    for (struct notify_job *job = q->deferred.first; job; job = job->next)
        job->due_ns = 0;
    q->retry_ns = 0;
}

bool notify_queue_raise(struct notify_queue *q)
{
    uint64_t before = q->raised, evicted_ns = replay_evicted_ns(q->replay);
    while (q->rescan_count > 0 && q->active.items < BATCH_MAX)
        notify_queue_add(q, q->rescan[--q->rescan_count], 0, NOTIFY_NO_NAME, REPLAY_ATTRIB);
    (void)attempt_list(q, &q->active, UINT64_MAX);
    if (clock_now_ns() >= q->retry_ns && !attempt_list(q, &q->deferred, RETRIES_NS))
        q->retry_ns = clock_now_ns() + SHORT_WAIT_NS;
    if (replay_evicted_ns(q->replay) != evicted_ns)
        retry_deferred(q);
    limit_deferred(q);
    return q->raised > before;
}

/* ---- the queue ---- */

void notify_queue_init(struct notify_queue *q, struct replay *replay, uint64_t raised)
{
    *q = (struct notify_queue){.replay = replay, .raised = raised};
    replay_set_arrivals(replay, (struct replay_arrivals){q, has_active_names});
}

void notify_queue_deinit(struct notify_queue *q)
{
    while (q->table)
        remove_job(q, q->table);
    free(q->rescan);
}

void notify_queue_reset(struct notify_queue *q)
{
    free(q->rescan);
    if (replay_list_watchable(q->replay, &q->rescan, &q->rescan_count) < 0) {
        q->rescan = NULL;
        q->rescan_count = 0;
    }
    notify_queue_add(q, FS_ROOT_INO, S_IFDIR, NOTIFY_NO_NAME, REPLAY_ATTRIB);
}

size_t notify_queue_count(const struct notify_queue *q)
{
    return HASH_COUNT(q->table) - q->in_use + q->rescan_count;
}

struct notify_oldest notify_queue_oldest(const struct notify_queue *q)
{
    const struct notify_job *job = q->table; /* uthash keeps the order of insertion */
    return job ? (struct notify_oldest){job->added_ns, job->key.ino, job->is_in_use}
               : (struct notify_oldest){0};
}

struct fs_position notify_queue_position(const struct notify_queue *q, struct fs_position added)
{
    struct fs_position position = q->rescan_count > 0 ? (struct fs_position){0} : added;
    for (const struct notify_job *job = q->table; job; job = job->hh.next) {
        if (fs_position_is_before(job->position, position))
            position = job->position;
    }
    return position;
}

void notify_queue_list_waiting(const struct notify_queue *q,
                               void (*visit)(void *context, const struct replay_item *item),
                               void *context)
{
    for (const struct notify_job *job = q->table; job; job = job->hh.next)
        for (const struct job_item *i = job->items; i && job->is_waiting; i = i->next)
            visit(context, &i->item);
}

void notify_queue_on_saved(struct notify_queue *q)
{
    for (struct notify_job *job = q->table; job; job = job->hh.next)
        if (job->is_waiting)
            job->position = NOTIFY_SAVED;
    q->has_unsaved = false;
}
