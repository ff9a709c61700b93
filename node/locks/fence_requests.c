#include "node/locks/fence_requests.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/escape.h"
#include "base/level.h"
#include "base/log.h"
#include "fs/store/read/lock_query.h"
#include "node/host/operator.h"
#include "node/host/roster.h"
#include "node/members/members.h"

enum { ERROR_SIZE = 1024 };

struct fence_request {
    struct host *host;
    struct admin_request *admin;
    void (*pack)(struct buffer *b, const struct fence_request *request, int result);
    bool is_on;
    char name[MEMBER_NAME_MAX + 1];
    enum fs_set_verdict verdict;
};

static void on_applied(void *context, int error, const struct fs_outcome *outcome)
{
    struct fence_request *request = context;
    if (error) {
        operator_reply_error(request->admin, error);
    } else if (outcome->error && outcome->error != EALREADY) {
        operator_refuse(&request->admin, "the members have just changed; run the command again");
    } else {
        struct buffer b = {0};
        members_follow(request->host);
        request->verdict = outcome->verdict;
        request->pack(&b, request, outcome->error);
        admin_reply(request->admin, &b);
        buffer_deinit(&b);
    }
    free(request);
}

static void submit(const struct fence_request *request, const struct fs_command *command)
{
    struct fence_request *kept = malloc(sizeof *kept);
    ASSERT(kept);
    *kept = *request;
    operator_submit(request->host, request->admin, command, on_applied, kept);
}

static void pack_change(struct buffer *b, const struct fence_request *request, int result)
{
    if (result == 0)
        log_event(LOG_INFO, "event=%s name=%s", request->is_on ? "fenced" : "unfenced",
                  request->name);
    pack_map(b, 3);
    pack_key_text(b, "name", request->name);
    pack_key_bool(b, "fenced", request->is_on);
    pack_key_bool(b, "changed", result == 0);
}

void fence_on_change(void *host, struct admin_request *r, const msgpack_object *params)
{
    struct host *h = host;
    bool is_on = admin_get_bool(params, "on", true);
    struct fence_request request = {h, r, pack_change, .is_on = is_on};
    char name[2 * MEMBER_NAME_MAX], names[ROSTER_NAMES_SIZE], text[ERROR_SIZE];
    admin_request_set_command(r, is_on ? "fence" : "unfence");
    if (operator_refuses(host, r, LEVEL_FLOOR))
        return;
    admin_get_text(params, "name", name, sizeof name, "");
    uint32_t seat = membership_seat_by_name(&h->membership, name);
    if (seat == MEMBERS_MAX || strlen(name) > MEMBER_NAME_MAX) {
        snprintf(text, sizeof text, "there is no member \"%.128s\"; the members are %s",
                 ESCAPED_IN_QUOTES(name), roster_names(h, roster_everyone(h), names));
        operator_refuse(&r, text);
        return;
    }
    const struct member *member = &h->membership.members[seat];
    memcpy(request.name, member->name, sizeof request.name);
    submit(&request, &(struct fs_command){.op = is_on ? FS_FENCE : FS_UNFENCE,
                                          .node = member->node,
                                          .name = member->name,
                                          .name_size = (uint32_t)strlen(member->name)});
}

struct fenced_units {
    uint64_t node;
    uint32_t count;
    char names[FENCED_SERVICES_MAX][LOCK_UNIT_SIZE];
};

static void add_unit(void *units, uint64_t ino, const struct lock *l, bool is_held)
{
    (void)ino, (void)is_held;
    struct fenced_units *all = units;
    const char *name = l->unit[0] ? l->unit : "unknown";
    if (l->node != all->node || !lock_is_fencing(l) || all->count == FENCED_SERVICES_MAX)
        return;
    for (uint32_t i = 0; i < all->count; i++)
        if (strcmp(all->names[i], name) == 0)
            return;
    snprintf(all->names[all->count++], LOCK_UNIT_SIZE, "%s", name);
}

/* Only strings, because fence_paxfs takes each object in the reply for a member. */
static void pack_services(struct buffer *b, const struct host *h, const struct member *member)
{
    struct fenced_units units = {.node = member->node};
    struct store_reader *reader;
    const bool is_listed = !member->fences.needs_mount; /* otherwise its whole mount is stopped */
    if (is_listed && member->fences.count > 0 && store_look(h->store, &reader) == 0) {
        (void)store_locks(reader, add_unit, &units);
        store_look_end(reader);
    }
    size_t list = pack_begin(b, "services");
    if (is_listed && fences_cover(&member->fences, SERVICE_ANY))
        pack_text(b, "all programs");
    for (uint32_t i = 0; i < units.count; i++)
        pack_text(b, units.names[i]);
    pack_end_array(b, list);
}

static void pack_list(struct buffer *b, const struct fence_request *request, int result)
{
    (void)result;
    const struct host *h = request->host;
    pack_map(b, 1);
    size_t list = pack_begin(b, "members");
    EACH_SEAT (h, seat) {
        pack_map(b, 3);
        pack_key_text(b, "name", h->membership.members[seat].name);
        pack_key_bool(b, "fenced", h->membership.members[seat].fences.is_host_fenced);
        pack_services(b, h, &h->membership.members[seat]);
    }
    pack_end_array(b, list);
}

void fence_on_list(void *host, struct admin_request *r, const msgpack_object *params)
{
    (void)params;
    const struct fence_request request = {host, r, .pack = pack_list};
    submit(&request, &FS_BARRIER);
}

static void pack_timeout(struct buffer *b, const struct fence_request *request, int result)
{
    (void)result;
    size_t map = pack_begin(b, NULL);
    pack_key_u64(b, "seconds", membership_lock_timeout_s(&request->host->membership));
    operator_pack_changed(b, request->verdict);
    pack_end_map(b, map);
}

void fence_on_lock_timeout(void *host, struct admin_request *r, const msgpack_object *params)
{
    const struct fence_request request = {host, r, .pack = pack_timeout};
    uint64_t seconds = admin_get_u64(params, "seconds", 0);
    if (seconds == 0) {
        struct buffer b = {0};
        pack_timeout(&b, &request, 0);
        admin_reply(r, &b);
        buffer_deinit(&b);
    } else if (!operator_refuses(host, r, LEVEL_FLOOR)) {
        submit(&request, &(struct fs_command){.op = FS_SET_LOCK_TIMEOUT, .number = seconds});
    }
}
