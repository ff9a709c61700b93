/* node/host/waker.h: lets other threads wake the loop, like uv_async_t.
 *
 * Before libuv 1.45 (Debian 12 has an older version), uv_async_t makes the loop spin until the
 * waking thread has returned from its write(). That thread has often just been preempted by the
 * loop, so this module uses an eventfd directly. A pipe, pinning the daemon to a core, and spinning
 * while a change waits for a majority are no faster.
 *
 * Waking the loop costs more than the little work that one small change gives it. While the loop
 * sleeps, another thread may therefore *stand in* and do that work itself. A mutex, which the loop
 * holds at all other times, ensures that only one thread at a time acts as the loop thread.
 * The log thread stands in too, so that work must never wait for the log or the store.
 *
 * Measured gain (bench/beside on a follower of three hosts): without standing in, creates and
 * synced appends are 9 % slower, SQLite 14 %, and renames 17 %. */
#ifndef NODE_WAKER_H
#define NODE_WAKER_H

#include <pthread.h>
#include <stdatomic.h>
#include <uv.h>

struct waker {
    uv_poll_t handle;
    int fd;
    _Atomic bool is_due; /* a call of on_wake() is pending */
    void (*on_wake)(void *context);
    void *context;
    pthread_mutex_t turn; /* held by the thread that acts as the loop */
};

/* Loop thread. Returns 0 or -errno. The handle is closed with the other handles of @loop. The
 * descriptor stays open until the process exits, because a stuck thread may wake a loop that has
 * ended. */
int waker_open(struct waker *w, uv_loop_t *loop, void (*on_wake)(void *context), void *context);
/* Makes the loop run on_wake() after this call has begun. Calls are coalesced. Any thread. */
void waker_wake(struct waker *w);
/* Loop thread, from a uv_prepare_t: waits for the next event or timer, which libuv then handles.
 * Other threads can stand in only during this call. */
void waker_sleep(struct waker *w);
/* Loop thread: waits up to @wait_ns, which is too short for libuv's timers, until the loop has an
 * event for its next turn. Returns false if there is none, or if @wait_ns is 0. */
bool waker_await_event(struct waker *w, uint64_t wait_ns);
/* Calls @work on this thread in place of the sleeping loop. Wakes the loop if it is not asleep, or
 * if @work returns false or leaves libuv something to do. The caller must hold no lock. */
void waker_stand_in(struct waker *w, bool (*work)(void *context));

#endif
