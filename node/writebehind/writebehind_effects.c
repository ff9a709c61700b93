/* Performs the effects of fs/writebehind/claimer.h. */
#include "node/writebehind/writebehind_internal.h"

#include <stdlib.h>
#include <sys/param.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/debug_assert.h"
#include "base/lock_order.h"
#include "base/log.h"

/* ---- commands ---- */

struct sent {
    struct request request;
    struct writebehind *writebehind;
    enum fs_op op;
    bool is_speculative;
    uint64_t generation, number, last;
};

static void note_result(struct writebehind *w, const struct sent *s,
                        const struct fs_outcome *outcome)
{
    struct claimer_effects out = {.count = 0};
    pthread_mutex_lock(&w->lock);
    writebehind_note_time(w, true);
    if (s->is_speculative)
        claimer_on_speculated(&w->claimer);
    else if (s->op == FS_CLAIM)
        claimer_on_claimed(&w->claimer, outcome->offset, clock_now_ns());
    else if (s->op == FS_AHEAD || s->op == FS_YIELD)
        claimer_on_result(&w->claimer, s->generation, s->number, s->last, outcome->error, &out);
    writebehind_perform(w, &out);
    pthread_mutex_unlock(&w->lock);
}

/* @error is set only when the daemon stops. The caller may then hold the lock. */
static void on_result(struct request *r, int error, const struct fs_outcome *outcome)
{
    struct sent *s = container_of(r, struct sent, request);
    if (error == 0)
        note_result(s->writebehind, s, outcome);
    free(r->bytes);
    free(s);
}

static void submit(struct writebehind *w, const struct fs_command *c, bool is_speculative)
{
    size_t room = COMMAND_SIZE_MAX - AHEAD_DATA_MAX + c->data_size;
    uint8_t *bytes = malloc(room);
    struct sent *s = malloc(sizeof *s);
    ASSERT(s && bytes);
    size_t size = fs_command_encode(c, bytes, room);
    ASSERT(size > 0);
    *s = (struct sent){.request = {.bytes = bytes, .size = (uint32_t)size, .complete = on_result},
                       .writebehind = w,
                       .op = c->op,
                       .is_speculative = is_speculative,
                       .generation = c->term,
                       .number = c->number,
                       .last = c->op == FS_AHEAD ? fs_ahead_last(c) : c->number};
    clients_submit(w->edges.clients, &s->request);
}

void writebehind_send(struct writebehind *w, const struct fs_command *c)
{
    submit(w, c, false);
}

/* Submits the changes from @first to at most @last that can share a slot. Returns their number. */
static uint32_t send_together(struct writebehind *w, uint64_t generation, uint64_t first,
                              uint64_t last)
{
    struct fs_command c = {.op = FS_AHEAD, .term = generation, .number = first};
    struct batch *b = &w->batch;
    const void *bytes;
    size_t size;
    b->count = 0;
    b->size = 0;
    while (first < last && first + b->count <= last &&
           write_buffer_command(w->buffer, first + b->count, &bytes, &size) == 0 &&
           batch_add(b, bytes, size))
        continue;
    uint32_t count = MAX(b->count, 1);
    void *list = nullptr;
    if (count > 1) {
        c.data = list = batch_encode(b);
        size = b->size;
        ASSERT(list);
    } else {
        int rc = write_buffer_command(w->buffer, first, &c.data, &size);
        ASSERT(rc == 0);
    }
    c.data_size = (uint32_t)size;
    const struct barrier_position *requested = &w->early_sync.requested;
    if (requested->generation == generation && requested->number - first < count)
        c.flags = FS_ASKS_SYNC;
    writebehind_send(w, &c);
    free(list);
    return count;
}

static void send_changes(struct writebehind *w, const struct claimer_effect *e)
{
    for (uint64_t number = e->number; number <= e->last;)
        number += send_together(w, e->generation, number, e->last);
}

void writebehind_send_held(struct writebehind *w)
{
    struct claimer_effects out = {.count = 0};
    claimer_send_held(&w->claimer, &out);
    if (out.count > 0)
        send_changes(w, &out.all[0]);
}

/* ---- the buffer ---- */

int writebehind_read_change(struct writebehind *w, uint64_t number, uint64_t *time_ns,
                            struct fs_command *c)
{
    const void *bytes;
    size_t size;
    int rc = write_buffer_command(w->buffer, number, &bytes, &size);
    if (rc < 0)
        return rc;
    struct cursor data = cursor_of(bytes, size);
    return fs_ahead_take(&data, time_ns, c);
}

/* Records that stay in the buffer are ignored once the store has their changes, or the end of their
 * generation. */
static void remove_changes(struct writebehind *w, const struct claimer_effect *e)
{
    int rc = e->kind == CLAIMER_DROP ? write_buffer_drop(w->buffer, e->number)
                                     : write_buffer_discard(w->buffer, e->number);
    if (rc < 0 && !w->is_removal_due)
        log_event(LOG_WARN, "event=ahead_kept number=%lu error=%d", e->number, rc);
    w->removal = *e;
    w->is_removal_due = rc < 0;
}

void writebehind_retry_removal(struct writebehind *w)
{
    if (w->is_removal_due)
        remove_changes(w, &w->removal);
}

void writebehind_lose(struct writebehind *w, uint64_t generation, uint64_t first, uint64_t last)
{
    atomic_store(&w->is_stopped, true);
    log_event(LOG_ERROR,
              "event=changes_lost term=%lu first=%lu last=%lu what_to_do=\"every call on this "
              "host's mount now fails: stop the programs that use it, unmount it, mount it again, "
              "and check their latest changes\"",
              generation, first, last);
    w->edges.record_loss(w->edges.context, generation, last + 1 - first);
    int rc = write_buffer_set_stopped(w->buffer, true);
    ASSERT(rc == 0); /* the next daemon then finds the loss again */
}

static void perform(struct writebehind *w, const struct claimer_effect *e)
{
    struct fs_command c = {.op = FS_FORGET}; /* of no inode: a no-op */
    switch (e->kind) {
    case CLAIMER_SEND:
        send_changes(w, e);
        return;
    case CLAIMER_HURRY:
        break;
    case CLAIMER_YIELD:
        w->totals.yields_total++;
        c = (struct fs_command){.op = FS_YIELD, .term = e->generation, .number = e->number};
        break;
    case CLAIMER_CLAIM:
    case CLAIMER_SPECULATE:
        c = (struct fs_command){
            .op = FS_CLAIM, .ino = e->number, .offset = e->last, .number = e->generation};
        break;
    case CLAIMER_DROP:
        remove_changes(w, e);
        return;
    case CLAIMER_LOST:
        writebehind_lose(w, e->generation, e->number, e->last);
        return;
    case CLAIMER_DISCARD:
        remove_changes(w, e);
        writebehind_run_again(w, e->generation, e->number);
        return;
    }
    submit(w, &c, e->kind == CLAIMER_SPECULATE);
}

void writebehind_perform(struct writebehind *w, const struct claimer_effects *out)
{
    const struct claimer *c = &w->claimer;
    lock_order_assert_held(LOCK_WRITEBEHIND);
    /* The next daemon must know of each confirmed change that is not applied. */
    DEBUG_ASSERT(c->queue.confirmed < c->queue.first ||
                 c->queue.confirmed <= write_buffer_extent(w->buffer).confirmed);
    atomic_store(&w->has_unconfirmed, c->queue.confirmed < c->queue.last);
    for (uint32_t i = 0; i < out->count; i++)
        perform(w, &out->all[i]);
    atomic_store(&w->may_read_own, claimer_may_read_own(c));
}
