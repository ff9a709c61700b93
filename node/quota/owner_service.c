#include "node/quota/owner_service.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "base/clock.h"
#include "base/log.h"
#include "base/text/advice.h"
#include "fs/store/read/lock_query.h"
#include "fs/store/read/quota_query.h"
#include "node/host/operator.h"
#include "node/host/roster.h"

#define NO_QUORUM "this host has no quorum, or its earlier calls are still waiting"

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
    operator_reply(&r->reply, &b);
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
        operator_refuse(&r->reply,
                        FORMATTED("cannot read this host's store; see %s", COMMAND("status")));
    else if (error == EBUSY && r->op == FS_QUOTA_OWNER && q.owner.generation != r->generation)
        reply(r, result_of(ECANCELED), &q.owner);
    else
        reply(r, result_of(error), &q.owner);
}

/* ---- requests ---- */

static struct fs_command command_of(const struct owner_request *r)
{
    if (r->op == FS_FORGET) /* after this no-op, the store has every earlier change of the owner */
        return FS_BARRIER;
    return (struct fs_command){
        .op = r->op, .ino = r->ino, .node = r->node, .flags = r->flags, .number = r->generation};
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
    if (r->reply)
        reply(r, result_of(0), &owner);
    else if (r->host->stop_phase == STOP_NOT) /* the caller has received an error */
        host_submit(r->host, &release, NULL, NULL);
}

static void on_applied(void *request, int error, const struct fs_outcome *outcome)
{
    struct owner_request *r = request;
    r->is_submitted = false;
    if (error == 0 && outcome->error == 0 && r->op == FS_QUOTA_BAR)
        log_event(LOG_WARN, "event=quota_barred inode=%" PRIu64 " node=%016" PRIx64, r->ino,
                  r->node);
    if (error == -EPERM)
        reply(r, result_of(EPERM), &(struct quota_owner){.node = 0});
    else if (error)
        operator_fail(&r->reply, error);
    else if (outcome->error == 0 && (r->flags & FS_OWNER_TAKE))
        on_taken(r, outcome->offset);
    else if (r->reply)
        reply_from_store(r, outcome->error);
}

static void submit_if_drained(struct owner_request *r)
{
    struct frontend *mount = r->host->mount.frontend;
    bool needs_drain = r->op == FS_QUOTA_UNBAR || (r->flags & (FS_OWNER_TAKE | FS_OWNER_RELEASE));
    if (mount && needs_drain && !frontend_drain(mount, r->ino, r->since_ns))
        return;
    const struct fs_command c = command_of(r);
    r->is_submitted = true;
    operator_submit(r->host, r->reply, &c, on_applied, r);
}

void owner_service_tick(void *service)
{
    struct owner_service *s = service;
    for (size_t i = 0; s->host->stop_phase == STOP_NOT && i < OWNER_REQUESTS_MAX; i++)
        if (s->requests[i].reply && !s->requests[i].is_submitted)
            submit_if_drained(&s->requests[i]);
    (void)owner_service_await_session(s);
}

static bool parse_action(const msgpack_object *params, struct owner_request *r)
{
    static const struct {
        const char *name;
        enum fs_op op;
        uint32_t flags;
    } actions[] = {
        {"query", FS_FORGET, 0},
        {"take", FS_QUOTA_OWNER, FS_OWNER_TAKE},
        {"release", FS_QUOTA_OWNER, FS_OWNER_RELEASE},
        {"clear", FS_QUOTA_OWNER, FS_OWNER_CLEAR},
        {"bar", FS_QUOTA_BAR, 0},
        {"unbar", FS_QUOTA_UNBAR, 0},
    };
    char name[16];
    admin_get_text(params, "action", name, sizeof name, "");
    for (size_t i = 0; i < ARRAY_COUNT(actions); i++) {
        if (strcmp(name, actions[i].name) != 0)
            continue;
        r->op = actions[i].op;
        r->flags = actions[i].flags;
        if (r->flags && admin_get_bool(params, "force", false))
            r->flags |= FS_OWNER_FORCE;
        return true;
    }
    return false;
}

/* Returns MEMBERS_MAX unless @name is another member whose mount can still make changes. */
static uint32_t find_writer(const struct host *h, const char *name)
{
    EACH_APPLYING_SEAT (h, seat) {
        const struct member *m = &h->membership.members[seat];
        if (seat != h->self && m->role != MEMBER_LEAVING && !m->fences.is_host_fenced &&
            strcmp(m->name, name) == 0)
            return seat;
    }
    return MEMBERS_MAX;
}

static void bar_if_silent(struct owner_service *s, struct owner_request *r,
                          const msgpack_object *params)
{
    static const int errors[] = {
        [PRESENCE_UNKNOWN] = EAGAIN, [PRESENCE_HEALTHY] = 0, [PRESENCE_RETURNED] = EBUSY};
    char name[MEMBER_NAME_MAX + 1];
    uint32_t seat = find_writer(s->host, admin_get_text(params, "host", name, sizeof name, ""));
    enum presence_state state = PRESENCE_HEALTHY;
    if (seat < MEMBERS_MAX) {
        r->node = s->host->membership.members[seat].node;
        state = presence_check(s->members, s->host, seat, admin_get_u64(params, "epoch", 0),
                               r->since_ns - admin_get_u64(params, "age_ns", 0));
    }
    if (state == PRESENCE_SILENT)
        submit_if_drained(r);
    else
        reply_from_store(r, errors[state]);
}

static struct owner_request *find_unused(struct owner_service *s)
{
    for (size_t i = 0; i < OWNER_REQUESTS_MAX; i++)
        if (!s->requests[i].reply && !s->requests[i].is_submitted)
            return &s->requests[i];
    return NULL;
}

void owner_service_on_request(void *service, struct admin_request *r, const msgpack_object *params)
{
    struct owner_service *s = service;
    struct host *h = s->host;
    struct owner_request *request = find_unused(s);
    if (!request) {
        admin_reply_failure(r, ADMIN_NO_QUORUM,
                            FORMATTED("exclusive use: " NO_QUORUM "; see %s", COMMAND("status")));
        return;
    }
    *request = (struct owner_request){.host = h,
                                      .ino = admin_get_u64(params, "inode", 0),
                                      .generation = admin_get_u64(params, "generation", 0),
                                      .since_ns = clock_now_ns()};
    operator_hold(h, &request->reply, r, NO_QUORUM);
    if (request->ino == 0 || !parse_action(params, request))
        operator_refuse(&request->reply, "the request needs an inode and a valid action");
    else if (request->op == FS_QUOTA_BAR)
        bar_if_silent(s, request, params);
    else
        submit_if_drained(request);
}

/* ---- sessions ---- */

/* Without a session, other hosts could take this host's quotas. */
static bool must_reopen(const struct host *h, struct store_reader *reader)
{
    uint64_t epoch, node = h->config.node_id;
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

/* Any command reopens an expired session. A daemon's first session needs no such command. */
static void reopen(struct owner_service *s)
{
    if (s->is_reopening || !clients_are_open(&s->host->clients))
        return;
    s->is_reopening = true;
    host_submit(s->host, &FS_BARRIER, on_reopened, s);
}

static bool can_reopen(const struct host *h)
{
    return h->stop_phase == STOP_NOT && !h->has_left;
}

/* The session of an earlier incarnation releases its files when it is replaced. */
bool owner_service_lacks_session(struct owner_service *s, struct store_reader *reader)
{
    const struct clients *c = &s->host->clients;
    uint64_t epoch, life, slot = store_read_slot(reader);
    if (slot == atomic_load(&s->session_slot) ||
        store_session_epoch(reader, c->node_id, &epoch) < 0 ||
        store_session_life(reader, c->node_id, &life) < 0)
        return false;
    if (epoch == 0 || life < c->life)
        return true;
    atomic_store(&s->session_slot, slot);
    return false;
}

bool owner_service_await_session(struct owner_service *s)
{
    const struct host *h = s->host;
    struct store_reader *reader;
    if (!h->mount.frontend || !can_reopen(h) || store_look(h->store, &reader) < 0)
        return false;
    bool lacks_session = owner_service_lacks_session(s, reader);
    store_look_end(reader);
    if (lacks_session)
        reopen(s);
    return lacks_session;
}

void owner_service_renew(void *service)
{
    struct owner_service *s = service;
    struct host *h = s->host;
    struct store_reader *reader;
    if (h->stop_phase == STOP_NOT)
        (void)presence_observe(s->members, h);
    if (s->is_reopening || !can_reopen(h) || store_look(h->store, &reader) < 0)
        return;
    bool is_due = must_reopen(h, reader);
    store_look_end(reader);
    if (is_due)
        reopen(s);
}
