#include "fs/fuse/frontend_pages.h"

#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>

#include "base/assert.h"
#include "fs/fuse/frontend_pages_internal.h"
#include "fs/fuse/frontend_device.h"
#include "fs/fuse/cache/kernel_inodes.h"

/* A drop for another host's write waits at most this long for a pause between requests. */
#define QUIET_WAIT_NS (4 * NS_PER_MS)
#define SWEEP_WAIT_NS (100 * NS_PER_MS)

/* Work that no call waits for. */
struct task {
    struct work work; /* its key is the inode number, or 0 */
    struct frontend *frontend;
    bool (*attempt)(struct frontend *f, const struct task *task); /* false: repeat it */
    uint64_t next_ns;
    written_back_fn *done;
    uint64_t token;
};

/* ---- drops ---- */

/* True: a notification was sent. */
static bool raise_size(struct frontend *f, const struct fs_attr *attr, uint64_t epoch)
{
    pages_begin_raise(f->caches.pages, attr->ino);
    bool raises = pages_must_raise(f->caches.pages, attr, epoch, true);
    if (raises) {
        kernel_raise_size(&f->inodes, attr->ino, attr->size);
        pages_on_raised(f->caches.pages, attr, epoch);
    }
    pages_end_raise(f->caches.pages, attr->ino);
    return raises;
}

static void raise_to_reported_size(struct frontend *f, uint64_t ino)
{
    pages_begin_raise(f->caches.pages, ino);
    uint64_t size = pages_take_reported_size(f->caches.pages, ino);
    if (size > 0)
        kernel_raise_size(&f->inodes, ino, size);
    pages_end_raise(f->caches.pages, ino);
}

static void drop_all(struct frontend *f, uint64_t ino, const struct fs_attr *attr, uint64_t epoch)
{
    if (pages_begin_drop(f->caches.pages, ino, attr))
        kernel_drop_pages(&f->inodes, ino, 0, 0);
    pages_begin_raise(f->caches.pages, ino);
    if (attr && pages_must_extend(f->caches.pages, attr, epoch))
        kernel_extend(&f->inodes, ino, attr->size);
    pages_end_raise(f->caches.pages, ino);
    pages_end_drop(f->caches.pages, ino, attr, epoch);
}

/* Raising the size leaves an unread last page. If the kernel's size is still too large, that page
 * would split the read-ahead, and the part beyond the end would void the short READ. */
void drop_for_reply(struct frontend *f, const struct job *job)
{
    const struct fs_attr *attr = &job->outcome.attr;
    drop_all(f, attr->ino, attr, job->call->epoch);
    if (raise_size(f, attr, job->call->epoch))
        kernel_drop_pages(&f->inodes, attr->ino, attr->size - 1, 1);
}

static void raise_for_reply(struct frontend *f, const struct job *job)
{
    raise_size(f, &job->outcome.attr, job->call->epoch);
}

static void drop_to_write_back(struct frontend *f, const struct job *job)
{
    drop_all(f, job->work.key, NULL, 0);
}

void extend_size(struct frontend *f, const struct fs_attr *attr, uint64_t epoch)
{
    pages_begin_raise(f->caches.pages, attr->ino);
    if (pages_must_extend(f->caches.pages, attr, epoch)) {
        kernel_extend(&f->inodes, attr->ino, attr->size);
        pages_on_extended(f->caches.pages, attr->ino, attr->size);
    }
    pages_end_raise(f->caches.pages, attr->ino);
}

static void extend_for_reply(struct frontend *f, const struct job *job)
{
    extend_size(f, &job->outcome.attr, job->call->epoch);
    raise_size(f, &job->outcome.attr, job->call->epoch);
    kernel_holds(&f->inodes, job->outcome.attr.ino);
}

/* A notification makes the kernel discard the attribute replies that it is waiting for. */
static bool is_quiet(const struct frontend *f)
{
    return !device_has_request(f->config.fuse_fd) && atomic_load(&f->in_flight.for_attributes) == 0;
}

/* The reply to a waiting GETATTR may have to convey a change that is not applied yet. */
static bool is_awaited(struct frontend *f, uint64_t ino)
{
    LOCK_UNTIL_RETURN(&f->calls);
    for (const struct call *c = f->calls.waiting; c; c = c->next)
        if (c->request.run && c->u.read.is_gate && c->u.read.ino == ino)
            return true;
    return false;
}

/* ---- tasks ---- */

/* A repeat goes to the end of the queue, because the task may be waiting for a job of its file. */
static void run_task(struct work *work)
{
    struct task *task = container_of(work, struct task, work);
    struct dropper *d = &task->frontend->caches.dropper;
    if (clock_now_ns() < task->next_ns)
        nanosleep(&(struct timespec){.tv_nsec = QUIET_POLL_NS}, NULL);
    atomic_fetch_add(&d->count, 1);
    bool is_done = may_drop(task->frontend) && task->attempt(task->frontend, task);
    atomic_fetch_sub(&d->count, 1);
    task->next_ns = clock_now_ns() + QUIET_POLL_NS;
    if (is_done || !work_pool_submit(d->pool, work))
        free(task);
}

static void start_task(struct frontend *f, uint64_t ino, struct task what)
{
    struct task *task = malloc(sizeof *task);
    ASSERT(task); /* without the drop, a mapping would keep old data */
    *task = what;
    task->work = (struct work){.key = ino, .run = run_task};
    task->frontend = f;
    if (!work_pool_submit(f->caches.dropper.pool, &task->work))
        free(task);
}

static bool drop_in_background(struct frontend *f, const struct task *task)
{
    uint64_t ino = task->work.key, due_ns, now_ns = clock_now_ns();
    if (!pages_poll(f->caches.pages, ino, &due_ns))
        return true;
    if (now_ns >= due_ns && !is_awaited(f, ino) &&
        (now_ns > due_ns + QUIET_WAIT_NS || is_quiet(f))) {
        raise_to_reported_size(f, ino);
        drop_all(f, ino, NULL, 0);
    }
    return !pages_poll(f->caches.pages, ino, &due_ns);
}

void drop_soon(struct frontend *f, const struct fs_change *change)
{
    if (pages_on_change(f->caches.pages, change, clock_now_ns()))
        start_task(f, change->ino, (struct task){.attempt = drop_in_background});
}

static bool write_back(struct frontend *f, const struct task *task)
{
    drop_all(f, task->work.key, NULL, 0);
    task->done(f, task->work.key, task->token);
    return true;
}

void write_back_file(struct frontend *f, uint64_t ino, written_back_fn *done, uint64_t token)
{
    start_task(f, ino, (struct task){.attempt = write_back, .done = done, .token = token});
}

/* ---- sweeps ---- */

void sweep_await_quiet(const struct frontend *f)
{
    uint64_t until_ns = clock_now_ns() + SWEEP_WAIT_NS;
    while (!is_quiet(f) && clock_now_ns() < until_ns)
        nanosleep(&(struct timespec){.tv_nsec = NS_PER_MS}, NULL);
}

bool sweep_must_drop(void *frontend, uint64_t ino)
{
    struct frontend *f = frontend;
    if (!pages_on_sweep(f->caches.pages, ino, PAGES_DROP))
        return false;
    raise_to_reported_size(f, ino);
    return true;
}

bool sweep_must_probe(struct frontend *f, uint64_t ino)
{
    return !is_awaited(f, ino) && pages_on_sweep(f->caches.pages, ino, PAGES_PROBE);
}

void sweep_tick(struct frontend *f)
{
    uint32_t ended = atomic_load(&f->caches.ended_sweeps); /* before the checks */
    if (!notify_is_sweeping(f->inodes.notify) && is_quiet(f))
        pages_on_settled(f->caches.pages, ended);
}

/* ---- threads ---- */

static void finish(struct job *job)
{
    request_set_wait(&job->call->request, WAIT_NONE);
    job->resume(job->call, &job->outcome);
    if (job->is_used)
        atomic_store(job->is_used, false);
}

static void run_job(struct work *work)
{
    struct job *job = container_of(work, struct job, work);
    struct frontend *f = job->call->frontend;
    job->drop(f, job);
    atomic_fetch_sub(&f->caches.dropper.count, 1);
    int rc = queue_push(&f->caches.dropper.resumes, &job->item, 0);
    ASSERT(rc == 0); /* the queue is closed after the pool has ended */
}

void submit_job(uint64_t ino, struct job what)
{
    what.work = (struct work){.key = ino, .run = run_job};
    struct dropper *d = &what.call->frontend->caches.dropper;
    struct job *job = malloc(sizeof *job);
    if (job)
        *job = what;
    request_set_wait(&what.call->request, WAIT_PAGES);
    atomic_fetch_add(&d->count, 1);
    if (job && work_pool_submit(d->pool, &job->work))
        return;
    atomic_fetch_sub(&d->count, 1);
    free(job);
    if (what.ends_write)
        pages_end_write(what.call->frontend->caches.pages, ino, false);
    finish(&what);
}

bool push_resume(struct job what)
{
    struct frontend *f = what.call->frontend;
    struct job *job = malloc(sizeof *job);
    ASSERT(job); /* the call would wait forever, or continue with old data */
    *job = what;
    frontend_ref(f); /* another thread can end the call immediately */
    int rc = queue_push(&f->caches.dropper.resumes, &job->item, 0);
    frontend_unref(f);
    if (rc < 0)
        free(job);
    return rc == 0;
}

static void *drop_main(void *context)
{
    struct frontend *f = context;
    struct dropper *d = &f->caches.dropper;
    frontend_thread_leave_files(f);
    work_pool_run(d->pool);
    queue_close(&d->resumes);
    frontend_thread_ends(f);
    return NULL;
}

static void *resume_main(void *context)
{
    struct frontend *f = context;
    struct queue_item *item;
    while ((item = queue_take_one_wait(&f->caches.dropper.resumes))) {
        struct job *job = container_of(item, struct job, item);
        if (!job->continues || !job->continues(f, job))
            finish(job);
        free(job);
    }
    frontend_thread_ends(f);
    return NULL;
}

int dropper_start(struct frontend *f)
{
    int rc = frontend_thread_start(f, drop_main);
    return rc < 0 ? rc : frontend_thread_start(f, resume_main);
}

/* ---- reads ---- */

static void hold_read(const struct read_op *op, uint64_t ino, struct job job)
{
    job.call = call_new_read(op);
    if (job.call && call_wait(job.call))
        submit_job(ino, job);
}

/* A stale reply is recorded again, because this thread may be preempted before it sends it. */
static void send_attributes(const struct read_op *op, const struct found *found)
{
    const struct frontend *f = fuse_req_userdata(op->fuse);
    bool overtakes = op->is_overdue && op->is_stale;
    if (overtakes)
        pages_on_stale_reply(f->caches.pages, &found->u.attr, clock_now_ns());
    op->reply(op, found);
    if (overtakes)
        pages_on_stale_reply(f->caches.pages, &found->u.attr, clock_now_ns());
}

static void resume_reply(struct call *c, const struct fs_outcome *outcome)
{
    if (call_claim(c))
        send_attributes(&c->u.read, &(struct found){.u.attr = outcome->attr});
    call_unref(c);
}

/* Any notification makes the kernel discard the reply, but stat still returns its contents.
 * Measured gain: 12 WRITE requests instead of 2,050 for 8 MiB and a stat after a partial msync. */
static void reply_keeping_pages(struct frontend *f, const struct read_op *op,
                                const struct fs_attr *attr)
{
    if (pages_must_extend(f->caches.pages, attr, op->epoch) ||
        pages_must_raise(f->caches.pages, attr, op->epoch, true)) {
        hold_read(
            op, attr->ino,
            (struct job){.drop = extend_for_reply, .resume = resume_reply, .outcome.attr = *attr});
        return;
    }
    kernel_holds(&f->inodes, attr->ino);
    send_attributes(op, &(struct found){.u.attr = *attr});
}

/* If the kernel has applied a stale reply since @op was sent, it will discard the reply to @op.
 * Notifications convey everything but a smaller size, for which the call must be repeated. */
static bool reply_if_overtaken(struct frontend *f, const struct read_op *op,
                               const struct fs_attr *attr)
{
    uint64_t stale_size;
    if (!op->is_for_read || op->is_stale ||
        !pages_is_overtaken(f->caches.pages, attr->ino, op->arrived_ns, &stale_size))
        return false;
    if (attr->size < stale_size || !may_drop(f))
        fuse_reply_err(op->fuse, EINTR);
    else
        hold_read(
            op, attr->ino,
            (struct job){.drop = drop_for_reply, .resume = resume_reply, .outcome.attr = *attr});
    return true;
}

/* The workers may not yet have read all the requests whose replies are void. */
void frontend_on_late_recall(struct frontend *f)
{
    atomic_store(&f->caches.void_until_ns, clock_now_ns() + PAGES_APPLY_NS);
}

/* A read whose reply is void would continue with the old pages, so they are dropped first. The
 * table records no smaller size, so the next reply conveys a truncation. A stale reply is exempt,
 * because a drop can wait for the quorum. */
static bool reply_if_void(struct frontend *f, const struct read_op *op, const struct fs_attr *attr)
{
    if (!op->is_for_read || op->is_stale || !may_drop(f) ||
        op->arrived_ns >= atomic_load(&f->caches.void_until_ns) ||
        !pages_is_invalidated(f->caches.pages, attr->ino, op->arrived_ns) ||
        !pages_depend_on_reply(f->caches.pages, attr))
        return false;
    hold_read(op, attr->ino,
              (struct job){.drop = drop_for_reply, .resume = resume_reply, .outcome.attr = *attr});
    return true;
}

void reply_after_drop(const struct read_op *op, const struct found *found)
{
    struct frontend *f = fuse_req_userdata(op->fuse);
    const struct fs_attr *attr = &found->u.attr;
    if (reply_if_overtaken(f, op, attr) || reply_if_void(f, op, attr))
        return;
    enum pages_verdict verdict = PAGES_REPLY;
    bool raises = S_ISREG(attr->mode) && op->is_gate && may_drop(f) &&
                  pages_must_raise(f->caches.pages, attr, op->epoch, op->is_written_back);
    if (S_ISREG(attr->mode) && !found->needs_alias)
        verdict = pages_on_reply(f->caches.pages, attr, op->epoch,
                                 op->is_for_read ? PAGES_FOR_READ : PAGES_FOR_OTHER,
                                 fuse_req_ctx(op->fuse)->pid, clock_now_ns());
    if (raises && (verdict == PAGES_REPLY || verdict == PAGES_REPLY_UNCACHED))
        hold_read(
            op, attr->ino,
            (struct job){.drop = raise_for_reply, .resume = resume_reply, .outcome.attr = *attr});
    else if (verdict == PAGES_REPLY)
        send_attributes(op, found);
    else if (verdict == PAGES_REPLY_UNCACHED || !may_drop(f))
        send_attributes(op, &(struct found){.u.attr = *attr});
    else if (verdict == PAGES_KEEP)
        reply_keeping_pages(f, op, attr);
    else
        hold_read(
            op, attr->ino,
            (struct job){.drop = drop_for_reply, .resume = resume_reply, .outcome.attr = *attr});
}

bool has_dirty_pages(const struct read_op *op)
{
    const struct frontend *f = fuse_req_userdata(op->fuse);
    return !op->is_written_back && pages_may_be_dirty(f->caches.pages, op->ino);
}

void write_back_first(const struct read_op *op, resume_fn *resume)
{
    hold_read(op, op->ino, (struct job){.drop = drop_to_write_back, .resume = resume});
}

/* ---- locks ---- */

static void drop_for_lock(struct frontend *f, const struct job *job)
{
    if (pages_doubt_size(f->caches.pages, job->work.key))
        kernel_holds(&f->inodes, job->work.key);
    drop_all(f, job->outcome.attr.ino, &job->outcome.attr, job->call->epoch);
    raise_size(f, &job->outcome.attr, job->call->epoch);
    pages_end_refresh(f->caches.pages, job->work.key, job->change);
}

void wait_to_retry(struct frontend *f, const struct job *job)
{
    (void)f;
    (void)job;
    nanosleep(&(struct timespec){.tv_nsec = NS_PER_MS}, NULL);
}

static int read_attr(const struct frontend *f, uint64_t ino, struct fs_attr *attr)
{
    struct look look;
    int rc = look_init(&look, f->config.store, f->config.layer);
    if (rc == 0)
        rc = look_begin(&look);
    if (rc == 0) {
        rc = store_getattr(look.both, ino, attr);
        look_end(&look);
    }
    look_deinit(&look);
    return rc;
}

bool is_left_open(struct frontend *f, struct call *c)
{
    LOCK_UNTIL_RETURN(&f->calls);
    c->awaits_gate = f->kernel.can_repeat && !may_drop(f);
    return c->awaits_gate;
}

/* The store has every change before the grant, so this read needs no quorum. */
static bool plan_lock(struct frontend *f, struct job *job)
{
    struct call *c = job->call;
    struct job next = {.drop = drop_for_lock, .resume = job->resume, .call = c};
    if (!atomic_load(&c->is_claimable))
        return false;
    c->epoch = pages_epoch(f->caches.pages);
    next.change = pages_begin_refresh(f->caches.pages, c->u.lock.ino);
    atomic_fetch_add(&f->caches.dropper.count, 1); /* delays a pause until the job is counted */
    int rc = is_left_open(f, c) ? -EAGAIN : read_attr(f, c->u.lock.ino, &next.outcome.attr);
    bool continues = rc == 0 || rc == -EAGAIN;
    if (continues)
        submit_job(c->u.lock.ino, rc == 0 ? next : *job);
    atomic_fetch_sub(&f->caches.dropper.count, 1);
    return continues;
}

/* The granting thread may hold the write buffer's lock, so another one reads the attributes. */
bool hold_lock(struct call *c, resume_fn *resume)
{
    if (!pages_need_refresh(c->frontend->caches.pages, c->u.lock.ino))
        return false;
    request_set_wait(&c->request, WAIT_PAGES);
    return push_resume((struct job){.drop = wait_to_retry,
                                    .continues = plan_lock,
                                    .resume = resume,
                                    .call = c,
                                    .outcome.error = EIO});
}
