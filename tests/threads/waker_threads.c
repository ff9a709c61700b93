/* tests/threads/waker_threads.c: a ThreadSanitizer test in which threads post work and wake the
 * loop. Each thread waits until the loop has taken its work, so a lost wakeup hangs the test.
 * Every other time it tries to stand in for the loop, whose state only the waker protects. */
#include <pthread.h>
#include <semaphore.h>
#include <stdio.h>
#include <unistd.h>

#include "base/assert.h"
#include "node/host/waker.h"

enum { THREADS = 3, ROUNDS = 10000, LIMIT_S = 300 };

struct sender {
    pthread_t thread;
    _Atomic bool has_posted;
    sem_t taken;
};

static struct waker waker;
static struct sender senders[THREADS];

static int taken, stand_ins; /* the loop's */

static bool stand_in(void *context);

static void *send_all(void *argument)
{
    struct sender *s = argument;
    for (int i = 0; i < ROUNDS; i++) {
        atomic_store_explicit(&s->has_posted, true, memory_order_relaxed);
        if (i % 2)
            waker_wake(&waker);
        else
            waker_stand_in(&waker, stand_in);
        ASSERT(sem_wait(&s->taken) == 0);
    }
    return NULL;
}

static void on_wake(void *context)
{
    (void)context;
    for (int i = 0; i < THREADS; i++) {
        if (!atomic_exchange_explicit(&senders[i].has_posted, false, memory_order_relaxed))
            continue;
        taken++;
        ASSERT(sem_post(&senders[i].taken) == 0);
    }
}

/* Sometimes it leaves the work to the loop. */
static bool stand_in(void *context)
{
    if (++stand_ins % 4 == 0)
        return false;
    on_wake(context);
    return taken < THREADS * ROUNDS;
}

static void on_prepare(uv_prepare_t *handle)
{
    if (taken < THREADS * ROUNDS)
        waker_sleep(&waker);
    if (taken < THREADS * ROUNDS)
        return;
    uv_close((uv_handle_t *)handle, NULL);
    uv_close((uv_handle_t *)&waker.handle, NULL);
}

int main(void)
{
    uv_loop_t loop;
    uv_prepare_t prepare;
    alarm(LIMIT_S);
    ASSERT(uv_loop_init(&loop) == 0);
    ASSERT(waker_open(&waker, &loop, on_wake, NULL) == 0);
    ASSERT(uv_prepare_init(&loop, &prepare) == 0 && uv_prepare_start(&prepare, on_prepare) == 0);
    for (int i = 0; i < THREADS; i++) {
        ASSERT(sem_init(&senders[i].taken, 0, 0) == 0);
        ASSERT(pthread_create(&senders[i].thread, NULL, send_all, &senders[i]) == 0);
    }
    ASSERT(uv_run(&loop, UV_RUN_DEFAULT) == 0);
    for (int i = 0; i < THREADS; i++)
        ASSERT(pthread_join(senders[i].thread, NULL) == 0);
    ASSERT(uv_loop_close(&loop) == 0);
    waker_wake(&waker); /* a delayed thread may wake a closed loop */
    printf("%d taken, %d stand-ins\n", taken, stand_ins);
    return 0;
}
