#include "node/host/operator.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include <utlist.h>

#include "base/assert.h"

#define DEADLINE_NS (10 * NS_PER_S)

struct operator_command {
    struct operator_command *next;
    struct request *submitted;
    struct host *host;
    struct admin_request *request;
    struct host_command command;
    bool unfences_self;
    bool may_be_late;
    host_done done;
    void *context;
};

static void finish(struct operator_command *o, int error, const struct fs_outcome *outcome)
{
    o->done(o->context, error, outcome);
    admin_request_unref(o->request);
    free(o);
}

/* Returns 0 if the session has expired, or the store cannot be read now. */
static uint64_t read_epoch(const struct host *h)
{
    struct store_reader *reader = NULL;
    uint64_t epoch = 0;
    if (store_look(h->store, &reader) < 0)
        return 0;
    int rc = store_session_epoch(reader, h->config.node_id, &epoch);
    store_look_end(reader);
    return rc < 0 ? 0 : epoch;
}

static bool is_fenced(const struct host *h)
{
    struct membership m;
    store_membership(h->store, &m);
    uint32_t seat = membership_seat(&m, h->config.node_id);
    return seat < MEMBERS_MAX && m.members[seat].fences.is_host_fenced;
}

static void begin(struct operator_command *o);

static void on_applied(void *context, int error, const struct fs_outcome *outcome)
{
    struct operator_command *o = context;
    LL_DELETE(o->host->operator_commands, o);
    if (error == -EIO && o->host->stop_phase == STOP_NOT) /* the epoch has ended */
        begin(o);
    else
        finish(o, error == -ECANCELED ? -ETIMEDOUT : error, outcome);
}

static void submit(struct operator_command *o, uint64_t epoch)
{
    LL_PREPEND(o->host->operator_commands, o);
    o->submitted = host_submit_in(o->host, &o->command, epoch, on_applied, o);
}

static void on_quorum(void *context, int error, const struct fs_outcome *outcome)
{
    (void)outcome;
    struct operator_command *o = context;
    if (error || o->host->stop_phase != STOP_NOT) {
        finish(o, -EIO, NULL);
        return;
    }
    /* The epoch first: a fence that the membership does not show yet ends it. */
    uint64_t epoch = read_epoch(o->host);
    if (is_fenced(o->host) && !o->unfences_self)
        finish(o, -EPERM, NULL);
    else if (!o->may_be_late && !admin_request_is_awaited(o->request, DEADLINE_NS))
        finish(o, -ETIMEDOUT, NULL);
    else if (epoch == 0)
        begin(o);
    else
        submit(o, epoch);
}

static void begin(struct operator_command *o)
{
    host_submit(o->host, &(struct fs_command){.op = FS_FORGET}, on_quorum, o);
}

void operator_submit(struct host *h, struct admin_request *r, const struct fs_command *c,
                     host_done done, void *context)
{
    struct operator_command *o = malloc(sizeof *o);
    ASSERT(o);
    *o = (struct operator_command){.host = h,
                            .request = admin_request_ref(r),
                            .command = host_encode(c),
                            .unfences_self = c->op == FS_UNFENCE && c->node == h->config.node_id,
                            .may_be_late = c->op == FS_SET_ADDRESS,
                                   .done = done,
                            .context = context};
    begin(o);
}

void operator_tick(void *host)
{
    struct host *h = host;
    for (const struct operator_command *o = h->operator_commands; o; o = o->next) {
        if (!o->may_be_late && !admin_request_is_awaited(o->request, UINT64_MAX))
            clients_cancel(&h->clients, o->submitted);
    }
}

const char *operator_explain(int error)
{
    if (error == -EPERM)
        return "this host is fenced, so the command had no effect; run it on another host, or end "
               "the fence with paxfs unfence NAME";
    if (error == -ETIMEDOUT)
        return "no quorum responded within 10 s, so the command had no effect; see paxfs status, "
               "then run it again";
    return "the daemon is stopping; run the command on another host";
}

void operator_reply_error(struct admin_request *r, const char *command, int error)
{
    char text[256];
    (void)snprintf(text, sizeof text, "%s: %s", command, operator_explain(error));
    admin_reply_error(r, text);
}
