#include "node/host/waker.h"

#include <errno.h>
#include <poll.h>
#include <sys/eventfd.h>

#include "base/lock_order.h"

/* From libuv 1.44.2 on, uv_backend_timeout() is 0 while the backend descriptor lacks a watcher. */
enum { LIBUV_REPORTS_WATCHERS = 0x012c02 };

static void on_readable(uv_poll_t *handle, int status, int events)
{
    struct waker *w = handle->data;
    eventfd_t count;
    (void)status, (void)events;
    /* Read first, so that a write after the next line is not lost. */
    (void)eventfd_read(w->fd, &count);
    /* Acquires the writes made before each earlier wake. */
    (void)atomic_exchange(&w->is_due, false);
    w->on_wake(w->context);
}

int waker_open(struct waker *w, uv_loop_t *loop, void (*on_wake)(void *context), void *context)
{
    *w = (struct waker){.on_wake = on_wake, .context = context};
    pthread_mutex_init(&w->turn, NULL);
    lock_order_set(&w->turn, LOCK_TURN);
    pthread_mutex_lock(&w->turn);
    w->fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    int rc = w->fd < 0 ? -errno : uv_poll_init(loop, &w->handle, w->fd);
    w->handle.data = w;
    return rc ? rc : uv_poll_start(&w->handle, UV_READABLE, on_readable);
}

void waker_wake(struct waker *w)
{
    if (!atomic_exchange(&w->is_due, true))
        (void)eventfd_write(w->fd, 1);
}

void waker_sleep(struct waker *w)
{
    uv_loop_t *loop = w->handle.loop;
    struct pollfd events = {.fd = uv_backend_fd(loop), .events = POLLIN};
    int timeout_ms = uv_backend_timeout(loop);
    if (timeout_ms == 0 || uv_version() < LIBUV_REPORTS_WATCHERS)
        return;
    pthread_mutex_unlock(&w->turn);
    (void)poll(&events, 1, timeout_ms); /* after an error, libuv waits instead */
    pthread_mutex_lock(&w->turn);
    uv_update_time(loop);
}

bool waker_await_event(struct waker *w, uint64_t wait_ns)
{
    struct pollfd events = {.fd = uv_backend_fd(w->handle.loop), .events = POLLIN};
    struct timespec timeout = {.tv_nsec = (long)wait_ns};
    return wait_ns > 0 && ppoll(&events, 1, &timeout, NULL) > 0;
}

void waker_stand_in(struct waker *w, bool (*work)(void *context))
{
    bool is_done = false;
    if (pthread_mutex_trylock(&w->turn) == 0) {
        is_done = work(w->context) && uv_backend_timeout(w->handle.loop) != 0;
        pthread_mutex_unlock(&w->turn);
    }
    if (!is_done)
        waker_wake(w);
}
