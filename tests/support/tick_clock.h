/* tests/support/tick_clock.h: a clock that advances only while an event loop runs.
 *
 * It advances by one transport tick at a time, and the loop reads its sockets between any two
 * steps. A test process that waits for the processor therefore does not look like a silent peer.
 * To use it, a test program wraps clock_now_ns(). */
#ifndef TESTS_SUPPORT_TICK_CLOCK_H
#define TESTS_SUPPORT_TICK_CLOCK_H

#include <stdint.h>
#include <uv.h>

struct tick_clock {
    uint64_t now_ns;
    bool is_stopped; /* set by a test, so that several events happen at the same time */
    bool is_due;
    uv_timer_t timer;
    uv_check_t check;
};

void tick_clock_open(struct tick_clock *c, uv_loop_t *loop);
/* The loop must run once more before @c is freed. */
void tick_clock_close(struct tick_clock *c);

#endif
