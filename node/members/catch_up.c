#include "node/members/catch_up.h"

#include <stdatomic.h>
#include <stdlib.h>

#include <utlist.h>

#include "base/assert.h"
#include "base/clock.h"
#include "node/members/members.h"

#define ANSWER_NS (2 * NS_PER_S)

struct catch_up {
    struct catch_up *prev, *next;
    struct request request;
    struct host *host;
    struct admin_request *asked;
    uint64_t until_ns;
    bool is_current;
    _Atomic bool is_done; /* set last by another thread; then the loop may free this */
};

/* Runs in a reader thread, or in the thread that ends the read. */
static void on_turn(struct request *r, int error, struct store_reader *reader)
{
    (void)reader;
    struct catch_up *c = container_of(r, struct catch_up, request);
    struct host *h = c->host; /* the loop may free @c from here on */
    c->is_current = error == 0;
    atomic_store(&c->is_done, true);
    host_wake(h);
}

void catch_up_on_request(void *catch_ups, struct admin_request *r, const msgpack_object *params)
{
    (void)params;
    struct catch_ups *all = catch_ups;
    struct host *h = all->host;
    if (!h->driver || h->stop_phase != STOP_NOT) {
        admin_reply(r, NULL);
        return;
    }
    struct catch_up *c = calloc(1, sizeof *c);
    ASSERT(c);
    *c = (struct catch_up){.request = {.run = on_turn}, .host = all->host, .asked = r};
    c->until_ns = clock_now_ns() + ANSWER_NS;
    DL_APPEND(all->list, c);
    reads_submit(&h->reads, &c->request);
}

void catch_up_drain(struct catch_ups *all)
{
    struct host *h = all->host;
    struct catch_up *c, *next;
    DL_FOREACH_SAFE(all->list, c, next)
    {
        if (!atomic_load(&c->is_done) && clock_now_ns() >= c->until_ns)
            reads_cancel(&h->reads, &c->request);
        if (!atomic_load(&c->is_done))
            continue;
        if (h->driver)
            members_follow(h);
        struct buffer result = {0};
        pack_map(&result, 2);
        pack_key_bool(&result, "is_current", c->is_current);
        pack_key_bool(&result, "awaits_first_quorum", h->mount.awaits_first_quorum);
        admin_reply(c->asked, &result);
        buffer_deinit(&result);
        DL_DELETE(all->list, c);
        free(c);
    }
}
