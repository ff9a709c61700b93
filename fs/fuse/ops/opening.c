#include "fs/fuse/ops/opening.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>

#include "fs/fuse/dropper.h"

static bool is_clear(struct frontend *f, enum exchange_question question, uint64_t ino)
{
    const struct exchange_wait wait = {.question = question, .ino = ino};
    return exchange_is_clear(f->config.exchange, &wait, clock_now_ns());
}

bool opening_may_be_running(struct frontend *f, uint64_t ino)
{
    return !is_clear(f, EXCHANGE_RUNS, ino) &&
           (look_attr(&worker_self()->look, ino, nullptr, 0).mode & (S_IXUSR | S_IXGRP | S_IXOTH));
}

static void ask(struct job *job, enum exchange_question question, job_fn *next)
{
    job->hosts = (struct exchange_wait){.question = question, .ino = job->ino};
    job_await_hosts(job, next);
}

static void finish_check(struct job *job)
{
    job->outcome.error = job->hosts.is_used ? ETXTBSY : 0;
    job_finish(job);
}

void opening_check_truncation(struct call *c, resume_fn *resume)
{
    ask(job_new(c, c->u.change.ino, resume), EXCHANGE_RUNS, finish_check);
}

static void resume_open(struct call *c, const struct fs_outcome *outcome)
{
    bool is_awaited = call_claim(c);
    if (is_awaited && outcome->error)
        fuse_reply_err(c->fuse, outcome->error);
    else if (is_awaited)
        read_op_repeat(&c->u.read);
    call_unref(c);
}

static void announce_open(struct job *job)
{
    if (job->hosts.is_used)
        finish_check(job);
    else
        ask(job, EXCHANGE_OPENING, job_finish);
}

void opening_serve(const struct read_op *op)
{
    struct frontend *f = fuse_req_userdata(op->fuse);
    bool writes = (op->open_flags & O_ACCMODE) != O_RDONLY || (op->open_flags & O_TRUNC);
    bool may_run = writes && opening_may_be_running(f, op->ino);
    if (!may_run && is_clear(f, EXCHANGE_OPENING, op->ino)) {
        read_op_serve(op);
        return;
    }
    struct job *job = job_new_read(op, op->ino, resume_open);
    if (!job)
        return;
    call_leave_open(job->call);
    if (may_run)
        ask(job, EXCHANGE_RUNS, announce_open);
    else
        ask(job, EXCHANGE_OPENING, job_finish);
}
