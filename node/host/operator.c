#include "node/host/operator.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/assert.h"
#include "base/text/advice.h"

struct operator_request {
    struct operator_request *next;
    struct admin_request *request;
    struct admin_request **held; /* differs from `request` once that has its reply */
    const char *on_timeout;
};

struct operator_command {
    struct operator_command *next;
    struct request *submitted; /* NULL while the barrier waits */
    struct host *host;
    struct admin_request *request;
    struct host_command command;
    bool is_query;
    bool unfences_self;
    bool may_be_late;
    host_done done;
    void *context;
};

static void finish(struct operator_command *o, int error, const struct fs_outcome *outcome)
{
    LL_DELETE(o->host->operator_commands, o);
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
    o->submitted = NULL;
    if (error == -EIO && o->host->stop_phase == STOP_NOT) /* the epoch has ended */
        begin(o);
    else
        finish(o, error == -ECANCELED ? -ETIMEDOUT : error, outcome);
}

static void submit(struct operator_command *o, uint64_t epoch)
{
    admin_request_set_submitted(o->request);
    o->submitted = host_submit_in(o->host, &o->command, epoch, on_applied, o);
}

static void on_quorum(void *context, int error, const struct fs_outcome *outcome)
{
    struct operator_command *o = context;
    if (o->is_query) {
        finish(o, error, outcome);
        return;
    }
    if (error || o->host->stop_phase != STOP_NOT) {
        finish(o, -EIO, NULL);
        return;
    }
    /* The epoch first: a fence that the membership does not show yet ends it. */
    uint64_t epoch = read_epoch(o->host);
    if (is_fenced(o->host) && !o->unfences_self)
        finish(o, -EPERM, NULL);
    else if (!o->may_be_late &&
             (!admin_request_is_awaited(o->request) || admin_request_is_overdue(o->request)))
        finish(o, -ETIMEDOUT, NULL);
    else if (epoch == 0)
        begin(o);
    else
        submit(o, epoch);
}

static void begin(struct operator_command *o)
{
    host_submit(o->host, &FS_BARRIER, on_quorum, o);
}

void operator_submit(struct host *h, struct admin_request *r, const struct fs_command *c,
                     host_done done, void *context)
{
    struct operator_command *o = malloc(sizeof *o);
    ASSERT(o);
    *o = (struct operator_command){.host = h,
                                   .request = admin_request_ref(r),
                                   .command = host_encode(c),
                                   .is_query = c->op == FS_FORGET,
                                   .unfences_self =
                                       c->op == FS_UNFENCE && c->node == h->config.node_id,
                                   .may_be_late = c->op == FS_SET_ADDRESS,
                                   .done = done,
                                   .context = context};
    if (o->may_be_late)
        admin_request_set_submitted(r);
    LL_PREPEND(h->operator_commands, o);
    begin(o);
}

/* ---- replies ---- */

static void fail(struct admin_request *r, enum admin_code code, const char *why)
{
    const char *command = admin_request_command(r);
    admin_reply_failure(r, code, command ? FORMATTED("%s: %s", command, why) : why);
}

static void time_out(struct admin_request *r, const char *cause)
{
    if (admin_request_is_submitted(r))
        fail(r, ADMIN_UNDECIDED,
             FORMATTED("the request timed out; the change may still take effect. Check for a "
                       "majority with %s, and check the result before you run the command again",
                       COMMAND("status")));
    else if (cause)
        fail(r, ADMIN_NO_QUORUM, FORMATTED("%s; see %s, then try again", cause, COMMAND("status")));
    else
        operator_reply_error(r, -ETIMEDOUT);
}

void operator_time_out(struct admin_request *r)
{
    time_out(r, NULL);
}

void operator_reply_error(struct admin_request *r, int error)
{
    if (error == -EPERM)
        fail(r, ADMIN_REFUSED,
             FORMATTED("this host is fenced, so the command had no effect; run it on another host, "
                       "or end the fence with %s",
                       COMMAND("unfence NAME")));
    else if (error == -ETIMEDOUT)
        fail(r, ADMIN_NO_QUORUM,
             FORMATTED("no majority responded within 10 s, so the command had no effect; this host "
                       "has no quorum or is catching up, see %s",
                       COMMAND("status")));
    else if (error != -ESHUTDOWN && error != -EIO)
        fail(r, ADMIN_REFUSED, FORMATTED("%s; see %s", strerror(-error), COMMAND("status")));
    else
        fail(r, ADMIN_STOPPING,
             FORMATTED("this host is starting or stopping%s; run the command on another host",
                       admin_request_is_submitted(r) ? ", but the change may still take effect"
                                                     : ""));
}

bool operator_refuses(const struct host *h, struct admin_request *r, uint32_t level)
{
    if (!h->driver || h->membership.version == 0 || h->stop_phase != STOP_NOT)
        operator_reply_error(r, -ESHUTDOWN);
    else if (h->membership.level < level)
        fail(r, ADMIN_UNSUPPORTED,
             FORMATTED("the cluster is at feature level %u, but this needs feature level %u; see "
                       "%s, and run %s when all hosts are upgraded",
                       h->membership.level, level, COMMAND("upgrade"), COMMAND("upgrade finish")));
    else
        return false;
    return true;
}

/* ---- requests of several steps ---- */

void operator_hold(struct host *h, struct admin_request **held, struct admin_request *r,
                   const char *on_timeout)
{
    struct operator_request *o = malloc(sizeof *o);
    ASSERT(o && !*held);
    *o = (struct operator_request){NULL, admin_request_ref(r), held, on_timeout};
    *held = r;
    LL_PREPEND(h->operator_requests, o);
}

struct admin_request *operator_take(struct admin_request **held)
{
    struct admin_request *r = *held;
    *held = NULL;
    return r;
}

void operator_reply(struct admin_request **held, const struct buffer *result)
{
    if (*held)
        admin_reply(operator_take(held), result);
}

void operator_refuse(struct admin_request **held, const char *why)
{
    if (*held)
        fail(operator_take(held), ADMIN_REFUSED, why);
}

void operator_fail(struct admin_request **held, int error)
{
    if (*held)
        operator_reply_error(operator_take(held), error);
}

/* ---- the deadline ---- */

static void expire_requests(struct host *h)
{
    struct operator_request *o, *next;
    LL_FOREACH_SAFE(h->operator_requests, o, next)
    {
        if (*o->held == o->request && h->stop_phase != STOP_NOT)
            operator_fail(o->held, -ESHUTDOWN);
        if (*o->held == o->request && admin_request_is_overdue(o->request))
            time_out(operator_take(o->held), o->on_timeout);
        if (*o->held == o->request)
            continue;
        LL_DELETE(h->operator_requests, o);
        admin_request_unref(o->request);
        free(o);
    }
}

void operator_tick(void *host)
{
    struct host *h = host;
    expire_requests(h);
    for (const struct operator_command *o = h->operator_commands; o; o = o->next) {
        if (o->may_be_late || h->stop_phase == STOP_CLOSING)
            continue;
        bool is_awaited = admin_request_is_awaited(o->request);
        if (o->submitted && !is_awaited)
            clients_cancel(&h->clients, o->submitted);
        else if (!o->submitted && is_awaited && admin_request_is_overdue(o->request))
            operator_time_out(admin_request_ref(o->request)); /* `done` answers again, in vain */
    }
}

void operator_pack_changed(struct buffer *b, enum fs_set_verdict verdict)
{
    if (verdict != FS_VALUE_UNKNOWN)
        pack_key_bool(b, "changed", verdict == FS_VALUE_CHANGED);
}
