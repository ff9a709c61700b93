#include "fs/fuse/uncached.h"

#include <errno.h>
#include <stdint.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/log.h"
#include "fs/command.h"
#include "fs/fuse/frontend_call.h"
#include "fs/fuse/kernel_inodes.h"

struct uncached {
    struct queue drops;   /* for the thread that drops pages */
    struct queue dropped; /* for the one that goes on */
};

struct drop {
    struct uncached_job job;
    struct call *call;
    uint64_t ino, offset, size;
    uncached_then_fn *then;
    bool has_outcome;
    struct fs_outcome outcome;
};

/* Only writes past the page cache say whose locks they respect. */
bool uncached_is_direct(const struct fs_command *command)
{
    return command->op == FS_WRITE && command->lock.owner != 0;
}

bool uncached_is(const struct frontend *f, const struct fs_command *command)
{
    return !f->maps_direct && uncached_is_direct(command);
}

bool uncached_run(struct frontend *f, struct uncached_job *job)
{
    return queue_push(&f->uncached->drops, &job->item, 0) == 0;
}

static void drop(struct uncached_job *job)
{
    const struct drop *d = container_of(job, struct drop, job);
    struct frontend *f = d->call->frontend;
    kernel_drop_pages(f, d->ino, d->offset, d->size);
    int rc = queue_push(&f->uncached->dropped, &job->item, 0);
    ASSERT(rc == 0); /* this thread closes it */
}

void uncached_drop(struct call *c, uint64_t ino, uint64_t offset, uint64_t size,
                   const struct fs_outcome *outcome, uncached_then_fn *then)
{
    struct drop *d = calloc(1, sizeof *d);
    if (d) {
        *d = (struct drop){.call = c, .ino = ino, .offset = offset, .size = size, .then = then};
        d->job.run = drop;
        d->has_outcome = outcome != NULL;
        if (outcome)
            d->outcome = *outcome;
        if (uncached_run(c->frontend, &d->job))
            return;
        free(d);
    } else {
        log_event(LOG_WARN, "event=pages_left ino=%lu", ino);
    }
    then(c, outcome);
}

/* Ends when the kernel lets it; without the files of the daemon, which others need to go on. */
static void *drop_main(void *context)
{
    struct frontend *f = context;
    struct queue_item *item;
    notify_leave_files(fuse_session_fd(f->session));
    while ((item = queue_take_one_wait(&f->uncached->drops))) {
        struct uncached_job *job = container_of(item, struct uncached_job, item);
        job->run(job);
    }
    queue_close(&f->uncached->dropped);
    frontend_thread_ends(f);
    return NULL;
}

static void *then_main(void *context)
{
    struct frontend *f = context;
    struct queue_item *item;
    while ((item = queue_take_one_wait(&f->uncached->dropped))) {
        struct drop *d = container_of(item, struct drop, job.item);
        d->then(d->call, d->has_outcome ? &d->outcome : NULL);
        free(d);
    }
    frontend_thread_ends(f);
    return NULL;
}

static int start_thread(struct frontend *f, void *(*run)(void *context))
{
    pthread_t thread;
    (void)frontend_thread_begins(f);
    int rc = -pthread_create(&thread, NULL, run, f);
    if (rc < 0)
        frontend_thread_ends(f);
    else
        pthread_detach(thread);
    return rc;
}

int uncached_start(struct frontend *f)
{
    f->uncached = calloc(1, sizeof *f->uncached);
    if (!f->uncached)
        return -ENOMEM;
    /* Not more than calls that wait. */
    queue_init(&f->uncached->drops, SIZE_MAX, SIZE_MAX);
    queue_init(&f->uncached->dropped, SIZE_MAX, SIZE_MAX);
    int rc = start_thread(f, drop_main);
    return rc < 0 ? rc : start_thread(f, then_main);
}

void uncached_stop(struct frontend *f)
{
    if (f->uncached)
        queue_close(&f->uncached->drops);
}

void uncached_free(struct uncached *u)
{
    if (!u)
        return;
    queue_deinit(&u->drops);
    queue_deinit(&u->dropped);
    free(u);
}
