#include "node/members/founding.h"

#include <stdlib.h>
#include <utlist.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/level.h"
#include "node/host/operator.h"
#include "node/host/room.h"
#include "state/choice.h"

#define WAIT_NS (5 * NS_PER_S)

struct waiting_request {
    struct waiting_request *next;
    founding_handler handle;
    void *part;
    uint32_t level;
    struct admin_request *request;
    msgpack_sbuffer params;
};

void founding_init(struct founding *f, struct levels *levels)
{
    f->levels = levels;
    /* The file with the choice is removed only above feature level 1. */
    f->is_new = choice_read(levels->host->state_dir) != CHOICE_NONE;
}

static bool can_raise(const struct founding *f)
{
    const struct host *h = f->levels->host;
    return f->is_new && h->driver && h->stop_phase == STOP_NOT && !room_is_paused(h) &&
           levels_now(h) == LEVEL_FIRST && levels_can_rise(h);
}

static bool must_wait(struct founding *f)
{
    if (!can_raise(f))
        return false;
    if (f->until_ns == 0)
        f->until_ns = clock_now_ns() + WAIT_NS;
    return clock_now_ns() < f->until_ns;
}

static void serve(const struct founding *f, const struct waiting_request *w,
                  const msgpack_object *params)
{
    if (w->level == 0 || !operator_refuses(f->levels->host, w->request, w->level))
        w->handle(w->part, w->request, params);
}

static void resume(const struct founding *f, struct waiting_request *w)
{
    msgpack_unpacked params;
    msgpack_unpacked_init(&params);
    if (msgpack_unpack_next(&params, w->params.data, w->params.size, NULL) ==
        MSGPACK_UNPACK_SUCCESS)
        serve(f, w, &params.data);
    else
        admin_reply_error(w->request, "the daemon is out of memory; run the command again");
    msgpack_unpacked_destroy(&params);
    msgpack_sbuffer_destroy(&w->params);
    free(w);
}

void founding_tick(void *founding)
{
    struct founding *f = founding;
    if (can_raise(f))
        levels_raise_now(f->levels);
    bool is_due = must_wait(f);
    atomic_store(&f->is_due, is_due);
    while (!is_due && f->waiting) {
        struct waiting_request *w = f->waiting;
        LL_DELETE(f->waiting, w);
        resume(f, w);
    }
}

void founding_dispatch(struct founding *f, founding_handler handle, void *part, uint32_t level,
                       struct admin_request *r, const msgpack_object *params)
{
    const struct waiting_request request = {
        .handle = handle, .part = part, .level = level, .request = r};
    if (!must_wait(f)) {
        serve(f, &request, params);
        return;
    }
    struct waiting_request *w = calloc(1, sizeof *w);
    ASSERT(w);
    *w = request;
    msgpack_packer packer;
    msgpack_packer_init(&packer, &w->params, msgpack_sbuffer_write);
    (void)msgpack_pack_object(&packer, *params); /* resume() detects an incomplete copy */
    LL_APPEND(f->waiting, w);
}
