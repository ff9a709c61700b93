#include "state/wal/wal_thread.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/disk_space.h"
#include "base/limits.h"
#include "base/log.h"
#include "base/wait.h"

/* A batch that grows past this is synced before more is appended, so that what waits for its first
 * records need not wait for the last. */
#define FLUSH_BYTES (4 * MIB)

/* How much further each batch brings the next segment than itself needs of this one. */
#define PREPARE_BYTES (16 * KIB)

#define ROOM_AGAIN_NS (100 * NS_PER_MS) /* on a full disk */

enum task_kind { TASK_RECORD, TASK_READ, TASK_COLLECT, TASK_CHECKPOINTED, TASK_KEEP };

struct task {
    struct task *next;
    enum task_kind kind;
    union {
        struct persist record; /* holds a reference to its command */
        struct {
            uint32_t to;
            uint64_t first, last;
        } read;
        uint64_t slot;
    };
};

struct tasks {
    struct task *head, **tail;
    uint64_t records, bytes;
};

struct wal_thread {
    struct wal_thread_callbacks callbacks;
    struct wal_bound bound; /* under lock */
    pthread_t thread;

    struct tasks pending; /* the loop's: since its last commit */

    pthread_mutex_t lock;
    pthread_cond_t arrived;
    struct tasks queue;           /* under lock */
    bool stopping;                /* under lock */
    struct wal_thread_view shown; /* under lock */

    /* The log thread's. */
    struct wal *wal;
    uint64_t appended; /* highest number handed to the wal */
    uint64_t durable;  /* highest number told to on_durable */
    uint64_t checkpointed;
    uint64_t kept;   /* this slot and all after it; 0: nothing */
    bool has_excess; /* there is more beyond the bound than goes at once */
    bool must_sync;  /* something was appended that one may wait for */
    int failure;
    struct wal_thread_view counts;
    struct histogram syncs; /* read by any */
    struct pvalue reading[ENTRIES_MAX];
    uint32_t reading_count;
};

/* ---- lists of tasks ---- */

static void tasks_init(struct tasks *t)
{
    *t = (struct tasks){.head = NULL};
    t->tail = &t->head;
}

static bool has_command(const struct persist *record)
{
    return record->kind == PERSIST_ACCEPT || record->kind == PERSIST_DECISION;
}

static uint64_t record_bytes(const struct persist *record)
{
    return has_command(record) ? record->pvalue.command->size : 0;
}

static void tasks_add(struct tasks *t, struct task *task)
{
    task->next = NULL;
    *t->tail = task;
    t->tail = &task->next;
    if (task->kind == TASK_RECORD) {
        t->records++;
        t->bytes += record_bytes(&task->record);
    }
}

/* Move all of @from behind @to. */
static void tasks_move(struct tasks *to, struct tasks *from)
{
    if (!from->head)
        return;
    *to->tail = from->head;
    to->tail = from->tail;
    to->records += from->records;
    to->bytes += from->bytes;
    tasks_init(from);
}

static struct task *task_new(enum task_kind kind)
{
    struct task *task = calloc(1, sizeof *task);
    ASSERT(task); /* a record that is dropped would be a vote that is forgotten */
    task->kind = kind;
    return task;
}

static void task_free(struct task *task)
{
    if (task->kind == TASK_RECORD && has_command(&task->record))
        command_unref(task->record.pvalue.command);
    free(task);
}

/* ---- the log thread ---- */

static void fail(struct wal_thread *l, int error, const char *what)
{
    if (l->failure)
        return;
    l->failure = error;
    log_event(LOG_ERROR, "event=log_failed doing=%s errno=%d error=\"%s\"", what, -error,
              strerror(-error));
    l->callbacks.on_failure(l->callbacks.context, error);
}

static void show(struct wal_thread *l)
{
    if (!l->failure)
        wal_view(l->wal, &l->counts.wal);
    l->counts.busy_ns = clock_now_ns();
    pthread_mutex_lock(&l->lock);
    l->shown = l->counts;
    pthread_mutex_unlock(&l->lock);
}

static void tell_durable(struct wal_thread *l)
{
    if (l->failure || l->durable == l->appended)
        return;
    l->durable = l->appended;
    l->callbacks.on_durable(l->callbacks.context, l->durable);
}

/* False: the log's thread stops. */
static bool wait_for_room(struct wal_thread *l)
{
    struct timespec until = wait_deadline(ROOM_AGAIN_NS);
    pthread_mutex_lock(&l->lock);
    bool timed_out = false;
    while (!l->stopping && !timed_out)
        timed_out = wait_until(&l->arrived, &l->lock, &until) == ETIMEDOUT;
    bool goes_on = !l->stopping;
    pthread_mutex_unlock(&l->lock);
    return goes_on;
}

/* On a full disk, the batch and all who wait for it wait for room: nothing of it was written. */
static int sync_with_room(struct wal_thread *l)
{
    int rc = wal_sync(l->wal);
    if (disk_space_ran_out(rc))
        log_event(LOG_ERROR, "event=log_waits why=\"%s\"",
                  rc == -EDQUOT ? "the quota of the disk is full"
                                : "no disk space for the next log segment");
    while (disk_space_ran_out(rc) && wait_for_room(l))
        rc = wal_sync(l->wal);
    return rc;
}

static void flush(struct wal_thread *l)
{
    if (l->failure || wal_batched(l->wal) == 0)
        return;
    uint64_t begin = clock_now_ns(), bytes = wal_batched(l->wal);
    int rc = sync_with_room(l);
    uint64_t took = clock_now_ns() - begin;
    if (rc < 0) {
        fail(l, rc, "sync");
        return;
    }
    histogram_add(&l->syncs, took);
    if (took > l->counts.sync_ns_max)
        l->counts.sync_ns_max = took;
    l->must_sync = false;
    show(l); /* whoever hears of it sees it counted */
    tell_durable(l);
    (void)wal_prewrite(l->wal);
    /* While there is still a place to note which one is free. */
    if (disk_space_ran_out(wal_prepare(l->wal, bytes + PREPARE_BYTES)))
        (void)wal_recycle(l->wal, l->checkpointed); /* a log that fails says so again */
}

static void do_record(struct wal_thread *l, const struct persist *record)
{
    if (l->failure)
        return;
    if (wal_batched(l->wal) + record_bytes(record) > FLUSH_BYTES)
        flush(l);
    int rc = l->failure ? l->failure : wal_append(l->wal, record);
    while (rc == -EDQUOT && wait_for_room(l)) /* a batch was refused outside flush() */
        rc = wal_append(l->wal, record);
    if (rc < 0) {
        fail(l, rc, "append");
        return;
    }
    ASSERT(record->number > l->appended);
    l->appended = record->number;
    if (record->kind != PERSIST_DECIDED || record->must_last)
        l->must_sync = true;
}

static int on_pvalue(void *context, const struct pvalue *pvalue)
{
    struct wal_thread *l = context;
    l->reading[l->reading_count++] = *pvalue;
    return l->reading_count == ENTRIES_MAX;
}

static void do_read(struct wal_thread *l, uint32_t to, uint64_t first, uint64_t last)
{
    if (l->must_sync)
        flush(l); /* the log reads back only what is on disk */
    if (l->failure)
        return;
    l->reading_count = 0;
    int rc = wal_read(l->wal, first, last, MESSAGE_BYTES, on_pvalue, l);
    if (rc < 0) {
        for (uint32_t i = 0; i < l->reading_count; i++)
            command_unref(l->reading[i].command);
        fail(l, rc, "read");
        return;
    }
    struct wal_view view;
    wal_view(l->wal, &view);
    l->callbacks.on_read(l->callbacks.context, to, view.collected ? view.collected + 1 : 0,
                         l->reading, l->reading_count);
}

static void do_collect(struct wal_thread *l, uint64_t slot)
{
    if (l->must_sync)
        flush(l);
    if (l->failure)
        return;
    int rc = wal_collect(l->wal, slot);
    if (rc < 0 && !disk_space_ran_out(rc)) /* it is asked for again */
        fail(l, rc, "collect");
}

/* Gives up a few segments beyond the bound at a time: there may be many, and other tasks wait. */
static void drop_excess(struct wal_thread *l)
{
    l->has_excess = false;
    if (l->must_sync)
        flush(l);
    if (l->failure)
        return;
    pthread_mutex_lock(&l->lock);
    const struct wal_bound bound = l->bound;
    pthread_mutex_unlock(&l->lock);
    int rc = wal_bound(l->wal, &bound, l->checkpointed, l->kept);
    l->has_excess = rc > 0;
    if (rc < 0 && !disk_space_ran_out(rc))
        fail(l, rc, "collect");
}

static void do_checkpointed(struct wal_thread *l, uint64_t slot)
{
    l->checkpointed = slot;
    drop_excess(l);
}

static void do_keep(struct wal_thread *l, uint64_t slot)
{
    l->kept = slot;
    drop_excess(l);
}

static void do_task(struct wal_thread *l, const struct task *task)
{
    switch (task->kind) {
    case TASK_RECORD:
        do_record(l, &task->record);
        break;
    case TASK_READ:
        do_read(l, task->read.to, task->read.first, task->read.last);
        break;
    case TASK_COLLECT:
        do_collect(l, task->slot);
        break;
    case TASK_CHECKPOINTED:
        do_checkpointed(l, task->slot);
        break;
    case TASK_KEEP:
        do_keep(l, task->slot);
        break;
    }
}

static void do_tasks(struct wal_thread *l, struct task *task)
{
    while (task) {
        struct task *next = task->next;
        do_task(l, task);
        task_free(task);
        task = next;
    }
    if (l->must_sync)
        flush(l);
    if (l->has_excess)
        drop_excess(l);
    /* Only PERSIST_DECIDED is left: a hint, for which no sync is made. */
    tell_durable(l);
    show(l);
}

/* Wait for tasks, or else for nothing where the log is to shrink. False: there will be none any
 * more. */
static bool take(struct wal_thread *l, struct task **all)
{
    pthread_mutex_lock(&l->lock);
    l->shown.busy_ns = 0;
    while (!l->queue.head && !l->stopping && !l->has_excess)
        pthread_cond_wait(&l->arrived, &l->lock);
    l->shown.busy_ns = clock_now_ns();
    *all = l->queue.head;
    tasks_init(&l->queue);
    bool goes_on = *all || !l->stopping;
    pthread_mutex_unlock(&l->lock);
    return goes_on;
}

static void *log_thread(void *argument)
{
    struct wal_thread *l = argument;
    struct task *all;
    while (take(l, &all))
        do_tasks(l, all);
    flush(l);
    return NULL;
}

/* ---- the loop's side ---- */

int wal_thread_start(struct wal *w, const struct wal_thread_callbacks *callbacks,
                     struct wal_thread **out)
{
    struct wal_bound bound = {.bytes = LOG_BYTES_MAX, .slots = LOG_SLOTS_MAX};
    return wal_thread_start_with(w, &bound, callbacks, out);
}

void wal_thread_set_bound(struct wal_thread *l, uint64_t bytes)
{
    pthread_mutex_lock(&l->lock);
    l->bound.bytes = bytes;
    pthread_mutex_unlock(&l->lock);
}

int wal_thread_start_with(struct wal *w, const struct wal_bound *bound,
                          const struct wal_thread_callbacks *callbacks, struct wal_thread **out)
{
    struct wal_thread *l = calloc(1, sizeof *l);
    if (!l)
        return -ENOMEM;
    l->wal = w;
    l->callbacks = *callbacks;
    l->bound = *bound;
    tasks_init(&l->pending);
    tasks_init(&l->queue);
    wal_view(w, &l->counts.wal);
    l->shown = l->counts;
    pthread_mutex_init(&l->lock, NULL);
    wait_init(&l->arrived);
    int rc = pthread_create(&l->thread, NULL, log_thread, l);
    if (rc != 0) {
        pthread_mutex_destroy(&l->lock);
        pthread_cond_destroy(&l->arrived);
        free(l);
        return -rc;
    }
    pthread_setname_np(l->thread, "log");
    *out = l;
    return 0;
}

void wal_thread_append(struct wal_thread *l, const struct persist *record)
{
    struct task *task = task_new(TASK_RECORD);
    task->record = *record;
    if (has_command(record))
        command_ref(record->pvalue.command);
    tasks_add(&l->pending, task);
}

void wal_thread_commit(struct wal_thread *l)
{
    if (!l->pending.head)
        return;
    pthread_mutex_lock(&l->lock);
    tasks_move(&l->queue, &l->pending);
    pthread_mutex_unlock(&l->lock);
    pthread_cond_signal(&l->arrived);
}

/* Keeps its place behind the records appended before, which it may be about. */
static void add_task(struct wal_thread *l, struct task *task)
{
    tasks_add(&l->pending, task);
    wal_thread_commit(l);
}

void wal_thread_read(struct wal_thread *l, uint32_t to, uint64_t first, uint64_t last)
{
    struct task *task = task_new(TASK_READ);
    task->read.to = to;
    task->read.first = first;
    task->read.last = last;
    add_task(l, task);
}

static void add_slot(struct wal_thread *l, enum task_kind kind, uint64_t slot)
{
    struct task *task = task_new(kind);
    task->slot = slot;
    add_task(l, task);
}

void wal_thread_collect(struct wal_thread *l, uint64_t slot)
{
    add_slot(l, TASK_COLLECT, slot);
}

void wal_thread_checkpointed(struct wal_thread *l, uint64_t slot)
{
    add_slot(l, TASK_CHECKPOINTED, slot);
}

void wal_thread_keep(struct wal_thread *l, uint64_t slot)
{
    add_slot(l, TASK_KEEP, slot);
}

void wal_thread_view(struct wal_thread *l, struct wal_thread_view *view)
{
    pthread_mutex_lock(&l->lock);
    *view = l->shown;
    view->queued_records = l->queue.records;
    view->queued_bytes = l->queue.bytes;
    pthread_mutex_unlock(&l->lock);
    histogram_view(&l->syncs, &view->syncs);
}

void wal_thread_stop(struct wal_thread *l)
{
    wal_thread_commit(l);
    pthread_mutex_lock(&l->lock);
    l->stopping = true;
    pthread_mutex_unlock(&l->lock);
    pthread_cond_signal(&l->arrived);
    pthread_join(l->thread, NULL);
    wal_close(l->wal);
    pthread_mutex_destroy(&l->lock);
    pthread_cond_destroy(&l->arrived);
    free(l);
}
