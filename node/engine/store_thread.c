#include "node/engine/store_thread.h"

#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/disk_space.h"
#include "base/log.h"
#include "base/queue.h"
#include "fs/command.h"
#include "fs/store/maintenance/free_pages.h"
#include "fs/store/maintenance/repair.h"
#include "fs/store/records/record.h"
#include "fs/stripped.h"

#define REPAIR_SLOT_NS NS_PER_S /* the longest wait of a chunk for the slot that wrote it */

enum {
    BATCH_MAX = 256,           /* slots in one transaction */
    BATCH_BYTES_MAX = 8 << 20, /* command bytes in one transaction */
    BATCH_CHANGES_MAX = 1024,  /* each may write a chunk, which is in memory until then */
    BULK_COMMAND_SIZE = 512 << 10,
};

struct decided {
    struct queue_item item;
    uint64_t slot, time_ns, decided_ns, persisted;
    uint64_t gathered_ns; /* how long it waited for store_thread_commit() */
    struct command *command; /* NULL: store_thread_tick(), store_thread_pause() */
};

/* A change, kept from apply to commit. Only announce_early() reports it before the commit. */
struct kept_change {
    struct fs_change change;
    size_t name_at; /* in names */
};

struct store_thread {
    struct store *store;
    uint64_t node_id;
    struct store_thread_callbacks callbacks;
    pthread_t thread, checkpointer;
    struct queue_item *given, **given_end; /* the loop's: since its last commit */
    struct queue queue;
    atomic_bool has_garbage, stops;
    struct {
        _Atomic uint64_t commands, held_back, commands_meanwhile;
    } bounds;
    _Atomic uint64_t transactions, slots;
    _Atomic uint64_t announced;  /* the callbacks have heard of all slots up to it */
    _Atomic uint64_t decided_ns; /* of the last store_thread_apply() */

    struct damaged damaged; /* the loop's, until it sets the value */
    size_t value_size;
    uint64_t value_slot, value_deadline_ns;
    _Atomic uint64_t held_until_ns;
    _Atomic uint64_t boundary; /* a slot with which a batch must end, or 0 */
    _Atomic(uint8_t *) value; /* for it; NULL: nothing is to be repaired */

    /* the batch; store thread alone */
    struct decided *batch[BATCH_MAX];
    struct store_applied results[BATCH_MAX];
    size_t changes_end[BATCH_MAX]; /* changes of slot i end here */
    struct kept_change *changes;
    size_t change_count, change_room;
    char *names;
    size_t names_size, names_room;
    bool is_ticked; /* store_thread_tick() was called since the last batch */

    /* checkpoints */
    uint64_t last_checkpoint_ns, bytes_since, changes_since;
    uint64_t bulk_since; /* of bytes_since, those in commands of at least BULK_COMMAND_SIZE */
    uint64_t stripped_since; /* bytes that only the other logs have, and keep until a checkpoint */
    uint64_t persisted;  /* of the last slot applied */
    pthread_mutex_t lock;
    pthread_cond_t due, moved; /* moved: busy or pausing */
    bool pausing;
    uint64_t resumed;                 /* how often */
    struct store_checkpoint *pending; /* begun; the checkpointer finishes it */
    uint64_t pending_persisted;       /* the PERSIST that must be durable before that */
    bool busy, stopping, failed;
};

static void *grown(void *array, size_t *room, size_t needed, size_t element)
{
    if (needed <= *room)
        return array;
    size_t room_new = *room ? *room * 2 : 64;
    while (room_new < needed)
        room_new *= 2;
    array = realloc(array, room_new * element);
    ASSERT(array); /* a few hundred bytes a slot; without them nothing else works either */
    *room = room_new;
    return array;
}

static void keep_change(void *context, const struct fs_change *change)
{
    struct store_thread *s = context;
    s->changes = grown(s->changes, &s->change_room, s->change_count + 1, sizeof *s->changes);
    s->names = grown(s->names, &s->names_room, s->names_size + change->name_size + 1, 1);
    struct kept_change *kept = &s->changes[s->change_count++];
    kept->change = *change;
    kept->name_at = s->names_size;
    if (change->name_size)
        memcpy(s->names + s->names_size, change->name, change->name_size);
    s->names_size += change->name_size;
    s->names[s->names_size++] = '\0';
}

static void announce_early(struct store_thread *s)
{
    for (size_t i = 0; i < s->change_count; i++) {
        const struct fs_change *change = &s->changes[i].change;
        bool is_early = change->kind == FS_DATA || change->kind == FS_RIGHTS_SET || change->is_moved_dir;
        if (is_early && s->callbacks.before_commit)
            s->callbacks.before_commit(s->callbacks.context, change);
    }
}

/* Lowers *@count if the store's transaction is full before the batch ends. */
static int apply_batch(struct store_thread *s, size_t *count)
{
    s->change_count = 0;
    s->names_size = 0;
    int rc = store_begin(s->store);
    if (rc < 0)
        return rc;
    for (size_t i = 0; i < *count; i++) {
        const struct decided *d = s->batch[i];
        rc = store_apply(s->store, d->slot, d->time_ns, d->command, &s->results[i], keep_change, s);
        if (rc < 0) {
            store_abort(s->store);
            return rc;
        }
        s->results[i].gathered_ns = d->gathered_ns;
        s->changes_end[i] = s->change_count;
        if (store_batch_is_full(s->store))
            *count = i + 1;
    }
    announce_early(s);
    return store_commit(s->store);
}

/* Hand a checkpoint to its thread, between two batches. 0 or -errno: the disk failed. */
static int begin_checkpoint(struct store_thread *s)
{
    struct store_checkpoint *checkpoint;
    int rc = store_checkpoint_begin(s->store, &checkpoint);
    if (rc < 0)
        return rc == -EBUSY ? 0 : rc; /* a compaction is about to exchange the store */
    /* Small pieces and pauses keep the log's syncs short, but syncs of large commands are long
     * anyway. */
    if (s->bulk_since >= s->bounds.commands / 2)
        store_checkpoint_hurry(s->store);
    s->last_checkpoint_ns = clock_now_ns();
    s->bytes_since = s->changes_since = s->bulk_since = s->stripped_since = 0;
    pthread_mutex_lock(&s->lock);
    s->pending = checkpoint;
    s->pending_persisted = s->persisted;
    s->busy = true;
    pthread_mutex_unlock(&s->lock);
    pthread_cond_signal(&s->due);
    return 0;
}

static bool is_writing_checkpoint(struct store_thread *s)
{
    pthread_mutex_lock(&s->lock);
    bool busy = s->busy;
    pthread_mutex_unlock(&s->lock);
    return busy;
}

/* The missing room may be what a checkpoint holds back from reuse. */
static int make_room(struct store_thread *s)
{
    if (is_writing_checkpoint(s))
        store_checkpoint_hurry(s->store);
    else if (store_checkpointed(s->store) < store_applied(s->store))
        return begin_checkpoint(s);
    return 0;
}

/* With no room on the disk the batch was aborted whole: what was decided stays so, and waits. */
static int apply_batch_with_room(struct store_thread *s, size_t *count)
{
    int rc = apply_batch(s, count);
    if (disk_space_ran_out(rc))
        log_event(LOG_ERROR, "event=store_waits why=\"the disk is full\"");
    while (disk_space_ran_out(rc) && !atomic_load(&s->stops)) {
        struct timespec pause = {.tv_nsec = STORE_AGAIN_MS * NS_PER_MS};
        rc = make_room(s);
        if (rc < 0)
            return rc;
        nanosleep(&pause, NULL);
        rc = apply_batch(s, count);
    }
    return rc;
}

static bool has_bulk_command(const struct store_thread *s, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (s->batch[i]->command->size >= BULK_COMMAND_SIZE)
            return true;
    return false;
}

static void announce_batch(struct store_thread *s, size_t count)
{
    size_t at = 0;
    for (size_t i = 0; i < count; i++) {
        const struct decided *d = s->batch[i];
        if (s->callbacks.on_applied)
            s->callbacks.on_applied(s->callbacks.context, d->slot, d->time_ns, d->command,
                                    &s->results[i]);
        if (d->command->node == s->node_id)
            s->callbacks.on_result(s->callbacks.context, d->command, d->decided_ns, &s->results[i]);
        for (; at < s->changes_end[i]; at++) {
            struct kept_change *kept = &s->changes[at];
            kept->change.name = s->names + kept->name_at;
            s->callbacks.on_change(s->callbacks.context, &kept->change);
        }
    }
    if (count > 0 && s->callbacks.on_told)
        s->callbacks.on_told(s->callbacks.context, s->batch[count - 1]->slot);
}

/* While a checkpoint is written, the log and the store's file grow, up to a bound. Then decided
 * commands wait, and with them the hosts that propose more. */
static void bound_growth(struct store_thread *s)
{
    store_checkpoint_hurry(s->store);
    if (s->bytes_since < s->bounds.commands_meanwhile &&
        store_held_back(s->store) < 2 * s->bounds.held_back)
        return;
    pthread_mutex_lock(&s->lock);
    while (s->busy && !s->failed)
        pthread_cond_wait(&s->moved, &s->lock);
    pthread_mutex_unlock(&s->lock);
}

/* True when a change is in no checkpoint, nor in one that is being written. */
static bool has_news(struct store_thread *s)
{
    return s->bytes_since > 0 ||
           (!is_writing_checkpoint(s) && store_checkpointed(s->store) < store_applied(s->store));
}

/* If its log is lost, the checkpoint is all that remains. */
static bool is_only_copy(struct store_thread *s)
{
    struct membership m;
    uint32_t copies = 0;
    store_membership(s->store, &m);
    for (uint32_t i = 0; i < MEMBERS_MAX; i++)
        copies += m.members[i].node != 0 && member_has_files(&m.members[i]);
    return copies < 2;
}

static bool is_time_for_checkpoint(struct store_thread *s)
{
    uint64_t decided_ns = atomic_load(&s->decided_ns), now_ns = clock_now_ns();
    bool may_put_off = now_ns - decided_ns < CHECKPOINT_PAUSE_NS && s->last_checkpoint_ns != 0 &&
                       s->changes_since < CHECKPOINT_PUT_OFF_CHANGES &&
                       s->bytes_since + s->stripped_since < CHECKPOINT_PUT_OFF_BYTES;
    uint64_t age_ns = now_ns - s->last_checkpoint_ns;
    return age_ns >= CHECKPOINT_INTERVAL_NS &&
           (age_ns >= CHECKPOINT_PUT_OFF_NS || !may_put_off || is_only_copy(s));
}

static int checkpoint_if_due(struct store_thread *s)
{
    bool is_due = s->bytes_since + s->stripped_since >= s->bounds.commands ||
                  is_time_for_checkpoint(s) || store_held_back(s->store) >= s->bounds.held_back;
    if (!is_due || !has_news(s) || s->bounds.commands == CHECKPOINT_NEVER ||
        !store_has_room(s->store))
        return 0;
    if (is_writing_checkpoint(s))
        bound_growth(s);
    return is_writing_checkpoint(s) ? 0 : begin_checkpoint(s);
}

/* Stand still, if that is asked, between two batches. */
static void pause_if_asked(struct store_thread *s)
{
    pthread_mutex_lock(&s->lock);
    bool asked = s->pausing;
    if (asked && s->busy)
        store_checkpoint_hurry(s->store);
    while (s->pausing && s->busy)
        pthread_cond_wait(&s->moved, &s->lock);
    bool is_quiet = s->pausing;
    uint64_t resumed = s->resumed;
    pthread_mutex_unlock(&s->lock);
    if (!asked)
        return;
    if (is_quiet)
        s->callbacks.on_paused(s->callbacks.context);
    pthread_mutex_lock(&s->lock);
    while (is_quiet && s->resumed == resumed) /* the next pause, however soon, is told anew */
        pthread_cond_wait(&s->moved, &s->lock);
    pthread_mutex_unlock(&s->lock);
    atomic_store(&s->has_garbage, store_has_garbage(s->store));
}

static void wait_while_held(struct store_thread *s)
{
    const struct timespec pause = {.tv_nsec = NS_PER_MS / 10};
    for (uint64_t until_ns; (until_ns = atomic_load(&s->held_until_ns)) && clock_now_ns() < until_ns;)
        nanosleep(&pause, NULL);
}

/* The slot that a repair waits for, or 0. */
static uint64_t awaited_slot(struct store_thread *s)
{
    bool waits = atomic_load(&s->value) && s->value_slot > store_applied(s->store) &&
                 clock_now_ns() < s->value_deadline_ns;
    return waits ? s->value_slot : 0;
}

/* Between two batches. 0 or -errno: the disk failed. */
static int repair_if_asked(struct store_thread *s)
{
    uint8_t *value = atomic_load(&s->value);
    if (!value || awaited_slot(s))
        return 0;
    int rc = store_repair(s->store, &s->damaged, value, s->value_size);
    s->bytes_since += rc == 0 ? s->value_size : 0; /* so that a checkpoint has it */
    free(value);
    atomic_store(&s->value, NULL);
    bool has_failed = rc && rc != -ESTALE && rc != -EBADMSG && !disk_space_ran_out(rc);
    if (!has_failed)
        s->callbacks.on_repaired(s->callbacks.context, rc);
    return has_failed ? rc : 0;
}

/* Between two batches. 0 or -errno: the disk failed. */
static int update_sums_if_ticked(struct store_thread *s)
{
    int rc = s->is_ticked && !atomic_load(&s->stops) ? store_update_sums(s->store) : 0;
    s->is_ticked = false;
    s->bytes_since += rc > 0; /* so that a checkpoint has them */
    return rc > 0 || disk_space_ran_out(rc) || rc == -EBADMSG ? 0 : rc;
}

static void free_decided(struct decided *d)
{
    if (d->command)
        command_unref(d->command);
    free(d);
}

static void free_batch(struct store_thread *s, size_t count)
{
    for (size_t i = 0; i < count; i++)
        free_decided(s->batch[i]);
}

/* Returns the list without the batch it took from the front; sets @count. */
static struct queue_item *next_batch(struct store_thread *s, struct queue_item *list, size_t *count)
{
    size_t bytes = 0, changes = 0;
    uint64_t held = store_applied(s->store); /* an installed snapshot may have more than we gave */
    uint64_t awaited = awaited_slot(s);
    *count = 0;
    while (list && *count < BATCH_MAX && bytes < BATCH_BYTES_MAX && changes < BATCH_CHANGES_MAX) {
        struct decided *d = container_of(list, struct decided, item);
        list = list->next;
        s->is_ticked = s->is_ticked || !d->command;
        if (!d->command || d->slot <= held) {
            free_decided(d);
            continue;
        }
        bytes += d->command->size;
        changes += fs_command_changes(d->command->bytes, d->command->size);
        s->batch[(*count)++] = d;
        if (d->slot == awaited || d->slot == atomic_load(&s->boundary))
            break;
    }
    return list;
}

/* Returns the list with the slots of the batch from @first to @end at its front. */
static struct queue_item *put_back(struct store_thread *s, struct queue_item *list, size_t first,
                                   size_t end)
{
    while (end > first) {
        struct queue_item *item = &s->batch[--end]->item;
        item->next = list;
        list = item;
    }
    return list;
}

/* The next checkpoint has it. */
static void count_batch(struct store_thread *s, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        const struct decided *d = s->batch[i];
        s->bytes_since += d->command->size + 128; /* with what the log adds to it */
        s->changes_since += fs_command_changes(d->command->bytes, d->command->size);
        s->bulk_since += d->command->size >= BULK_COMMAND_SIZE ? d->command->size : 0;
        s->stripped_since += stripped_bytes(d->command);
        s->persisted = d->persisted;
    }
}

static void free_list(struct queue_item *list)
{
    while (list) {
        struct decided *d = container_of(list, struct decided, item);
        list = list->next;
        free_decided(d);
    }
}

static void *store_thread_main(void *argument)
{
    struct store_thread *s = argument;
    struct queue_item *list;
    while ((list = queue_take_all_wait(&s->queue))) {
        while (list) {
            size_t count;
            pause_if_asked(s);
            wait_while_held(s);
            list = next_batch(s, list, &count);
            int rc = repair_if_asked(s);
            size_t taken = count;
            if (rc == 0 && count)
                rc = free_pages_sort_if_due(s->store, has_bulk_command(s, count));
            if (rc == 0 && count)
                rc = apply_batch_with_room(s, &count);
            list = put_back(s, list, count, taken);
            if (rc == 0) {
                count_batch(s, count);
                atomic_fetch_add(&s->transactions, count > 0);
                atomic_fetch_add(&s->slots, count);
                pending_applied(s->callbacks.pending, store_applied(s->store));
                if (count > 0 && s->callbacks.on_committed)
                    s->callbacks.on_committed(s->callbacks.context);
                announce_batch(s, count);
                atomic_store(&s->has_garbage, store_has_garbage(s->store));
                s->callbacks.on_progress(s->callbacks.context);
                atomic_store(&s->announced, store_applied(s->store));
                rc = update_sums_if_ticked(s);
            }
            if (rc == 0)
                rc = repair_if_asked(s);
            if (rc == 0)
                rc = checkpoint_if_due(s);
            free_batch(s, count);
            if (rc < 0) {
                free_list(list);
                s->callbacks.on_failure(s->callbacks.context, "apply", rc);
                return NULL;
            }
        }
    }
    return NULL;
}

static void *checkpointer_main(void *argument)
{
    struct store_thread *s = argument;
    pthread_mutex_lock(&s->lock);
    for (;;) {
        while (!s->pending && !s->stopping)
            pthread_cond_wait(&s->due, &s->lock);
        struct store_checkpoint *checkpoint = s->pending;
        uint64_t persisted = s->pending_persisted;
        s->pending = NULL;
        if (!checkpoint)
            break;
        pthread_mutex_unlock(&s->lock);
        int rc = -EIO;
        if (s->callbacks.wait_durable(s->callbacks.context, persisted))
            rc = store_checkpoint_finish(s->store, checkpoint);
        if (disk_space_ran_out(rc))
            rc = 0; /* the next one is due as if this had not been */
        if (rc < 0)
            s->callbacks.on_failure(s->callbacks.context, "checkpoint", rc);
        else
            s->callbacks.on_progress(s->callbacks.context);
        pthread_mutex_lock(&s->lock);
        s->failed = s->busy = rc < 0; /* after a failed sync nothing on that disk proves anything */
        pthread_cond_signal(&s->moved);
    }
    pthread_mutex_unlock(&s->lock);
    return NULL;
}

void store_thread_set_bounds(struct store_thread *s, struct store_thread_bounds bounds)
{
    s->bounds.commands = bounds.commands;
    s->bounds.held_back = bounds.held_back;
    s->bounds.commands_meanwhile = bounds.commands_meanwhile;
}

int store_thread_start(struct store *store, uint64_t node_id,
                       const struct store_thread_bounds *bounds,
                       const struct store_thread_callbacks *callbacks, struct store_thread **out)
{
    struct store_thread *s = calloc(1, sizeof *s);
    if (!s)
        return -ENOMEM;
    s->store = store;
    s->node_id = node_id;
    store_thread_set_bounds(s, *bounds);
    s->callbacks = *callbacks;
    s->given_end = &s->given;
    /* A daemon that is killed again and again would replay more each time: much of it is saved
     * soon. */
    bool has_replayed = store_applied(store) - store_checkpointed(store) > CHECKPOINT_PUT_OFF_CHANGES;
    s->last_checkpoint_ns = has_replayed ? 0 : clock_now_ns();
    queue_init(&s->queue, SIZE_MAX,
               SIZE_MAX); /* the core's SLOTS_HELD_MAX and HELD_BYTES_MAX bound it */
    pthread_mutex_init(&s->lock, NULL);
    pthread_cond_init(&s->due, NULL);
    pthread_cond_init(&s->moved, NULL);
    int rc = -pthread_create(&s->thread, NULL, store_thread_main, s);
    if (rc == 0) {
        rc = -pthread_create(&s->checkpointer, NULL, checkpointer_main, s);
        if (rc < 0) {
            queue_close(&s->queue);
            pthread_join(s->thread, NULL);
        }
    }
    if (rc < 0) {
        free(s);
        return rc;
    }
    pthread_setname_np(s->thread, "store");
    pthread_setname_np(s->checkpointer, "checkpoint");
    *out = s;
    return 0;
}

void store_thread_apply(struct store_thread *s, const struct pvalue *decided, uint64_t persisted)
{
    struct decided *d = malloc(sizeof *d);
    ASSERT(d);
    *d = (struct decided){.slot = decided->slot,
                          .time_ns = decided->time_ns,
                          .decided_ns = clock_now_ns(),
                          .persisted = persisted,
                          .command = command_ref(decided->command)};
    atomic_store(&s->decided_ns, d->decided_ns);
    d->item.bytes = d->command->size;
    *s->given_end = &d->item;
    s->given_end = &d->item.next;
}

void store_thread_commit(struct store_thread *s, uint64_t through)
{
    uint64_t now_ns = clock_now_ns();
    struct queue_item *given = s->given, **end = &given;
    for (; *end && container_of(*end, struct decided, item)->slot <= through; end = &(*end)->next) {
        struct decided *d = container_of(*end, struct decided, item);
        d->gathered_ns = now_ns - d->decided_ns;
    }
    s->given = *end;
    *end = NULL;
    if (!s->given)
        s->given_end = &s->given;
    if (given && queue_push_all(&s->queue, given) < 0) /* stopping */
        free_list(given);
}

void store_thread_await(struct store_thread *s, uint64_t slot)
{
    const struct timespec pause = {.tv_nsec = NS_PER_MS / 10};
    uint64_t deadline_ns = clock_now_ns() + STORE_AWAIT_NS;
    while (atomic_load(&s->announced) < slot && clock_now_ns() < deadline_ns)
        nanosleep(&pause, NULL);
}

void store_thread_tick(struct store_thread *s)
{
    struct decided *d = calloc(1, sizeof *d);
    if (d && queue_push(&s->queue, &d->item, 0) < 0)
        free(d);
}

void store_thread_pause(struct store_thread *s)
{
    pthread_mutex_lock(&s->lock);
    s->pausing = true;
    pthread_mutex_unlock(&s->lock);
    store_thread_tick(s); /* it may wait for something to do */
}

void store_thread_resume(struct store_thread *s)
{
    pthread_mutex_lock(&s->lock);
    s->pausing = false;
    s->resumed++;
    pthread_mutex_unlock(&s->lock);
    pthread_cond_signal(&s->moved);
}

void store_thread_repair(struct store_thread *s, const struct damaged *record, uint8_t *value,
                         size_t size)
{
    ASSERT(atomic_load(&s->value) == NULL);
    s->damaged = *record;
    s->value_size = size;
    s->value_slot = size >= CHUNK_HEAD_SIZE ? record_slot(record->db, value) : 0;
    s->value_deadline_ns = clock_now_ns() + REPAIR_SLOT_NS;
    atomic_store(&s->value, value);
    store_thread_hold(s, 0);
    store_thread_tick(s);
}

void store_thread_hold(struct store_thread *s, uint64_t until_ns)
{
    atomic_store(&s->held_until_ns, until_ns);
}

void store_thread_end_batch_at(struct store_thread *s, uint64_t slot)
{
    atomic_store(&s->boundary, slot);
}

void store_thread_view(struct store_thread *s, struct store_thread_view *view)
{
    view->queued = queue_count(&s->queue);
    view->transactions = atomic_load(&s->transactions);
    view->slots = atomic_load(&s->slots);
}

bool store_thread_has_garbage(const struct store_thread *s)
{
    return atomic_load(&s->has_garbage);
}

void store_thread_stop(struct store_thread *s)
{
    store_thread_commit(s, UINT64_MAX);
    atomic_store(&s->stops, true);
    queue_close(&s->queue);
    store_thread_resume(s);
    pthread_join(s->thread, NULL);
    pthread_mutex_lock(&s->lock);
    s->stopping = true;
    pthread_mutex_unlock(&s->lock);
    store_checkpoint_hurry(s->store);
    pthread_cond_signal(&s->due);
    pthread_join(s->checkpointer, NULL); /* after the checkpoint under way, if there is one */

    /* The next start then replays nothing. Losing it costs only time: the log has everything. */
    struct store_checkpoint *checkpoint;
    if (!s->failed && s->bytes_since && store_has_room(s->store) &&
        s->callbacks.wait_durable(s->callbacks.context, s->persisted) &&
        store_checkpoint_begin(s->store, &checkpoint) == 0) {
        store_checkpoint_hurry(s->store);
        (void)store_checkpoint_finish(s->store, checkpoint);
    }

    free_list(queue_take_all(&s->queue));
    queue_deinit(&s->queue);
    pthread_mutex_destroy(&s->lock);
    pthread_cond_destroy(&s->due);
    pthread_cond_destroy(&s->moved);
    free(atomic_load(&s->value));
    free(s->changes);
    free(s->names);
    free(s);
}
