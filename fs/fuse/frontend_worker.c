#include <errno.h>
#include <signal.h>

#include "base/assert.h"
#include "base/limits.h"
#include "base/wait.h"
#include "fs/fuse/frontend_internal.h"

#define PARKED_LOOK_NS (10 * NS_PER_MS) /* how long an end of the pause may go unnoticed */

/* libfuse hands no thread context to its callbacks. */
static thread_local struct worker *self;

struct worker *worker_self(void)
{
    ASSERT(self);
    return self;
}

uint64_t call_number(const struct frontend *f)
{
    return f->calls_from | worker_self()->asked.unique;
}

bool worker_refuses_change(void)
{
    const struct worker *w = worker_self();
    return has_fallen_back(w->frontend) && !w->asked.is_repeat && !w->asked.is_written_back;
}

static void on_wake(int signal_number)
{
    (void)signal_number; /* that it came is all: read() ends with EINTR */
}

/* A signal wakes a worker that waits in a read of the device. (Not pthread_cancel, whose unwinding
 * the address sanitizer does not survive.) */
void worker_begin(struct worker *w)
{
    self = w;
    struct sigaction action = {.sa_handler = on_wake}; /* no SA_RESTART */
    sigaction(SIGUSR1, &action, NULL);
    sigset_t wake;
    sigemptyset(&wake);
    sigaddset(&wake, SIGUSR1);
    pthread_sigmask(SIG_UNBLOCK, &wake, NULL);
}

bool frontend_thread_begins(struct frontend *f)
{
    pthread_mutex_lock(&f->threads.lock);
    bool begins = !atomic_load(&f->stopping);
    f->threads.count += begins;
    pthread_mutex_unlock(&f->threads.lock);
    if (begins)
        frontend_ref(f);
    return begins;
}

void frontend_thread_ends(struct frontend *f)
{
    pthread_mutex_lock(&f->threads.lock);
    f->threads.count--;
    pthread_cond_signal(&f->threads.ended);
    pthread_mutex_unlock(&f->threads.lock);
    frontend_unref(f);
}

int frontend_thread_start(struct frontend *f, void *(*run)(void *frontend))
{
    pthread_t thread;
    if (!frontend_thread_begins(f))
        return -ECANCELED;
    int rc = -pthread_create(&thread, NULL, run, f);
    if (rc < 0)
        frontend_thread_ends(f);
    else
        pthread_detach(thread);
    return rc;
}

void frontend_thread_leave_files(struct frontend *f)
{
    notify_leave_files(fuse_session_fd(f->session));
    LOCK_UNTIL_RETURN(&f->threads);
    f->threads.without_files++;
    pthread_cond_broadcast(&f->threads.ended);
}

void frontend_threads_await_files(struct frontend *f, uint32_t count)
{
    LOCK_UNTIL_RETURN(&f->threads);
    while (f->threads.without_files < count)
        pthread_cond_wait(&f->threads.ended, &f->threads.lock);
}

void worker_wake(struct worker *w)
{
    struct frontend *f = w->frontend;
    LOCK_UNTIL_RETURN(&f->threads); /* it is joined only once it has ended */
    if (!w->ended)
        pthread_kill(w->thread, SIGUSR1);
}

void worker_park(struct worker *w)
{
    struct frontend *f = w->frontend;
    LOCK_UNTIL_RETURN(&f->threads);
    f->threads.parked++;
    while ((atomic_load(&f->threads.is_paused) || f->threads.has_repeats) &&
           !atomic_load(&f->stopping)) {
        struct timespec until = wait_deadline(PARKED_LOOK_NS);
        (void)wait_until(&f->threads.resumed, &f->threads.lock, &until);
    }
    f->threads.parked--;
}

bool workers_park(struct frontend *f)
{
    pthread_mutex_lock(&f->threads.lock);
    bool are_parked = f->threads.parked == f->worker_count;
    pthread_mutex_unlock(&f->threads.lock);
    for (uint32_t i = 0; !are_parked && i < f->worker_count; i++)
        worker_wake(&f->workers[i]);
    return are_parked;
}
