#include "node/quota/owner_service.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "base/clock.h"
#include "base/level.h"
#include "base/log.h"
#include "fs/store/read/lock_query.h"
#include "fs/store/read/quota_query.h"
#include "node/host/operator.h"
#include "node/host/roster.h"

#define NO_QUORUM                                                                                  \
    "this host has no quorum, or its earlier calls are still waiting; see paxfs status"

/* ---- replies ---- */

void owner_service_pack(struct buffer *b, const struct host *h, const struct quota_owner *owner)
{
    pack_key_bool(b, "exclusive", owner->is_exclusive);
    pack_key_text(b, "owner", owner->node ? roster_name(h, owner->node) : NULL);
    pack_key_u64(b, "generation", owner->generation);
}

static void reply(struct owner_request *r, const char *result, const struct quota_owner *owner)
{
    struct buffer b = {0};
    size_t map = pack_begin(&b, NULL);
    pack_key_text(&b, "result", result);
    pack_key_bool(&b, "local", owner->node == r->host->config.node_id);
    pack_key_bool(&b, "restarted", owner->has_restarted);
    owner_service_pack(&b, r->host, owner);
    pack_end_map(&b, map);
    deferred_reply(&r->reply, &b);
    buffer_deinit(&b);
}

static const char *result_of(int error)
{
    switch (error) {
    case 0:
        return "done";
    case EBUSY:
        return "busy";
    case ECANCELED:
        return "changed";
    case EAGAIN:
        return "again";
    case EPERM:
        return "fenced";
    default:
        return "missing";
    }
}

static void reply_from_store(struct owner_request *r, int error)
{
    struct store_reader *reader;
    struct quota q = {.id = 0};
    int rc = store_look(r->host->store, &reader);
    if (rc == 0) {
        rc = store_quota(reader, r->ino, &q);
        store_look_end(reader);
    }
    if (rc == -ENODATA || rc == -ESTALE)
        reply(r, result_of(ENOENT), &(struct quota_owner){.node = 0});
    else if (rc && rc != -EAGAIN)
        deferred_fail(&r->reply, "cannot read this host's store; see paxfs status");
    else if (error == EBUSY && q.owner.generation != r->generation)
        reply(r, result_of(ECANCELED), &q.owner);
    else
        reply(r, result_of(error), &q.owner);
}

/* ---- requests ---- */

static struct fs_command command_of(const struct owner_request *r)
{
    if (r->flags == 0) /* after this no-op, the store has every earlier change of the owner */
        return (struct fs_command){.op = FS_FORGET};
    return (struct fs_command){
        .op = FS_QUOTA_OWNER, .ino = r->ino, .flags = r->flags, .number = r->generation};
}

/* The store may already have a later generation, which the caller must not mistake for its own. */
static void on_taken(struct owner_request *r, uint64_t generation)
{
    const struct quota_owner owner = {
        .is_exclusive = true, .node = r->host->config.node_id, .generation = generation};
    const struct fs_command release = {
        .op = FS_QUOTA_OWNER, .ino = r->ino, .flags = FS_OWNER_RELEASE, .number = generation};
    log_event(LOG_INFO, "event=quota_taken inode=%" PRIu64 " generation=%" PRIu64, r->ino,
              generation);
    if (deferred_is_open(&r->reply))
        reply(r, result_of(0), &owner);
    else if (r->host->stop_phase == STOP_NOT) /* the caller has received an error */
        host_submit(r->host, &release, NULL, NULL);
}

static void on_applied(void *request, int error, const struct fs_outcome *outcome)
{
    struct owner_request *r = request;
    r->is_submitted = false;
    if (error == -EPERM)
        reply(r, result_of(EPERM), &(struct quota_owner){.node = 0});
    else if (error)
        deferred_fail(&r->reply, operator_explain(error));
    else if (outcome->error == 0 && (r->flags & FS_OWNER_TAKE))
        on_taken(r, outcome->offset);
    else if (deferred_is_open(&r->reply))
        reply_from_store(r, outcome->error);
}

static void submit_if_drained(struct owner_request *r)
{
    struct frontend *mount = r->host->mount.frontend;
    bool needs_drain = mount && (r->flags & (FS_OWNER_TAKE | FS_OWNER_RELEASE));
    if (needs_drain && !frontend_drain(mount, r->ino, r->since_ns))
        return;
    const struct fs_command c = command_of(r);
    r->is_submitted = true;
    if (c.op == FS_FORGET)
        host_submit(r->host, &c, on_applied, r);
    else
        operator_submit(r->host, r->reply.request, &c, on_applied, r);
}

void owner_service_tick(void *service)
{
    struct owner_service *s = service;
    for (size_t i = 0; s->host->stop_phase == STOP_NOT && i < OWNER_REQUESTS_MAX; i++)
        if (deferred_is_open(&s->requests[i].reply) && !s->requests[i].is_submitted)
            submit_if_drained(&s->requests[i]);
}

static bool parse_action(const msgpack_object *params, uint32_t *flags)
{
    char action[16];
    admin_get_text(params, "action", action, sizeof action, "");
    *flags = (strcmp(action, "take") == 0 ? FS_OWNER_TAKE : 0U) |
             (strcmp(action, "release") == 0 ? FS_OWNER_RELEASE : 0U) |
             (strcmp(action, "clear") == 0 ? FS_OWNER_CLEAR : 0U);
    if (*flags && admin_get_bool(params, "force", false))
        *flags |= FS_OWNER_FORCE;
    return *flags || strcmp(action, "query") == 0;
}

static struct owner_request *find_unused(struct owner_service *s)
{
    for (size_t i = 0; i < OWNER_REQUESTS_MAX; i++)
        if (!deferred_is_open(&s->requests[i].reply) && !s->requests[i].is_submitted)
            return &s->requests[i];
    return NULL;
}

void owner_service_on_request(void *service, struct admin_request *r, const msgpack_object *params)
{
    struct owner_service *s = service;
    struct host *h = s->host;
    struct owner_request *request = find_unused(s);
    if (!request) {
        admin_reply_error(r, "exclusive use: " NO_QUORUM);
        return;
    }
    *request = (struct owner_request){.host = h,
                                      .ino = admin_get_u64(params, "inode", 0),
                                      .generation = admin_get_u64(params, "generation", 0),
                                      .since_ns = clock_now_ns()};
    deferred_open(&request->reply, &h->deferred, r, "exclusive use", NO_QUORUM);
    if (request->ino == 0 || !parse_action(params, &request->flags))
        deferred_fail(&request->reply, "the request needs an inode and a valid action");
    else if (!h->driver || h->stop_phase != STOP_NOT)
        deferred_fail(&request->reply, "this host is starting or stopping; see paxfs status");
    else if (h->membership.level < LEVEL_EIGHTH)
        reply(request, "unsupported", &(struct quota_owner){.node = 0});
    else
        submit_if_drained(request);
}

/* ---- the owner's session ---- */

static bool is_expired_owner(struct store_reader *reader, uint64_t node)
{
    uint64_t epoch;
    if (store_session_epoch(reader, node, &epoch) < 0 || epoch != 0)
        return false;
    for (struct quota q = {.id = 0}; store_quota_next(reader, q.id, &q) == 0;)
        if (q.owner.node == node)
            return true;
    return false;
}

static void on_reopened(void *service, int error, const struct fs_outcome *outcome)
{
    (void)error, (void)outcome;
    struct owner_service *s = service;
    s->is_reopening = false;
}

void owner_service_renew(void *service)
{
    struct owner_service *s = service;
    struct host *h = s->host;
    struct store_reader *reader;
    if (s->is_reopening || h->stop_phase != STOP_NOT || h->has_left ||
        h->membership.level < LEVEL_EIGHTH || store_look(h->store, &reader) < 0)
        return;
    s->is_reopening = is_expired_owner(reader, h->config.node_id);
    store_look_end(reader);
    if (s->is_reopening)
        host_submit(h, &(struct fs_command){.op = FS_FORGET}, on_reopened, s);
}
