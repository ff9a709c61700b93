#include "fs/fuse/dropper.h"

#include <stdlib.h>
#include <time.h>

#include "base/assert.h"
#include "fs/fuse/cache/kernel_inodes.h"
#include "fs/fuse/system/gauge.h"

bool drop_pages(struct frontend *f, uint64_t ino, uint64_t from, uint64_t to)
{
    bool reaches_end = to > INT64_MAX;
    if (from >= to || !pages_begin_drop(f->caches.pages, ino, from == 0 && reaches_end))
        return kernel_holds(&f->inodes, ino);
    bool is_held = kernel_drop_pages(&f->inodes, ino, from, reaches_end ? 0 : to - from);
    pages_end_drop(f->caches.pages, ino);
    return is_held;
}

void dropper_sleep(uint64_t ns)
{
    nanosleep(&(struct timespec){.tv_nsec = (long)ns}, nullptr);
}

void dropper_tell_hosts(struct frontend *f)
{
    struct dropper *d = &f->caches.dropper;
    if (exchange_is_owing(f->config.exchange) && !atomic_exchange(&d->is_telling, true))
        (void)queue_push(&d->resumes, &d->telling, 0); /* it is closed after the pool has ended */
}

/* ---- tasks ---- */

struct task {
    struct work work; /* its key is the inode number, or 0 */
    struct frontend *frontend;
    bool writes_back;
    task_fn *run;
    uint64_t token;
};

/* A repeat goes to the end of the queue, so that the jobs of its file need not wait for it. The
 * count is raised first, so that no pause begins after the check. */
static void run_task(struct work *work)
{
    struct task *task = container_of(work, struct task, work);
    struct frontend *f = task->frontend;
    struct dropper *d = &f->caches.dropper;
    d->count++;
    bool may_run = may_drop(f) && (task->writes_back || d->is_current);
    if (may_run && task->writes_back)
        drop_pages(f, work->key, 0, UINT64_MAX);
    if (may_run && task->run)
        task->run(f, work->key, task->token);
    d->count--;
    if (!may_run)
        dropper_sleep(NS_PER_MS / 4);
    if (may_run || !work_pool_submit(d->pool, work))
        free(task);
}

static void start_task(uint64_t ino, struct task what)
{
    struct task *task = malloc(sizeof *task);
    ASSERT(task); /* without the drop, a mapping would keep old data */
    *task = what;
    task->work = (struct work){.key = ino, .run = run_task};
    if (!work_pool_submit(what.frontend->caches.dropper.pool, &task->work))
        free(task);
}

void dropper_start_task(struct frontend *f, uint64_t ino, task_fn *run, uint64_t token)
{
    start_task(ino, (struct task){.frontend = f, .run = run, .token = token});
}

void write_back_file(struct frontend *f, uint64_t ino, task_fn *done, uint64_t token)
{
    start_task(ino, (struct task){.frontend = f, .writes_back = true, .run = done, .token = token});
}

/* ---- jobs ---- */

struct job *job_new(struct call *c, uint64_t ino, resume_fn *resume)
{
    struct job *job = malloc(sizeof *job);
    ASSERT(job); /* the call would wait forever, or continue with old data */
    *job = (struct job){.call = c, .resume = resume, .ino = ino};
    return job;
}

struct job *job_new_read(const struct read_op *op, uint64_t ino, resume_fn *resume)
{
    struct call *c = call_new_read(op);
    if (!c)
        return nullptr;
    c->since_ns = op->since_ns;
    return call_wait(c) ? job_new(c, ino, resume) : nullptr;
}

void job_finish(struct job *job)
{
    struct frontend *f = job->call->frontend;
    frontend_ref(f); /* the place of the kept outcome is in it */
    request_set_wait(&job->call->request, WAIT_NONE);
    job->resume(job->call, &job->outcome);
    if (job->is_used)
        *job->is_used = false;
    frontend_unref(f);
    free(job);
}

void job_continue(struct job *job, job_fn *next)
{
    struct frontend *f = job->call->frontend;
    job->next = next;
    frontend_ref(f); /* another thread can end the call immediately */
    if (queue_push(&f->caches.dropper.resumes, &job->item, 0) < 0)
        next(job);
    frontend_unref(f);
}

static void run_job(struct work *work)
{
    struct job *job = container_of(work, struct job, work);
    job->drop(job);
    job->call->frontend->caches.dropper.count--;
    job_continue(job, job->next);
}

void job_drop(struct job *job, uint64_t key, job_fn *drop, job_fn *next)
{
    struct frontend *f = job->call->frontend;
    job->work = (struct work){.key = key, .run = run_job};
    job->drop = drop;
    job->next = next;
    request_set_wait(&job->call->request, WAIT_PAGES);
    frontend_ref(f);
    f->caches.dropper.count++;
    if (!work_pool_submit(f->caches.dropper.pool, &job->work)) {
        f->caches.dropper.count--;
        next(job);
    }
    frontend_unref(f);
}

static void on_hosts_done(struct exchange_wait *wait)
{
    struct job *job = container_of(wait, struct job, hosts);
    job_continue(job, job->next);
}

void job_await_hosts(struct job *job, job_fn *next)
{
    job->next = next;
    job->hosts.done = on_hosts_done;
    request_set_wait(&job->call->request, WAIT_HOSTS);
    exchange_await(job->call->frontend->config.exchange, &job->hosts, clock_now_ns());
}

static void take_turn(struct job *job)
{
    job->resume(job->call, nullptr);
    free(job);
}

void resume_overlaps(struct overlap *ready)
{
    for (struct overlap *next; ready; ready = next) {
        struct call *c = container_of(ready, struct call, overlap);
        next = ready->next_ready;
        job_continue(job_new(c, ready->ino, c->on_turn), take_turn);
    }
}

/* ---- threads ---- */

static void *drop_main(void *context)
{
    struct frontend *f = context;
    struct dropper *d = &f->caches.dropper;
    frontend_thread_leave_files(f);
    work_pool_run(d->pool);
    for (struct doubt_wait *w = doubts_close(f->caches.doubts), *next; w; w = next) {
        struct job *job = container_of(w, struct job, doubt);
        next = w->next;
        job_continue(job, job->next);
    }
    queue_close(&d->resumes);
    gauge_close(f->caches.gauge);
    frontend_thread_ends(f);
    return nullptr;
}

static void *resume_main(void *context)
{
    struct frontend *f = context;
    struct dropper *d = &f->caches.dropper;
    struct queue_item *item;
    while ((item = queue_take_one_wait(&d->resumes))) {
        if (item == &d->telling) {
            d->is_telling = false;
            exchange_on_settled(f->config.exchange);
        } else {
            struct job *job = container_of(item, struct job, item);
            job->next(job);
        }
    }
    frontend_thread_ends(f);
    return nullptr;
}

int dropper_start(struct frontend *f)
{
    int rc = frontend_thread_start(f, drop_main);
    return rc < 0 ? rc : frontend_thread_start(f, resume_main);
}
