#include "tests/support/tick_clock.h"

#include "base/limits.h"

enum { STEP_MS = 20 };

static void on_timer(uv_timer_t *timer)
{
    struct tick_clock *c = timer->data;
    c->is_due = true;
}

/* Runs after the sockets were read. A timer can fire twice without a read in between. */
static void on_check(uv_check_t *check)
{
    struct tick_clock *c = check->data;
    if (c->is_due && !c->is_stopped)
        c->now_ns += STEP_MS * NS_PER_MS;
    c->is_due = false;
}

void tick_clock_open(struct tick_clock *c, uv_loop_t *loop)
{
    *c = (struct tick_clock){.now_ns = 1000 * NS_PER_S}; /* 0 means "never" to the transport */
    uv_timer_init(loop, &c->timer);
    uv_check_init(loop, &c->check);
    c->timer.data = c->check.data = c;
    uv_timer_start(&c->timer, on_timer, 0, STEP_MS);
    uv_check_start(&c->check, on_check);
}

void tick_clock_close(struct tick_clock *c)
{
    uv_close((uv_handle_t *)&c->timer, NULL);
    uv_close((uv_handle_t *)&c->check, NULL);
}
