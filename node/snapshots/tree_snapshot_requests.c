#include "node/snapshots/tree_snapshot_requests.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/assert.h"
#include "base/clock.h"
#include "fs/job.h"
#include "node/host/operator.h"
#include "node/snapshots/tree_snapshot_list.h"

#define REPLY_NS (ADMIN_DEADLINE_MS * NS_PER_MS)

static void reply_outcome(struct admin_request *r, const struct fs_outcome *outcome)
{
    struct buffer b = {0};
    size_t map = pack_begin(&b, NULL);
    pack_key_u64(&b, "slot", outcome->offset);
    operator_pack_changed(&b, outcome->verdict);
    pack_end_map(&b, map);
    admin_reply(r, &b);
    buffer_deinit(&b);
}

static void reply_error(struct admin_request *r, int error)
{
    struct buffer b = {0};
    pack_map(&b, 1);
    pack_key_u64(&b, "error", (uint64_t)error);
    admin_reply(r, &b);
    buffer_deinit(&b);
}

static bool is_running(const struct host *h)
{
    return h->driver && h->stop_phase == STOP_NOT;
}

/* ---- snapshot_list ---- */

struct tree_snapshot_read {
    struct tree_snapshot_read *prev, *next;
    struct request request;
    struct host *host;
    struct admin_request *asked;
    uint64_t deadline_ns;
    bool is_submitted;
    uint64_t slots[TREE_SNAPSHOTS_MAX];
    size_t slot_count;
    int rc;
    struct buffer reply;
    _Atomic bool is_done; /* set last by another thread; then the loop may free this */
};

/* Runs in a reader thread, or in the thread that ends the read. */
static void on_turn(struct request *r, int error, struct store_reader *reader)
{
    struct tree_snapshot_read *read = container_of(r, struct tree_snapshot_read, request);
    struct host *h = read->host;
    read->rc =
        error ? error : tree_snapshot_list(&read->reply, reader, read->slots, read->slot_count);
    atomic_store(&read->is_done, true);
    host_wake(h);
}

/* Computing the freed space can take long, so it occupies only one of the reader threads. */
static void submit_reads(struct tree_snapshot_requests *all)
{
    bool is_computing = false;
    for (struct tree_snapshot_read *read = all->reads; read; read = read->next) {
        if (!read->is_submitted && !(is_computing && read->slot_count > 0)) {
            read->is_submitted = true;
            read->deadline_ns = clock_now_ns() + REPLY_NS;
            reads_submit(&all->host->reads, &read->request);
        }
        is_computing |= read->slot_count > 0;
    }
}

void tree_snapshot_on_list(void *requests, struct admin_request *r, const msgpack_object *params)
{
    struct tree_snapshot_requests *all = requests;
    const msgpack_object_array *slots = admin_get_array(params, "slots");
    if (!is_running(all->host) || slots->size > TREE_SNAPSHOTS_MAX) {
        reply_error(r, is_running(all->host) ? EINVAL : ESHUTDOWN);
        return;
    }
    struct tree_snapshot_read *read = calloc(1, sizeof *read);
    ASSERT(read);
    read->request.run = on_turn;
    read->host = all->host;
    read->asked = r;
    for (uint32_t i = 0; i < slots->size; i++)
        if (slots->ptr[i].type == MSGPACK_OBJECT_POSITIVE_INTEGER)
            read->slots[read->slot_count++] = slots->ptr[i].via.u64;
    DL_APPEND(all->reads, read);
    submit_reads(all);
}

static void reply_to_read(struct host *h, const struct tree_snapshot_read *read)
{
    if (!is_running(h))
        reply_error(read->asked, ESHUTDOWN);
    else if (read->rc < 0)
        reply_error(read->asked, read->rc == -ECANCELED ? ETIMEDOUT : -read->rc);
    else
        admin_reply(read->asked, &read->reply);
}

static void drain_reads(struct tree_snapshot_requests *all)
{
    struct tree_snapshot_read *read, *next;
    DL_FOREACH_SAFE(all->reads, read, next)
    {
        if (read->is_submitted && !atomic_load(&read->is_done) &&
            clock_now_ns() >= read->deadline_ns)
            reads_cancel(&all->host->reads, &read->request);
        if (read->is_submitted ? !atomic_load(&read->is_done) : is_running(all->host))
            continue;
        reply_to_read(all->host, read);
        DL_DELETE(all->reads, read);
        buffer_deinit(&read->reply);
        free(read);
    }
    submit_reads(all);
}

/* ---- snapshot_change ---- */

enum stage {
    STAGE_NOOP,     /* of a new snapshot: see node/writebehind/returned.h */
    STAGE_RETURNED, /* likewise */
    STAGE_COMMAND,
    STAGE_SPACE, /* it did not fit, but deleted files or snapshots are still being freed */
};

/* Buffered writes on a slow link can outlast a request's deadline. A caller that sends `waited_ns`
 * gets EAGAIN after this time instead, and continues the wait with another request. */
#define ATTEMPT_NS (2 * NS_PER_S)

struct tree_snapshot_change {
    struct tree_snapshot_change *prev, *next;
    struct host *host;
    struct admin_request *asked; /* NULL: it has its reply */
    enum stage stage;
    bool is_submitted;
    bool was_freeing;         /* when it was submitted */
    uint64_t last_generation; /* for returned_are_applied() */
    uint64_t since_ns;        /* for returned_are_confirmed() */
    uint64_t attempt_end_ns;  /* 0: the caller does not repeat its request */
    struct fs_command command;
    char name[TREE_SNAPSHOT_NAME_MAX + 2];
    uint8_t keep[2 * (TREE_SNAPSHOT_RULES - 1)];
    uint8_t job[JOB_SIZE_MAX];
};

static bool is_freeing(const struct host *h)
{
    return store_thread_has_garbage(h->store_thread);
}

static void fail(struct tree_snapshot_change *change, int error)
{
    reply_error(change->asked, error);
    change->asked = NULL;
}

static void on_applied(void *context, int error, const struct fs_outcome *outcome)
{
    struct tree_snapshot_change *change = context;
    change->is_submitted = false;
    if (!change->asked)
        return;
    if (error == -EPERM || error == -ETIMEDOUT) {
        operator_fail(&change->asked, error);
    } else if (error) {
        fail(change, ESHUTDOWN);
    } else if (change->stage == STAGE_NOOP) {
        change->stage = STAGE_RETURNED;
        host_wake(change->host);
    } else if (outcome->error == ENOSPC && (change->was_freeing || is_freeing(change->host))) {
        change->stage = STAGE_SPACE;
    } else if (outcome->error) {
        fail(change, outcome->error);
    } else {
        reply_outcome(change->asked, outcome);
        change->asked = NULL;
    }
}

static void submit(struct tree_snapshot_change *change, enum stage stage)
{
    change->stage = stage;
    change->is_submitted = true;
    change->was_freeing = is_freeing(change->host);
    operator_submit(change->host, change->asked,
                    stage == STAGE_NOOP ? &FS_BARRIER : &change->command, on_applied, change);
}

static bool read_keep(struct tree_snapshot_change *change, const msgpack_object *params)
{
    const msgpack_object_array *keep = admin_get_array(params, "keep");
    if (keep->size != TREE_SNAPSHOT_RULES - 1)
        return false;
    for (size_t i = 0; i < keep->size; i++) {
        uint64_t count = keep->ptr[i].via.u64;
        if (keep->ptr[i].type != MSGPACK_OBJECT_POSITIVE_INTEGER || count > UINT16_MAX)
            return false;
        change->keep[2 * i] = (uint8_t)count;
        change->keep[2 * i + 1] = (uint8_t)(count >> 8);
    }
    change->command.data = change->keep;
    change->command.data_size = sizeof change->keep;
    return true;
}

static void read_job(struct tree_snapshot_change *change, const msgpack_object *params)
{
    const struct host *h = change->host;
    struct writer w = writer_of(change->job, sizeof change->job);
    struct job job = {.kind = (enum job_kind)admin_get_u64(params, "kind", 0),
                      .result = (enum job_result)admin_get_u64(params, "result", 0),
                      .path_hash = admin_get_u64(params, "path_hash", 0),
                      .token = admin_get_u64(params, "token", 0),
                      .snapshot = admin_get_u64(params, "snapshot", 0),
                      .overdue_s = admin_get_u64(params, "overdue_s", 0)};
    admin_get_text(params, "host", job.host, sizeof job.host, h->membership.members[h->self].name);
    admin_get_text(params, "path", job.path, sizeof job.path, "");
    admin_get_text(params, "detail", job.detail, sizeof job.detail, "");
    job_encode(&w, &job);
    change->command.flags = (uint32_t)admin_get_u64(params, "flags", 0);
    change->command.data = change->job;
    change->command.data_size = (uint32_t)w.size;
}

/* Returns false if the parameters are invalid. */
static bool read_command(struct tree_snapshot_change *change, const msgpack_object *params)
{
    struct fs_command *c = &change->command;
    uint64_t op = admin_get_u64(params, "op", 0);
    if ((op < FS_SNAPSHOT || op > FS_SNAPSHOT_ACCESS) && op != FS_SNAPSHOT_BACKED_UP &&
        op != FS_SNAPSHOT_EXPIRE && op != FS_JOB)
        return false;
    c->op = (enum fs_op)op;
    if (op == FS_JOB) {
        read_job(change, params);
        return true;
    }
    if (op == FS_SNAPSHOT_SCHEDULE)
        return read_keep(change, params);
    if (op == FS_SNAPSHOT_ACCESS) {
        c->flags = (uint32_t)admin_get_u64(params, "flags", 0);
        c->number = admin_get_u64(params, "number", 0);
        return true;
    }
    c->slot = admin_get_u64(params, "slot", 0);
    c->name = admin_get_text(params, "name", change->name, sizeof change->name, "");
    c->name_size = (uint32_t)strlen(c->name);
    return tree_snapshot_is_name(c->name, c->name_size);
}

void tree_snapshot_on_change(void *requests, struct admin_request *r, const msgpack_object *params)
{
    struct tree_snapshot_requests *all = requests;
    struct host *h = all->host;
    if (!is_running(h) || h->membership.version == 0) {
        reply_error(r, ESHUTDOWN);
        return;
    }
    struct tree_snapshot_change *change = calloc(1, sizeof *change);
    ASSERT(change);
    change->host = h;
    if (!read_command(change, params)) {
        reply_error(r, EINVAL);
        free(change);
        return;
    }
    change->asked = r;
    DL_APPEND(all->changes, change);
    change->since_ns = clock_now_ns();
    uint64_t waited_ns = admin_get_u64(params, "waited_ns", UINT64_MAX);
    if (waited_ns < change->since_ns) {
        change->attempt_end_ns = change->since_ns + ATTEMPT_NS;
        change->since_ns -= waited_ns;
    }
    if (change->command.op == FS_SNAPSHOT) /* the claimers reply during the no-op */
        (void)returned_are_confirmed(all->returned, change->since_ns);
    submit(change, change->command.op == FS_SNAPSHOT ? STAGE_NOOP : STAGE_COMMAND);
}

static void time_out(struct tree_snapshot_change *change)
{
    if (change->stage == STAGE_SPACE)
        reply_error(change->asked, ENOSPC);
    else
        operator_time_out(change->asked);
    change->asked = NULL;
}

static void await_returned(struct returned *returned, struct tree_snapshot_change *change)
{
    if (!returned_are_applied(returned, &change->last_generation))
        return;
    if (returned_are_confirmed(returned, change->since_ns))
        submit(change, STAGE_COMMAND);
    else if (change->attempt_end_ns && clock_now_ns() >= change->attempt_end_ns)
        fail(change, EAGAIN);
}

static void continue_change(struct tree_snapshot_requests *all, struct tree_snapshot_change *change)
{
    if (all->host->stop_phase == STOP_CLOSING)
        fail(change, ESHUTDOWN);
    else if (admin_request_is_overdue(change->asked))
        time_out(change);
    else if (change->stage == STAGE_RETURNED)
        await_returned(all->returned, change);
    else if (change->stage == STAGE_SPACE && !is_freeing(all->host))
        submit(change, STAGE_COMMAND);
}

void tree_snapshot_requests_drain(struct tree_snapshot_requests *all)
{
    struct tree_snapshot_change *change, *next;
    drain_reads(all);
    DL_FOREACH_SAFE(all->changes, change, next)
    {
        if (change->asked)
            continue_change(all, change);
        if (change->asked || change->is_submitted)
            continue;
        DL_DELETE(all->changes, change);
        free(change);
    }
}
