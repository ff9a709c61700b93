#include "fs/fuse/read_op.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/log.h"
#include "fs/fuse/file_data.h"
#include "fs/fuse/frontend_call.h"
#include "fs/fuse/frontend_cache.h"
#include "fs/fuse/frontend_pseudo.h"
#include "fs/fuse/frontend_reply.h"
#include "fs/fuse/settle.h"
#include "fs/fuse/stale_read.h"
#include "fs/fuse/system/caller.h"
#include "fs/fuse/system/gauge.h"
#include "fs/fuse/system/mount_target.h"

enum {
    SNAPSHOTS_MAX = 3, /* snapshots that a read tries before it waits for a read index */
    REPAIRS_MAX = 64,
};

static void serve_waited(const struct read_op *op, struct store_reader *reader);
static void serve_overdue(const struct read_op *op, struct store_reader *reader);

static const struct frontend_backend *backend_of(const struct read_op *op)
{
    const struct frontend *f = fuse_req_userdata(op->fuse);
    return &f->config.backend;
}

bool read_op_is_claimed(const struct read_op *op, struct store_reader *reader,
                        const struct read_set *set, struct claimed *by)
{
    const struct frontend_backend *backend = backend_of(op);
    return backend->read_is_claimed(backend->context, reader, set, by);
}

static struct store_reader *reader_for(const struct read_op *op, const struct look *from)
{
    return op->node ? from->store : from->both;
}

static void look(const struct read_op *op, struct store_reader *reader, uint64_t timeout_ns,
                 struct found *found)
{
    memset(found, 0, offsetof(struct found, u)); /* `u` is large, and op->look() fills it */
    found->timeout_ns = timeout_ns;
    found->set.inos[0] = op->ino;
    op->look(op, reader, found);
    /* An open returns no data, and waits for nothing. */
    found->is_unconfirmed = !op->accepts_local && write_buffer_read_is_unconfirmed(reader);
}

static void look_for_claims(const struct read_op *op, struct store_reader *reader,
                            struct found *found)
{
    struct claimed by;
    if (!read_op_is_claimed(op, reader, &found->set, &by))
        return;
    found->claimed = by;
    if (by.term == 0) /* the record of the claim is corrupt */
        found->error = -EBADMSG;
}

/* Each record that a read touches may be corrupt. */
static bool may_repair(const struct read_op *op)
{
    const struct frontend_backend *backend = backend_of(op);
    return op->repairs < REPAIRS_MAX && backend->may_mend(backend->context);
}

/* Errors that a file operation cannot return become EIO. */
static void reply_error(fuse_req_t fuse, int error)
{
    switch (-error) {
    case ENOENT:
    case ESTALE:
    case ENOTDIR:
    case EISDIR:
    case ENODATA:
    case ERANGE:
    case EINVAL:
    case ENXIO:
    case ENOMEM:
    case ENAMETOOLONG:
    case EOPNOTSUPP:
    case EROFS:
    case EACCES:
        fuse_reply_err(fuse, -error);
        return;
    case EREMOTE: /* a stale read does not wait for other hosts */
        fuse_reply_err(fuse, EIO);
        return;
    default:
        log_event(LOG_WARN, "event=read_failed error=%d", error);
        fuse_reply_err(fuse, EIO);
    }
}

static bool is_blocked(const struct read_op *op, const struct found *found)
{
    return op->is_gate && !op->is_gauge && found->error == 0 && S_ISDIR(found->u.attr.mode) &&
           frontend_cache_is_blocked(fuse_req_userdata(op->fuse), op->ino,
                                     fuse_req_ctx(op->fuse)->pid);
}

/* The wait has ended with @error or 0. Without a @reader, the request next waits for a read index.
 */
static void read_run(struct request *request, int error, struct store_reader *reader)
{
    struct call *c = container_of(request, struct call, request);
    if (call_claim(c)) {
        if (error == -EBADMSG && c->u.read.is_overdue && !stopped_is(c->frontend))
            serve_overdue(&c->u.read, NULL);
        else if (error < 0)
            fuse_reply_err(c->fuse, EIO);
        else if (reader)
            serve_waited(&c->u.read, reader);
        else
            read_op_serve_later(&c->u.read);
    }
    call_unref(c);
}

/* @claim: of WAIT_CLAIM, otherwise NULL. The node follows a repair with a read index. */
static void wait_for(const struct read_op *op, enum wait_reason reason, const struct claimed *claim)
{
    const struct frontend_backend *backend = backend_of(op);
    struct call *c = call_new_read(op);
    if (!c)
        return;
    c->u.read.has_index |= reason == WAIT_READ_INDEX || reason == WAIT_REPAIR;
    c->u.read.has_old_index = op->has_index && reason != WAIT_READ_INDEX;
    c->u.read.is_stale = false;
    c->u.read.repairs += reason == WAIT_REPAIR;
    c->request.run = read_run;
    c->awaits_cluster = reason != WAIT_DIRECTORY;
    c->awaits_gate = reason == WAIT_DIRECTORY && op->is_gate;
    c->since_ns = op->since_ns;
    if (claim)
        c->request.claimed = *claim;
    if (call_wait(c))
        backend->wait(backend->context, &c->request, reason);
}

void read_op_serve_later(const struct read_op *op)
{
    struct frontend *f = fuse_req_userdata(op->fuse);
    if (!has_fallen_back(f)) {
        if (op->overdue != OVERDUE_WAITS && has_outage_of(f, OVERDUE_NS, clock_now_ns()))
            read_op_serve_overdue(op);
        else
            wait_for(op, WAIT_READ_INDEX, NULL);
        return;
    }
    /* This only passes the request to a reader thread. Its wait for a read index may have been
     * cancelled, and the fallback may end before it runs. */
    struct read_op again = *op;
    again.has_index = false;
    again.is_passed_on = true;
    wait_for(&again, WAIT_DIRECTORY, NULL);
    frontend_cache_wake(f);
}

void read_op_serve_overdue(const struct read_op *op)
{
    struct frontend *f = fuse_req_userdata(op->fuse);
    struct read_op again = *op;
    again.is_overdue = true;
    again.has_index = false; /* that wait may have been cancelled */
    wait_for(&again, WAIT_DIRECTORY, NULL);
    frontend_cache_wake(f);
}

void read_op_repeat(const struct read_op *op)
{
    struct frontend *f = fuse_req_userdata(op->fuse);
    wait_for(op, WAIT_DIRECTORY, NULL);
    frontend_cache_wake(f);
}

/* The directory may have been unblocked before the request was queued. */
static void serve_unblocked(const struct read_op *op)
{
    struct frontend *f = fuse_req_userdata(op->fuse);
    uint64_t ino = op->ino;
    wait_for(op, WAIT_DIRECTORY, NULL);
    if (!frontend_cache_is_blocked(f, ino, 0))
        frontend_cache_wake(f);
}

static void serve_written_back(struct call *c, const struct fs_outcome *none)
{
    (void)none;
    c->u.read.is_written_back = true;
    read_run(&c->request, 0, NULL);
}

static void drop_to_write_back(struct job *job)
{
    drop_pages(job->call->frontend, job->ino, 0, UINT64_MAX);
}

/* A hole in the store may be filled in pages that a mapping has modified. */
static bool has_dirty_pages(const struct read_op *op)
{
    const struct frontend *f = fuse_req_userdata(op->fuse);
    return !op->is_written_back && pages_may_be_dirty(f->caches.pages, op->ino);
}

static void write_back_first(const struct read_op *op, uint64_t ino)
{
    struct job *job = job_new_read(op, ino, serve_written_back);
    if (job)
        job_drop(job, job->ino, drop_to_write_back, job_finish);
}

static void read_synced(struct request *request, int error, const struct fs_outcome *outcome)
{
    (void)outcome;
    read_run(request, error, NULL);
}

static void serve_with_slots(const struct read_op *op)
{
    struct call *c = call_new_read(op);
    if (!c)
        return;
    c->is_sync = true;
    c->u.read.has_slots = true;
    c->request.complete = read_synced;
    if (call_wait(c))
        c->frontend->config.backend.sync(c->frontend->config.backend.context, &c->request);
}

static void reply_direct(const struct read_op *op, struct store_reader *reader,
                         struct chunk_reply *reply)
{
    struct found found = {.error = 0};
    struct read_op answered = *op;
    if (op->node || store_getattr(reader, op->ino, &found.u.data.attr) < 0)
        answered.open_flags |= O_NOATIME;
    file_data_from_reply(reply, op->offset, op->size, &found);
    op->reply(&answered, &found);
}

static void direct_run(struct request *request, int error, struct store_reader *reader)
{
    struct call *c = container_of(request, struct call, request);
    if (call_claim(c)) {
        if (error < 0 || stopped_is(c->frontend))
            fuse_reply_err(c->fuse, EIO);
        else if (request->fetch.error < 0)
            reply_error(c->fuse, request->fetch.error);
        else
            reply_direct(&c->u.read, reader, request->fetch.reply);
    }
    free(request->fetch.reply);
    call_unref(c);
}

/* The read has passed all checks, but chunks are not cached. After a second miss, a full member
 * answers it, because a busy writer could replace the chunks again and again. That member knows
 * only decided changes, so this host's buffered changes of the file must be applied first. */
static void serve_remotely(const struct read_op *op, const struct found *found)
{
    if (op->has_fetched && write_buffer_is_slot(found->u.data.attr.slot)) {
        serve_with_slots(op);
        return;
    }
    const struct frontend_backend *backend = backend_of(op);
    struct call *c = call_new_read(op);
    if (!c)
        return;
    c->u.read.has_index = c->u.read.has_fetched = true; /* any later snapshot is current too */
    if (op->size_before_fetch < found->u.data.attr.size)
        c->u.read.size_before_fetch = found->u.data.attr.size;
    c->awaits_cluster = true;
    c->request.run = op->has_fetched ? direct_run : read_run;
    c->request.fetch.purpose = op->has_fetched ? FETCH_DIRECT : FETCH_FOR_READ;
    c->request.fetch.span = op->has_fetched ? found->spans.whole : found->spans.missing;
    if (call_wait(c))
        backend->fetch(backend->context, &c->request);
}

static void reply_found(const struct read_op *op, const struct found *found)
{
    struct frontend *f = fuse_req_userdata(op->fuse);
    if (found->error == -ENOENT && found->life.name_ns > 0)
        reply_nothing(op->fuse, found->life.name_ns);
    else if (found->error < 0)
        reply_error(op->fuse, found->error);
    else if (op->is_open && replay_state_postpones_open(&f->replay, op->ino))
        read_op_serve_later(op);
    else if (op->has_attributes || op->is_open)
        settle_and_reply(op, found);
    else
        op->reply(op, found);
}

enum read_outcome {
    READ_STOPPED,
    READ_NEEDS_RECALL,
    READ_NEEDS_CONFIRMATION,
    READ_NEEDS_SLOTS,
    READ_NEEDS_INDEX,
    READ_NEEDS_REPAIR,
    READ_NEEDS_CHUNKS,
    READ_NEEDS_UNBLOCKING,
    READ_NEEDS_WRITEBACK,
    READ_COMPLETE,
};

static enum read_outcome outcome_of(const struct read_op *op, const struct found *found)
{
    if (stopped_is(fuse_req_userdata(op->fuse)))
        return READ_STOPPED;

    /* The result is not final, even if it is an error. */
    if (found->claimed.term)
        return READ_NEEDS_RECALL;
    if (found->is_unconfirmed)
        return READ_NEEDS_CONFIRMATION;
    if (found->has_no_slot)
        return READ_NEEDS_SLOTS;
    if (found->needs_index && !op->has_index)
        return READ_NEEDS_INDEX;

    /* The local store lacks data that another member has. */
    if (found->error == -EBADMSG && may_repair(op))
        return READ_NEEDS_REPAIR;
    if (found->error == -EREMOTE)
        return READ_NEEDS_CHUNKS;

    /* The kernel's caches may contradict the reply. */
    if (is_blocked(op, found))
        return READ_NEEDS_UNBLOCKING;
    if (found->cached_link || (found->has_hole && has_dirty_pages(op)))
        return READ_NEEDS_WRITEBACK;

    return READ_COMPLETE;
}

/* Replies, or starts the wait after which @op is served again. */
static void answer(const struct read_op *op, const struct found *found)
{
    const struct frontend_backend *backend = backend_of(op);
    switch (outcome_of(op, found)) {
    case READ_STOPPED:
        fuse_reply_err(op->fuse, EIO);
        break;
    case READ_NEEDS_RECALL:
        wait_for(op, WAIT_CLAIM, &found->claimed);
        break;
    case READ_NEEDS_CONFIRMATION:
        wait_for(op, WAIT_CONFIRMATION, NULL);
        break;
    case READ_NEEDS_SLOTS:
        serve_with_slots(op);
        break;
    case READ_NEEDS_INDEX:
        read_op_serve_later(op);
        break;
    case READ_NEEDS_REPAIR:
        wait_for(op, WAIT_REPAIR, NULL);
        break;
    case READ_NEEDS_CHUNKS:
        serve_remotely(op, found);
        break;
    case READ_NEEDS_UNBLOCKING:
        serve_unblocked(op);
        break;
    case READ_NEEDS_WRITEBACK:
        write_back_first(op, found->cached_link ? found->cached_link : op->ino);
        break;
    case READ_COMPLETE:
        reply_found(op, found);
        break;
    }
    if (found->spans.ahead.count > 0)
        backend->read_ahead(backend->context, &found->spans.ahead);
}

/* Whether the snapshot is current is known only after the read. @may_cache: the reply may have a
 * timeout. @changes: the count of write-behind changes before the snapshot. */
static enum pending_verdict try_from(const struct read_op *op, const struct look *from,
                                     bool may_cache, uint64_t changes)
{
    const struct frontend_backend *backend = backend_of(op);
    struct frontend *f = fuse_req_userdata(op->fuse);
    struct found found;
    struct store_reader *reader = reader_for(op, from);
    look(op, reader, may_cache ? backend->lend_ns(backend->context) : 0, &found);
    found.set.is_lent = found.life.name_ns > 0 || found.offer_count > 0;
    found.set.has_them = found.error == 0;
    look_for_claims(op, reader, &found); /* first: a claim could end in between */
    enum pending_verdict verdict = backend->read_verdict(backend->context, from->store, &found.set);
    /* A write-behind change invalidates only the replies that were granted before it. */
    if (verdict == PENDING_CLEAR && found.set.is_lent &&
        backend->changes_ahead(backend->context) != changes)
        verdict = PENDING_PASSING;
    /* A write-behind change may wait for this worker's reply while it holds the lock that sync()
     * takes, so a reader thread must wait for the slots. */
    if (found.has_no_slot || (found.claimed.term && op->accepts_local))
        verdict = PENDING_TOUCHED;
    bool is_clear = verdict == PENDING_CLEAR;
    if (is_clear)
        answer(op, &found);
    kcache_end_grants(f->caches.names, found.offers, found.offer_count,
                      is_clear && !found.is_unconfirmed);
    free(found.memory);
    return verdict;
}

/* False: the request has its reply, or will get it later. */
static bool begin_own(const struct read_op *op, struct look *own)
{
    int rc = look_begin(own);
    if (rc == -EAGAIN) {
        read_op_serve_later(op);
    } else if (rc < 0) {
        log_event(LOG_WARN, "event=read_begin_failed error=%d", rc);
        fuse_reply_err(op->fuse, EIO);
    }
    return rc == 0;
}

/* False: the request has to wait. */
static bool serve_now(const struct read_op *op)
{
    const struct frontend_backend *backend = backend_of(op);
    struct worker *w = worker_self();
    enum pending_verdict verdict = PENDING_RENEW;
    bool may_cache = true;
    for (int i = 0; i < SNAPSHOTS_MAX && verdict == PENDING_RENEW; i++) {
        uint64_t changes = backend->changes_ahead(backend->context);
        may_cache &= changes % 2 == 0; /* odd while a change is being made */
        if (!begin_own(op, &w->look))
            return true;
        atomic_fetch_add(&w->lending, 1);
        verdict = try_from(op, &w->look, may_cache, changes);
        atomic_fetch_add(&w->lending, 1);
        look_end(&w->look);
        if (verdict == PENDING_PASSING) {
            may_cache = false;
            verdict = PENDING_RENEW;
        }
    }
    return verdict == PENDING_CLEAR;
}

static void serve_stale(const struct read_op *request, struct store_reader *store)
{
    struct read_op op = *request;
    struct found found;
    op.is_stale = true;
    look(&op, store, 0, &found);
    if (found.error < 0)
        reply_error(op.fuse, found.error);
    else if (op.has_attributes)
        settle_and_reply(&op, &found);
    else
        op.reply(&op, &found);
    free(found.memory);
}

void read_op_serve_stale(const struct read_op *op)
{
    struct store_reader *store = worker_self()->look.store;
    int rc = store_read_begin(store);
    if (rc < 0) {
        reply_error(op->fuse, rc);
        return;
    }
    serve_stale(op, store);
    store_read_end(store);
}

/* Serves @op without checking that the snapshot is current. */
static void serve_from(const struct read_op *op, const struct look *from)
{
    struct store_reader *reader = op->has_slots ? from->store : reader_for(op, from);
    struct found found;
    look(op, reader, 0, &found);
    look_for_claims(op, reader, &found);
    answer(op, &found);
    free(found.memory);
}

static void serve_if_current(const struct read_op *op, const struct look *from)
{
    if (try_from(op, from, false, 0) == PENDING_CLEAR)
        return;
    if (pseudo_is_on_the_way(op->fuse, op->ino)) /* a walk to .paxfs accepts any snapshot */
        serve_from(op, from);
    else
        read_op_serve_later(op);
}

/* A bound file gets no stale attributes, because an old size could misplace a later write. Nor can
 * the kernel be made to discard them: it would also discard the replies to all waiting reads, which
 * would continue with the old size and pages. An error changes nothing in the kernel. */
static bool is_file(const struct read_op *op, struct store_reader *reader)
{
    struct fs_attr attr;
    return reader && store_getattr(reader, op->ino, &attr) == 0 && !S_ISDIR(attr.mode);
}

/* Examining the caller is slow, so it is left until the answer matters. @reader is NULL if the
 * store cannot be read, as in quarantine. */
static void serve_overdue(const struct read_op *op, struct store_reader *reader)
{
    const struct frontend *f = fuse_req_userdata(op->fuse);
    pid_t caller = fuse_req_ctx(op->fuse)->pid;
    bool is_init = caller_is_init(caller);
    enum mount_target target = MOUNT_TARGET_NONE;
    if (op->overdue == OVERDUE_STALE_FOR_MOUNT_POINT ||
        (op->overdue == OVERDUE_STALE_FOR_INIT && !is_init))
        target = mount_target_of(caller, f->device_minor);
    bool is_own = target == MOUNT_TARGET_OWN && op->overdue == OVERDUE_STALE_FOR_MOUNT_POINT;
    bool is_bound_file = is_own && is_file(op, reader);
    bool is_mount_point = op->overdue == OVERDUE_STALE || (is_own && !is_bound_file);
    bool never_waits = is_mount_point || is_init;
    bool may_be_stale = reader && (is_mount_point ||
                                   (stale_read_is_monotonic(f) && !stale_read_refuses(op, reader)));
    if (may_be_stale && (never_waits || target == MOUNT_TARGET_OTHER) &&
        !stale_read_would_spread(op, reader)) {
        serve_stale(op, reader);
    } else if (never_waits || (is_bound_file && caller_only_lists(caller))) {
        fuse_reply_err(op->fuse, EIO);
    } else {
        struct read_op again = *op;
        again.overdue = OVERDUE_WAITS;
        again.is_overdue = false;
        read_op_serve_later(&again);
    }
}

/* A later wait may have outlasted the session, and only a read index waits for the next one. */
static bool needs_new_index(const struct read_op *op, struct store_reader *reader)
{
    const struct frontend_backend *backend = backend_of(op);
    if (!op->has_index)
        return op->is_passed_on;
    return op->has_old_index && backend->doubts_session &&
           backend->doubts_session(backend->context, reader);
}

/* Reader thread. Unless the request waited for a read index, the snapshot may be outdated. */
static void serve_waited(const struct read_op *op, struct store_reader *reader)
{
    const struct frontend *f = fuse_req_userdata(op->fuse);
    if (op->is_overdue && !stopped_is(f)) {
        serve_overdue(op, reader);
        return;
    }
    if (has_fallen_back(f)) {
        if (stopped_is(f) || stale_read_refuses(op, reader))
            fuse_reply_err(op->fuse, EIO);
        else
            serve_stale(op, reader);
        return;
    }
    if (needs_new_index(op, reader)) {
        read_op_serve_later(op);
        return;
    }
    struct look from;
    int rc = look_from(&from, reader, f->config.layer);
    if (rc == -EAGAIN) {
        read_op_serve_later(op);
        return;
    }
    if (rc < 0) {
        reply_error(op->fuse, rc);
        return;
    }
    if (op->has_index)
        serve_from(op, &from);
    else
        serve_if_current(op, &from);
    look_from_end(&from);
}

/* Serves @op immediately, even if the store is behind. */
static void serve_own(const struct read_op *op)
{
    struct look *own = &worker_self()->look;
    struct found found;
    if (!begin_own(op, own))
        return;
    look(op, reader_for(op, own), 0, &found);
    answer(op, &found);
    free(found.memory);
    look_end(own);
}

static void count_read(const struct read_op *op)
{
    const struct frontend_backend *backend = backend_of(op);
    /* Monitoring reads the attributes of the root directory on every walk to .paxfs. */
    bool is_monitoring = op->ino == FS_ROOT_INO && !read_op_is_lookup(op) && op->through == 0;
    if (backend->count_read && !op->accepts_local && !is_monitoring)
        backend->count_read(backend->context);
}

static void serve_new(const struct read_op *op)
{
    const struct frontend_backend *backend = backend_of(op);
    count_read(op);
    /* Checked before the snapshot is taken. The snapshot then has every completed change, except
     * for the pending ones, which the verdict covers. */
    bool has_lease = backend->read_may_begin(backend->context);
    if (has_lease && serve_now(op))
        return;
    bool is_walk = !op->accepts_local && pseudo_is_on_the_way(op->fuse, op->ino);
    /* A walk to .paxfs must not wait for a claim or an unconfirmed change of the root. */
    if (is_walk && !has_lease && !read_op_is_lookup(op))
        read_op_serve_stale(op);
    else if (((op->accepts_local && !op->is_open) || is_walk) &&
             !has_fallen_back(fuse_req_userdata(op->fuse)))
        serve_own(op);
    else
        read_op_serve_later(op);
}

void read_op_serve(const struct read_op *op)
{
    const struct frontend *f = fuse_req_userdata(op->fuse);
    struct read_op begun = *op;
    if (gauge_is_caller(f->caches.gauge, fuse_req_ctx(op->fuse)->pid)) {
        begun.is_gauge = begun.accepts_local = begun.is_written_back = true;
        serve_own(&begun);
        return;
    }
    serve_new(&begun);
}
