/* node/host/waker.h: other threads wake the loop.
 *
 * As uv_async_t does. But before libuv 1.45, which Debian 12 lacks, the loop then spins until the
 * waking thread has returned from its write(); and that thread has often just had to give its
 * processor to the loop. */
#ifndef NODE_WAKER_H
#define NODE_WAKER_H

#include <stdatomic.h>
#include <stdbool.h>
#include <uv.h>

struct waker {
    uv_poll_t handle;
    int fd;
    _Atomic bool is_due; /* the loop will run on_wake() after now */
    void (*on_wake)(void *context);
    void *context;
};

/* 0 or -errno. The handle is closed with all others of @loop; the descriptor lasts as long as the
 * program, for threads that hang may wake a loop that has ended. */
int waker_open(struct waker *w, uv_loop_t *loop, void (*on_wake)(void *context), void *context);
/* Any thread. The loop runs on_wake() after this call has begun, once for many calls. */
void waker_wake(struct waker *w);

#endif
