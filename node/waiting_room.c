#include "node/waiting_room.h"

#include <errno.h>
#include <stdlib.h>
#include <unistd.h>
#include <utlist.h>

#include "base/assert.h"
#include "base/level.h"
#include "base/text/advice.h"
#include "node/host/operator.h"
#include "node/host/roster.h"
#include "node/writebehind/writebehind.h"

struct waiting_request {
    struct waiting_request *next;
    struct admin_request *request;
    const char *method;
    msgpack_sbuffer params;
    int fd;
};

void waiting_room_init(struct waiting_room *w, struct host *h, waiting_handler *serve,
                       void *context)
{
    *w = (struct waiting_room){.host = h, .serve = serve, .context = context};
    pthread_mutex_init(&w->lock, nullptr);
}

/* ---- changes ---- */

bool waiting_room_takes_change(struct waiting_room *w, struct request *r)
{
    /* A resent call must meet its inherited command before the takeover ends, or it runs twice. */
    if (atomic_load(&w->is_open) ||
        (r->call && writebehind_has_call(w->host->writebehind, r->call)))
        return false;
    pthread_mutex_lock(&w->lock);
    bool waits = !atomic_load(&w->is_open) && !r->cancelled;
    if (waits) {
        r->skips_room_wait = true; /* the loop submits it */
        DL_APPEND(w->changes, r);
        request_set_wait(r, WAIT_READ_INDEX);
    }
    pthread_mutex_unlock(&w->lock);
    return waits;
}

static void take_out(struct waiting_room *w, struct request *r)
{
    DL_DELETE(w->changes, r);
    request_set_wait(r, WAIT_NONE);
}

void waiting_room_cancel(struct waiting_room *w, struct request *r)
{
    if (atomic_load(&w->is_open))
        return;
    pthread_mutex_lock(&w->lock);
    const struct request *found = w->changes;
    while (found && found != r)
        found = found->next;
    if (found)
        take_out(w, r);
    pthread_mutex_unlock(&w->lock);
    if (found)
        writebehind_submit(w->host->writebehind, r);
}

/* Changes that arrive meanwhile queue behind the others, so that none overtakes an earlier one. */
static void release_changes(struct waiting_room *w)
{
    while (!atomic_load(&w->is_open)) {
        pthread_mutex_lock(&w->lock);
        struct request *r = w->changes;
        if (r)
            take_out(w, r);
        else
            atomic_store(&w->is_open, true);
        pthread_mutex_unlock(&w->lock);
        if (r)
            writebehind_submit(w->host->writebehind, r);
    }
}

/* ---- admin requests ---- */

void waiting_room_add_request(struct waiting_room *w, struct admin_request *r, const char *method,
                              const msgpack_object *params, int fd)
{
    struct waiting_request *q = malloc(sizeof *q);
    ASSERT(q);
    *q = (struct waiting_request){.request = r, .method = method, .fd = fd};
    msgpack_packer packer;
    msgpack_packer_init(&packer, &q->params, msgpack_sbuffer_write);
    (void)msgpack_pack_object(&packer, *params); /* resume() detects an incomplete copy */
    LL_APPEND(w->requests, q);
}

static void resume(const struct waiting_room *w, struct waiting_request *q)
{
    msgpack_unpacked params;
    msgpack_unpacked_init(&params);
    if (msgpack_unpack_next(&params, q->params.data, q->params.size, nullptr) ==
        MSGPACK_UNPACK_SUCCESS) {
        w->serve(w->context, q->request, q->method, &params.data, q->fd);
        q->fd = -1;
    } else {
        admin_reply_error(q->request, "the daemon is out of memory; run the command again");
    }
    msgpack_unpacked_destroy(&params);
}

/* Returns false if @q continues to wait. */
static bool try_to_end(const struct waiting_room *w, struct waiting_request *q)
{
    if (w->host->stop_phase != STOP_NOT)
        operator_reply_error(q->request, -ESHUTDOWN);
    else if (!admin_request_is_awaited(q->request) || admin_request_is_overdue(q->request))
        admin_reply_failure(q->request, ADMIN_NO_QUORUM,
                            FORMATTED("the cluster is still migrating its state from an earlier "
                                      "version, so the command had no effect; %s shows what the "
                                      "migration is waiting for",
                                      COMMAND("status")));
    else if (host_is_migrating(w->host))
        return false;
    else
        resume(w, q);
    return true;
}

static void end_requests(struct waiting_room *w)
{
    struct waiting_request *q, *next;
    LL_FOREACH_SAFE(w->requests, q, next)
    {
        if (!try_to_end(w, q))
            continue;
        LL_DELETE(w->requests, q);
        if (q->fd >= 0)
            close(q->fd);
        msgpack_sbuffer_destroy(&q->params);
        free(q);
    }
}

/* ---- both ---- */

void waiting_room_tick(void *room)
{
    struct waiting_room *w = room;
    const struct host *h = w->host;
    if (h->membership.level >= LEVEL_FLOOR && store_applied(h->store) > 0)
        release_changes(w);
    end_requests(w);
}

void waiting_room_stop(struct waiting_room *w)
{
    release_changes(w);
    end_requests(w);
}
