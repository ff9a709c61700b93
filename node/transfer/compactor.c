#include "node/transfer/compactor.h"

#include <errno.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/disk.h"
#include "base/queue.h"
#include "node/transfer/backlog.h"
#include "node/transfer/export.h"

enum { BATCH_MAX = 256 }; /* slots in one transaction of the copy */
#define PIECE_SIZE    MIB
#define BATCH_BYTES   (4 * MIB)  /* of the backlog in one transaction */
#define SETTLE_BYTES  (32 * MIB) /* of the backlog and of freed pages between two syncs */
#define HOLD_AGAIN_NS (10 * NS_PER_MS) /* while a checkpoint is under way */

struct applied {
    struct queue_item item;
    uint64_t slot, time_ns;
    struct command *command; /* NULL: the store is quiet */
};

struct compactor {
    struct store *store;
    const char *state_dir;
    void (*wake)(void *context);
    void *context;
    pthread_t thread;
    bool is_started;
    struct queue queue; /* of struct applied; closed: it is over */
    struct backlog *backlog; /* precedes the queue */
    _Atomic bool is_cancelled;
    _Atomic int refusal; /* the error with which a command could not be kept */
    _Atomic int phase; /* enum compactor_phase */
    _Atomic uint64_t slot, copied;
    struct compactor_result result;

    /* the thread's */
    struct store_import *import; /* NULL: not begun, or gone */
    bool is_quiet;
};

static void set_phase(struct compactor *c, enum compactor_phase phase)
{
    atomic_store(&c->phase, phase);
    c->wake(c->context);
}

static void free_applied(struct applied *a)
{
    if (a->command)
        command_unref(a->command);
    free(a);
}

static void free_list(struct queue_item *list)
{
    while (list) {
        struct applied *a = container_of(list, struct applied, item);
        list = list->next;
        free_applied(a);
    }
}

/* ---- the copy ---- */

static int receive(struct compactor *c, int from)
{
    uint8_t *piece = malloc(PIECE_SIZE);
    if (!piece)
        return -ENOMEM;
    int rc = 0;
    ssize_t got = 1;
    while (rc == 0 && got > 0) {
        got = read(from, piece, PIECE_SIZE);
        if (atomic_load(&c->is_cancelled))
            rc = -ECANCELED;
        else if (got < 0)
            rc = errno == EINTR ? 0 : -errno;
        else if (got > 0)
            rc = store_import_write(c->import, piece, (size_t)got);
        atomic_fetch_add(&c->copied, got > 0 ? (uint64_t)got : 0);
        got = got < 0 ? 1 : got;
    }
    free(piece);
    return rc;
}

static int copy(struct compactor *c)
{
    struct export e;
    int from;
    int rc = store_import_begin(c->store, &c->import);
    if (rc == 0)
        rc = export_begin(&e, c->store, &from);
    if (rc < 0)
        return rc;
    rc = receive(c, from);
    close(from); /* an export that goes on ends */
    int exported = export_join(&e);
    if (rc == 0)
        rc = exported;
    if (rc < 0)
        return rc;
    rc = store_import_finish_copy(c->import);
    if (rc < 0)
        c->import = NULL;
    return rc;
}

/* ---- what the store has applied since ---- */

/* Applies one transaction, and adds to *@bytes. Returns 1, 0 at the backlog's end, or -errno. */
static int apply_backlog_batch(struct compactor *c, struct store *copy, uint64_t *bytes)
{
    uint64_t copied_slot = store_applied(copy), end = *bytes + BATCH_BYTES;
    int more = 1, rc = store_begin(copy);
    if (rc < 0)
        return rc;
    for (int i = 0; rc == 0 && i < BATCH_MAX && *bytes < end && !store_batch_is_full(copy); i++) {
        struct backlog_entry e;
        struct store_applied result;
        more = backlog_take(c->backlog, &e);
        if (more <= 0)
            break;
        if (e.slot > copied_slot)
            rc = store_apply(copy, e.slot, e.time_ns, &e.command, &result, NULL, NULL);
        *bytes += e.command.size;
    }
    if (rc == 0)
        rc = store_commit(copy);
    else
        store_abort(copy);
    return rc < 0 ? rc : more;
}

/* The syncs let the copy reuse its freed pages, and keep the last sync short. */
static int apply_backlog(struct compactor *c)
{
    struct store *copy = store_import_copy(c->import);
    uint64_t bytes = 0, settled = 0;
    int rc;
    while ((rc = apply_backlog_batch(c, copy, &bytes)) > 0) {
        if (atomic_load(&c->is_cancelled))
            return -ECANCELED;
        rc = disk_has_room(c->state_dir, store_import_reserve(c->state_dir) + BATCH_BYTES);
        if (rc < 0)
            return rc;
        if (bytes + store_held_back(copy) - settled < SETTLE_BYTES)
            continue;
        settled = bytes + store_held_back(copy);
        rc = store_import_settle(c->import);
        if (rc < 0)
            return rc;
    }
    return rc;
}

static int apply_one(struct store *copy, const struct applied *a)
{
    struct store_applied result;
    return store_apply(copy, a->slot, a->time_ns, a->command, &result, NULL, NULL);
}

static struct applied *first_of(struct queue_item *list)
{
    return list ? container_of(list, struct applied, item) : NULL;
}

/* Applies as many of the list as fit into one transaction; @list: the rest. */
static int apply_batch(struct store *copy, struct queue_item **list)
{
    int rc = store_begin(copy);
    if (rc < 0)
        return rc;
    struct applied *a = first_of(*list);
    for (int i = 0; rc == 0 && a && a->command && i < BATCH_MAX; i++) {
        *list = a->item.next;
        rc = apply_one(copy, a);
        free_applied(a);
        a = first_of(*list);
    }
    if (rc == 0)
        return store_commit(copy);
    store_abort(copy);
    return rc;
}

/* Drops commands that the copy held from the start; notes the word that the store is quiet. */
static struct queue_item *without_held(struct compactor *c, struct queue_item *list)
{
    uint64_t held = store_applied(store_import_copy(c->import));
    struct applied *a;
    while ((a = first_of(list))) {
        if (a->command && a->slot > held)
            return list;
        c->is_quiet = c->is_quiet || !a->command;
        list = list->next;
        free_applied(a);
    }
    return NULL;
}

static int apply_list(struct compactor *c, struct queue_item *list)
{
    struct store *copy = store_import_copy(c->import);
    int rc = 0;
    while (rc == 0 && (list = without_held(c, list))) {
        ASSERT(first_of(list)->slot == store_applied(copy) + 1);
        rc = apply_batch(copy, &list);
    }
    free_list(list);
    return atomic_load(&c->is_cancelled) ? -ECANCELED : rc;
}

static int catch_up(struct compactor *c)
{
    struct queue_item *list;
    int rc = 0;
    while (rc == 0 && (list = queue_take_all(&c->queue)))
        rc = apply_list(c, list);
    return atomic_load(&c->is_cancelled) ? -ECANCELED : rc;
}

/* No checkpoint of the store from now on: the log keeps what is above the last one. */
static int hold_checkpoints(struct compactor *c)
{
    int rc;
    while ((rc = store_import_hold(c->import)) == -EBUSY) {
        store_checkpoint_hurry(c->store);
        struct timespec pause = {.tv_nsec = HOLD_AGAIN_NS};
        nanosleep(&pause, NULL);
        rc = catch_up(c);
        if (rc < 0)
            return rc;
    }
    return rc;
}

static int catch_up_until_quiet(struct compactor *c)
{
    struct queue_item *list;
    while (!c->is_quiet && (list = queue_take_all_wait(&c->queue))) {
        int rc = apply_list(c, list);
        if (rc < 0)
            return rc;
    }
    return c->is_quiet ? 0 : -ECANCELED;
}

static int exchange(struct compactor *c)
{
    int rc = store_import_exchange(c->import, &c->result.is_final);
    if (c->result.is_final)
        c->import = NULL;
    if (rc < 0)
        return rc;
    c->result.bytes_after = store_file_size(c->store);
    queue_close(&c->queue);
    set_phase(c, COMPACTOR_EXCHANGED);
    store_import_end(c->import);
    c->import = NULL;
    return 0;
}

static int settle(struct compactor *c)
{
    int rc = hold_checkpoints(c);
    if (rc == 0)
        rc = catch_up(c); /* as far at least as the store's last checkpoint */
    if (rc == 0)
        rc = store_import_settle(c->import);
    if (rc == 0)
        rc = catch_up(c);
    if (rc < 0)
        return rc;
    atomic_store(&c->slot, store_import_slot(c->import));
    set_phase(c, COMPACTOR_SETTLED);
    return 0;
}

static int run(struct compactor *c)
{
    static const struct {
        const char *doing;
        int (*run)(struct compactor *c);
    } steps[] = {{"copy the store", copy},
                 {"bring the copy up to date", apply_backlog},
                 {"bring the copy up to date", catch_up},
                 {"make the copy durable", settle},
                 {"bring the copy up to date", catch_up_until_quiet},
                 {"replace the store", exchange}};
    int rc = 0;
    for (size_t i = 0; rc == 0 && i < ARRAY_COUNT(steps); i++) {
        c->result.doing = steps[i].doing;
        rc = steps[i].run(c);
    }
    return rc;
}

static void *compactor_main(void *argument)
{
    struct compactor *c = argument;
    int rc = run(c);
    queue_close(&c->queue);
    if (c->import)
        store_import_abort(c->import);
    backlog_discard(c->backlog);
    int refusal = atomic_load(&c->refusal);
    c->result.error = rc == -ECANCELED && refusal ? refusal : rc;
    set_phase(c, rc < 0 ? COMPACTOR_FAILED : COMPACTOR_DONE);
    return NULL;
}

/* ---- the owner's side ---- */

struct compactor *compactor_new(struct store *s, const char *state_dir, void (*wake)(void *context),
                                void *context)
{
    struct compactor *c = calloc(1, sizeof *c);
    if (!c)
        return NULL;
    c->backlog = backlog_new(state_dir, COMPACTOR_BYTES);
    if (!c->backlog) {
        free(c);
        return NULL;
    }
    c->store = s;
    c->state_dir = state_dir;
    c->wake = wake;
    c->context = context;
    c->result.bytes_before = store_file_size(s);
    queue_init(&c->queue, SIZE_MAX, COMPACTOR_BYTES);
    return c;
}

int compactor_start(struct compactor *c)
{
    int rc = -pthread_create(&c->thread, NULL, compactor_main, c);
    c->is_started = rc == 0;
    if (c->is_started)
        pthread_setname_np(c->thread, "compact");
    return rc;
}

static int enqueue(struct compactor *c, uint64_t slot, uint64_t time_ns, struct command *command)
{
    struct applied *a = malloc(sizeof *a);
    ASSERT(a);
    *a = (struct applied){.slot = slot, .time_ns = time_ns, .command = command_ref(command)};
    int rc = queue_push(&c->queue, &a->item, command->size + sizeof *a);
    if (rc < 0)
        free_applied(a);
    return rc == -EAGAIN ? -EOVERFLOW : 0;
}

void compactor_on_applied(struct compactor *c, uint64_t slot, uint64_t time_ns,
                          struct command *command)
{
    if (atomic_load(&c->is_cancelled))
        return;
    int rc = backlog_add(c->backlog, slot, time_ns, command);
    if (rc == -EPIPE)
        rc = enqueue(c, slot, time_ns, command);
    if (rc < 0) {
        atomic_store(&c->refusal, rc);
        compactor_cancel(c);
    }
}

enum compactor_phase compactor_phase(const struct compactor *c)
{
    return (enum compactor_phase)atomic_load(&c->phase);
}

uint64_t compactor_copied(const struct compactor *c)
{
    return atomic_load(&c->copied);
}

uint64_t compactor_slot(const struct compactor *c)
{
    return atomic_load(&c->slot);
}

void compactor_on_quiet(struct compactor *c)
{
    struct applied *a = calloc(1, sizeof *a);
    ASSERT(a);
    if (queue_push(&c->queue, &a->item, 0) < 0)
        free_applied(a); /* cancelled */
}

void compactor_cancel(struct compactor *c)
{
    atomic_store(&c->is_cancelled, true);
    queue_close(&c->queue);
}

void compactor_free(struct compactor *c, struct compactor_result *result)
{
    if (c->is_started)
        pthread_join(c->thread, NULL);
    if (result)
        *result = c->result;
    free_list(queue_take_all(&c->queue));
    queue_deinit(&c->queue);
    backlog_free(c->backlog);
    free(c);
}
