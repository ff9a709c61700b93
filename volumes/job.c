/* volumes/job.c: the handle, and the threads that bound each call.
 *
 * Without a quorum, a system call on the mount waits indefinitely, and signals do not interrupt
 * every such wait. Each call therefore runs in a thread that its caller can abandon. */
#include "volumes/volume_internal.h"

#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>
#include <unistd.h>

#include <utlist.h>

#include "base/clock.h"
#include "base/text/advice.h"

enum {
    THREADS_MAX = 1024, /* twice as many for jobs that must finish */
    RETRY_MS = 1000,
    CALLER_CHECK_MS = 250,
    MAINTAIN_MS = 30000,
};

struct volume_thread {
    struct volume_thread *prev, *next;
    struct volumes *volumes;
    struct volume_job job;
    /* Guarded by the handle's mutex. */
    struct volume_job *caller;           /* NULL once the caller has its result or has given up */
    const struct volumes_caller *client; /* may be NULL; valid only while `caller` is set */
    bool *is_answered;
    bool is_long, is_busy;
    bool is_retrying; /* the job must finish, and has failed */
};

struct volumes {
    struct volumes_config config;
    char mount[PATH_MAX];
    pthread_mutex_t mutex;
    pthread_cond_t changed;
    struct volume_thread *threads; /* in the order of their calls */
    unsigned references;           /* the owner, and each thread */
    bool is_closed;
    /* The last long job that failed after its timeout. A repeated call receives its error. */
    struct volume_job failed;
};

/* ---- the client of the calling thread ---- */

static thread_local const struct volumes_caller *current_client;

static bool is_gone(const struct volumes_caller *client)
{
    return client && client->is_gone(client->context);
}

void volumes_set_caller(const struct volumes_caller *caller)
{
    current_client = caller;
}

bool volumes_caller_is_gone(void)
{
    return is_gone(current_client);
}

/* ---- errors ---- */

int job_fail(struct volume_job *j, enum volume_code code, const char *format, ...)
{
    char text[sizeof j->error.message];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    if (j->name[0])
        volume_error_set(&j->error, code, "volume '%s': %s", j->name, text);
    else
        volume_error_set(&j->error, code, "volumes: %s", text);
    return -1;
}

int job_fail_errno(struct volume_job *j, const char *action)
{
    int error = errno;
    if (error == ENOSPC || error == EDQUOT)
        return job_fail(j, VOLUME_NO_SPACE, "cannot %s: %s; %s", action, strerror(error),
                        NO_SPACE_REMEDY);
    bool is_temporary = error == EIO || error == ENOTCONN || error == ECONNABORTED;
    return job_fail(j, is_temporary ? VOLUME_UNAVAILABLE : VOLUME_FAILED, "cannot %s: %s; %s",
                    action, strerror(error),
                    error == EACCES ? "run the command as root"
                                    : FORMATTED("see %s", COMMAND("status")));
}

static int fail_timeout(struct volume_job *j)
{
    return job_fail(j, VOLUME_UNAVAILABLE,
                    "paxfs did not respond in time, probably because this host has no quorum%s; "
                    "see %s, and try again",
                    j->is_change ? ", and the change may have taken effect, wholly or in part" : "",
                    COMMAND("status"));
}

/* ---- threads ---- */

static struct timespec deadline_after(uint32_t ms)
{
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    uint64_t ns = (uint64_t)t.tv_nsec + (uint64_t)ms * NS_PER_MS;
    return (struct timespec){.tv_sec = t.tv_sec + (time_t)(ns / NS_PER_S),
                             .tv_nsec = (long)(ns % NS_PER_S)};
}

/* Waits for *@condition, and returns it. Needs the mutex. */
static bool await(struct volumes *v, const bool *condition, uint32_t ms)
{
    struct timespec deadline = deadline_after(ms);
    while (!*condition && pthread_cond_timedwait(&v->changed, &v->mutex, &deadline) == 0)
        continue;
    return *condition;
}

/* Returns false if the handle was closed. */
static bool pause_while_open(struct volumes *v, uint32_t ms)
{
    pthread_mutex_lock(&v->mutex);
    bool is_closed = await(v, &v->is_closed, ms);
    pthread_mutex_unlock(&v->mutex);
    return !is_closed;
}

static void unlock_and_unref(struct volumes *v)
{
    bool is_last = --v->references == 0;
    pthread_cond_broadcast(&v->changed);
    pthread_mutex_unlock(&v->mutex);
    if (!is_last)
        return;
    pthread_cond_destroy(&v->changed);
    pthread_mutex_destroy(&v->mutex);
    free(v);
}

/* The thread blocks all signals, because a handler would interrupt its calls. Needs the mutex. */
static bool start_thread(struct volumes *v, void *(*run)(void *), void *argument)
{
    pthread_t thread;
    sigset_t all, previous;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &previous);
    int rc = pthread_create(&thread, NULL, run, argument);
    pthread_sigmask(SIG_SETMASK, &previous, NULL);
    if (rc != 0)
        return false;
    pthread_detach(thread);
    v->references++;
    return true;
}

/* ---- the job's side ---- */

/* Whether a caller waits for the result. Ends the wait if its client is gone. Needs the mutex. */
static bool check_caller(struct volume_thread *t)
{
    if (t->caller && is_gone(t->client)) {
        job_fail(t->caller, VOLUME_UNAVAILABLE,
                 "the caller stopped waiting before paxfs responded; see %s", COMMAND("status"));
        *t->is_answered = true;
        t->caller = NULL;
        pthread_cond_broadcast(&t->volumes->changed);
    }
    return t->caller != NULL;
}

static int check_wanted(struct volume_job *j, bool becomes_long)
{
    struct volume_thread *t = j->thread;
    pthread_mutex_lock(&t->volumes->mutex);
    bool is_wanted = check_caller(t) || t->is_long || j->must_finish;
    t->is_long |= is_wanted && becomes_long;
    pthread_mutex_unlock(&t->volumes->mutex);
    return is_wanted ? 0 : fail_timeout(j);
}

int job_check_wanted(struct volume_job *j)
{
    return check_wanted(j, false);
}

int job_begin_long(struct volume_job *j)
{
    return check_wanted(j, true);
}

void job_set_busy(struct volume_job *j, bool is_busy)
{
    pthread_mutex_lock(&j->thread->volumes->mutex);
    j->thread->is_busy = is_busy;
    pthread_mutex_unlock(&j->thread->volumes->mutex);
}

/* Returns the thread whose turn it is: @t, or an earlier change of the same volume or snapshot. */
static const struct volume_thread *first_in_line(const struct volume_thread *t)
{
    const struct volume_thread *other = t->volumes->threads;
    while (other != t && !(t->job.is_change && other->job.is_change &&
                           strcmp(t->job.name, other->job.name) == 0 &&
                           strcmp(t->job.snapshot, other->job.snapshot) == 0))
        other = other->next;
    return other;
}

/* Returns false if @stops_at_retry has ended the wait, behind a job that is being repeated. */
static bool wait_in_line(struct volume_thread *t, bool stops_at_retry)
{
    struct volumes *v = t->volumes;
    bool is_stopped = false;
    pthread_mutex_lock(&v->mutex);
    while (!is_stopped && first_in_line(t) != t && (t->caller || t->job.must_finish)) {
        is_stopped = stops_at_retry && first_in_line(t)->is_retrying;
        if (!is_stopped)
            pthread_cond_wait(&v->changed, &v->mutex);
    }
    pthread_mutex_unlock(&v->mutex);
    return !is_stopped;
}

/* After a fence, a detach is repeated until the next mount, so no caller waits behind it. */
static int await_turn(struct volume_thread *t)
{
    if (!wait_in_line(t, !t->is_retrying) && requests_check_own_fence(&t->job) < 0)
        return -1;
    (void)wait_in_line(t, false);
    return job_check_wanted(&t->job);
}

/* If the mount fell back during the job, a missing name or EROFS is not a final result. */
static int check_current(struct volume_job *j)
{
    int dir = directory_open(j->mount, ".");
    directory_close(dir);
    return dir < 0 && errno == EIO ? job_fail_errno(j, "read current data") : 0;
}

static void drop_list(struct volume_job *j)
{
    free(j->list.items);
    j->list = (struct volume_list){0};
}

static void attempt(struct volume_thread *t, int (*run)(struct volume_job *j))
{
    struct volume_job *j = &t->job;
    if (layout_find_mount(j, t->volumes->mount) < 0 || await_turn(t) < 0)
        return;
    if (j->needs_no_quorum) {
        if (run(j) < 0)
            drop_list(j);
        return;
    }
    int rc = layout_open(j) == 0 ? job_check_wanted(j) : -1;
    if (rc == 0)
        rc = room_run(j, run);
    if (rc == 0 && j->is_change && fsync(j->mount) < 0)
        rc = job_fail_errno(j, "make the change durable");
    if (check_current(j) < 0)
        rc = -1;
    layout_close(j);
    if (rc == 0) {
        j->error = (struct volume_error){.code = VOLUME_OK};
        return;
    }
    if (j->error.code == VOLUME_UNAVAILABLE && !t->is_retrying)
        (void)requests_check_own_fence(j);
    drop_list(j);
}

/* Passes the result to the caller. Returns false if the caller has given up. */
static bool answer(struct volume_thread *t)
{
    struct volumes *v = t->volumes;
    pthread_mutex_lock(&v->mutex);
    bool has_caller = check_caller(t);
    if (has_caller) {
        *t->caller = t->job;
        *t->is_answered = true;
        t->caller = NULL;
    } else {
        free(t->job.list.items);
    }
    if (!has_caller && t->is_long && t->job.error.code != VOLUME_OK)
        v->failed = t->job;
    t->job.list = (struct volume_list){0};
    pthread_cond_broadcast(&v->changed);
    pthread_mutex_unlock(&v->mutex);
    return has_caller;
}

/* Returns false if the handle was closed. */
static bool pause_before_retry(struct volume_thread *t)
{
    struct volumes *v = t->volumes;
    pthread_mutex_lock(&v->mutex);
    if (!t->is_retrying)
        pthread_cond_broadcast(&v->changed);
    t->is_retrying = true;
    pthread_mutex_unlock(&v->mutex);
    return pause_while_open(v, RETRY_MS);
}

static void *run_thread(void *thread)
{
    struct volume_thread *t = thread;
    struct volumes *v = t->volumes;
    struct volume_job *j = &t->job;
    int (*run)(struct volume_job *) = j->run;
    attempt(t, run);
    if ((!answer(t) || j->error.code != VOLUME_OK) && j->undo) {
        run = j->undo;
        j->must_finish = true;
        attempt(t, run);
    }
    while (j->must_finish &&
           (j->error.code == VOLUME_NOT_MOUNTED || j->error.code == VOLUME_UNAVAILABLE) &&
           pause_before_retry(t))
        attempt(t, run);
    pthread_mutex_lock(&v->mutex);
    DL_DELETE(v->threads, t);
    free(t);
    unlock_and_unref(v);
    return NULL;
}

/* ---- the caller's side; all static functions need the mutex ---- */

static bool has_quorum(struct volumes *v)
{
    struct volume_job probe = {0};
    struct admin_response response;
    pthread_mutex_unlock(&v->mutex);
    bool has_reply =
        layout_find_mount(&probe, v->mount) == 0 && requests_list_snapshots(&probe, &response) == 0;
    if (has_reply)
        admin_response_deinit(&response);
    pthread_mutex_lock(&v->mutex);
    return has_reply;
}

/* Returns false at the timeout. @t may have been freed as soon as *@is_answered is true. */
static bool await_until_timeout(struct volumes *v, struct volume_thread *t, const bool *is_answered)
{
    uint64_t deadline_ns = clock_now_ns() + (uint64_t)v->config.timeout_ms * NS_PER_MS;
    while (!await(v, is_answered, MIN(v->config.timeout_ms, CALLER_CHECK_MS)) && check_caller(t))
        if (clock_now_ns() >= deadline_ns)
            return false;
    return true;
}

static void await_answer(struct volumes *v, struct volume_thread *t, const bool *is_answered)
{
    while (!await_until_timeout(v, t, is_answered)) {
        bool is_long = first_in_line(t)->is_long || first_in_line(t)->is_busy;
        if ((is_long && v->config.waits_for_copies && has_quorum(v)) || *is_answered)
            continue;
        if (is_long && !v->config.waits_for_copies)
            job_fail(t->caller, VOLUME_IN_PROGRESS,
                     "its files are still being copied or deleted; try again later");
        else
            fail_timeout(t->caller);
        t->caller = NULL;
        pthread_cond_broadcast(&v->changed);
        return;
    }
}

static bool take_late_error(struct volumes *v, struct volume_job *j)
{
    if (v->failed.run != j->run || strcmp(v->failed.name, j->name) != 0 ||
        strcmp(v->failed.snapshot, j->snapshot) != 0)
        return false;
    j->error = v->failed.error;
    v->failed.run = NULL;
    return true;
}

static void start_and_await(struct volumes *v, struct volume_job *j)
{
    bool is_answered = false;
    bool has_room = v->references < (j->must_finish ? 2U : 1U) * THREADS_MAX;
    struct volume_thread *t = has_room ? malloc(sizeof *t) : NULL;
    if (t) {
        j->thread = t;
        *t = (struct volume_thread){
            .volumes = v, .job = *j, .caller = j, .is_answered = &is_answered};
        t->client = j->must_finish ? NULL : current_client;
    }
    if (!t || !start_thread(v, run_thread, t)) {
        free(t);
        job_fail(j, VOLUME_UNAVAILABLE, "too many calls are waiting, probably for a quorum; see %s",
                 COMMAND("status"));
        return;
    }
    DL_APPEND(v->threads, t);
    await_answer(v, t, &is_answered);
}

enum volume_code job_run(struct volumes *v, struct volume_job *j, struct volume_error *error)
{
    j->began_ns = clock_now_ns();
    pthread_mutex_lock(&v->mutex);
    if (j->error.code == VOLUME_OK && !take_late_error(v, j))
        start_and_await(v, j);
    pthread_mutex_unlock(&v->mutex);
    *error = j->error;
    return error->code;
}

/* ---- the handle ---- */

static void *run_maintenance(void *volumes)
{
    struct volumes *v = volumes;
    struct volume_error error, previous = {.code = VOLUME_OK};
    do {
        if (volumes_maintain(v, &error) == VOLUME_FAILED &&
            strcmp(error.message, previous.message) != 0)
            fprintf(stderr, "%s\n", error.message);
        previous = error;
    } while (pause_while_open(v, MAINTAIN_MS));
    pthread_mutex_lock(&v->mutex);
    unlock_and_unref(v);
    return NULL;
}

struct volumes *volumes_open(const struct volumes_config *config)
{
    struct volumes *v = calloc(1, sizeof *v);
    if (!v)
        return NULL;
    v->config = *config;
    if (config->timeout_ms == 0)
        v->config.timeout_ms = VOLUME_TIMEOUT_MS;
    TEXT_COPY(v->mount, config->mount ? config->mount : "");
    v->references = 1;
    pthread_condattr_t attributes;
    pthread_condattr_init(&attributes);
    pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC);
    pthread_cond_init(&v->changed, &attributes);
    pthread_condattr_destroy(&attributes);
    pthread_mutex_init(&v->mutex, NULL);
    pthread_mutex_lock(&v->mutex);
    if (config->maintains && !start_thread(v, run_maintenance, v)) {
        unlock_and_unref(v);
        return NULL;
    }
    pthread_mutex_unlock(&v->mutex);
    return v;
}

void volumes_close(struct volumes *v)
{
    if (!v)
        return;
    pthread_mutex_lock(&v->mutex);
    v->is_closed = true;
    unlock_and_unref(v);
}

enum volume_code volumes_host(struct volumes *v, struct volumes_host *host,
                              struct volume_error *error)
{
    struct volume_job j = {0};
    if (layout_find_mount(&j, v->mount) == 0 && host)
        *host = j.host;
    *error = j.error;
    return error->code;
}
