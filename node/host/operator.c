#include "node/host/operator.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include <utlist.h>

#include "base/assert.h"

#define DEADLINE_NS (ADMIN_DEADLINE_MS * NS_PER_MS)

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
    else if (!o->may_be_late && !admin_request_is_awaited(o->request, DEADLINE_NS))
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

const char *operator_explain_timeout(const struct admin_request *r, enum admin_code *code)
{
    *code = admin_request_is_submitted(r) ? ADMIN_UNDECIDED : ADMIN_NO_QUORUM;
    if (*code == ADMIN_NO_QUORUM)
        return operator_explain(-ETIMEDOUT);
    return "the request timed out; the change may still take effect. Check for a majority "
           "with paxfs status, and check the result before you run the command again";
}

void operator_tick(void *host)
{
    struct host *h = host;
    for (const struct operator_command *o = h->operator_commands; o; o = o->next) {
        if (o->may_be_late ||
            admin_request_is_awaited(o->request, o->submitted ? UINT64_MAX : DEADLINE_NS))
            continue;
        enum admin_code code;
        const char *text = operator_explain_timeout(o->request, &code);
        if (o->submitted)
            clients_cancel(&h->clients, o->submitted);
        else if (admin_request_is_awaited(o->request, UINT64_MAX))
            admin_reply_early(o->request, code, text);
    }
}

bool operator_refuses(const struct host *h, struct admin_request *r, const char *command,
                      uint32_t level)
{
    char text[256];
    bool is_running = h->driver && h->membership.version != 0 && h->stop_phase == STOP_NOT;
    if (!is_running)
        snprintf(text, sizeof text,
                 "%s: this host is starting or stopping; run the command on another host", command);
    else if (h->membership.level < level)
        snprintf(text, sizeof text,
                 "%s: the cluster is at feature level %u, but this needs feature level %u; see "
                 "paxfs upgrade, and run paxfs upgrade finish when all hosts are upgraded",
                 command, h->membership.level, level);
    else
        return false;
    admin_reply_failure(r, is_running ? ADMIN_UNSUPPORTED : ADMIN_REFUSED, text);
    return true;
}

const char *operator_explain(int error)
{
    if (error == -EPERM)
        return "this host is fenced, so the command had no effect; run it on another host, or end "
               "the fence with paxfs unfence NAME";
    if (error == -ETIMEDOUT)
        return "no majority responded within 10 s, so the command had no effect; this host has no "
               "quorum or is catching up, see paxfs status";
    return "the daemon is stopping; run the command on another host";
}

void operator_reply_error(struct admin_request *r, const char *command, int error)
{
    char text[256];
    (void)snprintf(text, sizeof text, "%s: %s", command, operator_explain(error));
    admin_reply_failure(r, error == -ETIMEDOUT ? ADMIN_NO_QUORUM : ADMIN_REFUSED, text);
}
