#include "node/members/admission.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/log.h"
#include "node/host/room.h"
#include "node/host/roster.h"
#include "node/members/members.h"
#include "node/members/sizing.h"
#include "node/members/keys/tokens.h"
#include "rpc/join_client.h"

#define ANSWER_NS (8 * NS_PER_S)

struct admission {
    struct admission *next;
    struct admissions *all;
    struct join_request *request; /* NULL: answered */
    uint64_t deadline_ns;
    bool is_under_way;     /* its barrier, or the command that lets it in, is not decided yet */
    struct peer_join join; /* with the address as config_address() writes it */
};

static void put_member(struct peer_joined *answer, const struct membership *m, uint32_t seat)
{
    const struct member *member = &m->members[seat];
    answer->members[seat].node_id = member->node;
    answer->members[seat].votes = member->role == MEMBER_VOTER;
    memcpy(answer->members[seat].name, member->name, sizeof member->name);
    memcpy(answer->members[seat].address, member->address, sizeof member->address);
}

/* Answers why, and tells a member who leads: a rejoining host may not know the
 * leader. The joiner says itself what a person can do, since it may ask several members. */
static void refuse(struct admissions *all, struct join_request *r, const char *name,
                   const char *why)
{
    const struct host *h = all->host;
    struct peer_joined answer = {0};
    uint64_t leader = h->driver ? driver_view(h->driver)->leader : 0;
    uint32_t seat = membership_seat(&h->membership, leader);
    if (!transport_join_is_by_token(r) && seat < MEMBERS_MAX &&
        membership_is_at_home(&h->membership, seat))
        put_member(&answer, &h->membership, seat);
    if (!transport_join_is_by_token(r) && h->config.keys.shared.count == 0)
        answer.member_keys = h->config.keys.members;
    snprintf(answer.refused, sizeof answer.refused, "%s", why);
    char said[sizeof all->refused];
    snprintf(said, sizeof said, "event=join_refused name=%s why=\"%s\"", name, why);
    if (strcmp(said, all->refused) != 0) /* a host that lost its log asks again and again */
        log_event(LOG_WARN, "%s", said);
    memcpy(all->refused, said, sizeof said);
    transport_answer_join(h->transport, r, &answer);
}

static void welcome(struct admission *a)
{
    const struct host *h = a->all->host;
    struct peer_joined answer = {.keys = h->config.keys.shared,
                                 .key_number = h->config.keys.own.number};
    if (answer.keys.count == 0)
        answer.member_keys = h->config.keys.members;
    uint32_t seat = membership_seat(&h->membership, a->join.node_id);
    answer.is_arbiter = seat < MEMBERS_MAX && h->membership.members[seat].is_arbiter;
    answer.is_light = seat < MEMBERS_MAX && h->membership.members[seat].is_light;
    EACH_SEAT (h, i) {
        if (i != seat && h->membership.members[i].is_light)
            continue; /* a config has no kinds, so this member could be taken for a copy */
        if (membership_is_at_home(&h->membership, i)) /* no config has two at one address */
            put_member(&answer, &h->membership, i);
    }
    log_event(LOG_INFO, "event=joined name=%s", a->join.name);
    transport_answer_join(h->transport, a->request, &answer);
    a->request = NULL;
}

static void refuse_pending(struct admission *a, const char *why)
{
    refuse(a->all, a->request, a->join.name, why);
    a->request = NULL;
}

static const char *check_token(const struct host *h, const struct join_request *r,
                               const struct peer_join *join)
{
    return transport_join_is_by_token(r) ? tokens_check(h, join, transport_join_key(r)) : NULL;
}

/* Brings the member list up to date after a command. Returns the reason to refuse, or NULL. */
static const char *catch_up(struct host *h, int error)
{
    if (error)
        return strerror(-error);
    members_follow(h);
    return h->has_left || h->is_installing || room_is_paused(h)
               ? "this host's member list may be outdated"
               : NULL;
}

static void on_decided(void *context, int error, const struct fs_outcome *outcome)
{
    struct admission *a = context;
    a->is_under_way = false;
    if (!a->request)
        return;
    const char *why = catch_up(a->all->host, error); /* so that the answer lists the joiner too */
    if (!why && outcome->verdict == MEMBERSHIP_ALREADY)
        why = check_token(a->all->host, a->request, &a->join);
    else if (!why && outcome->verdict != MEMBERSHIP_DONE)
        why = membership_reason(outcome->verdict);
    if (why)
        refuse_pending(a, why);
    else
        welcome(a);
}

static void submit(struct admission *a)
{
    const struct peer_join *join = &a->join;
    uint8_t data[SECRET_SIZE + KEY_ID_SIZE];
    bool has_key = a->all->host->config.keys.members.version > 0;
    memcpy(data, join->secret, SECRET_SIZE);
    memcpy(data + SECRET_SIZE, &join->key, KEY_ID_SIZE);
    struct fs_command c = {.op = join->former ? FS_RETURN : FS_JOIN,
                           .node = join->node_id,
                           .former = join->former,
                           .level = join->level,
                           .data = data,
                           .data_size = has_key ? sizeof data : SECRET_SIZE,
                           .name = join->name,
                           .name_size = (uint32_t)strlen(join->name),
                           .address = join->address,
                           .address_size = (uint32_t)strlen(join->address)};
    a->is_under_way = true;
    host_submit(a->all->host, &c, on_decided, a);
}

/* A member that repeats its join needs no command, and so no invitation, unless it has moved
 * before its first start. */
static void on_barrier(void *context, int error, const struct fs_outcome *outcome)
{
    (void)outcome;
    struct admission *a = context;
    struct host *h = a->all->host;
    a->is_under_way = false;
    if (!a->request)
        return;
    const char *why = catch_up(h, error);
    if (!why)
        why = check_token(h, a->request, &a->join);
    uint32_t seat = membership_seat(&h->membership, a->join.node_id);
    const struct member *m = seat < MEMBERS_MAX ? &h->membership.members[seat] : NULL;
    if (why)
        refuse_pending(a, why);
    else if (h->stop_phase != STOP_NOT)
        refuse_pending(a, "this host is stopping");
    else if (m && m->role == MEMBER_LEAVING)
        refuse_pending(a, membership_reason(MEMBERSHIP_RETIRED));
    else if (m && strcmp(m->address, a->join.address) == 0)
        welcome(a);
    else if (m && roster_is_up(h, seat))
        refuse_pending(a, "the member is running " JOIN_ELSEWHERE);
    else if (m && tokens_has_connected(h, m->node)) /* the sender may be an outdated copy */
        refuse_pending(a, "the member is registered " JOIN_ELSEWHERE);
    else
        submit(a);
}

/* Only a leader hears from all members that are up, and not at once after its start. Others hear
 * nothing of a member that they have no connection to. */
static bool can_tell_who_is_up(const struct host *h)
{
    return host_is_serving(h) && clock_now_ns() - h->started_ns >= 2 * UP_NS;
}

/* The reason why a host may not come back in the place of a member, uninvited; NULL: it may.
 *
 * Such a host has proved that member's key, or the shared one (rpc/joining.c), unless the cluster
 * speaks plain text. It must also know the member's name and node id, which only that
 * member's state directory and the other members have. And the leader must say that the member
 * takes part no more: no working host is put out. The log checks the names again
 * (membership_return), and the leader checks again who is up (promotion.c). */
static const char *judge_return(const struct host *h, const struct peer_join *join)
{
    uint32_t former = membership_seat(&h->membership, join->former);
    if (join->former == 0 || membership_seat(&h->membership, join->node_id) < MEMBERS_MAX)
        return NULL; /* has an invitation, or is let in already */
    if (membership_has_retired(&h->membership, join->former))
        return membership_reason(MEMBERSHIP_RETIRED);
    if (former == MEMBERS_MAX)
        return "the member to replace is not in this host's member list";
    if (h->config.keys.members.version > 0 &&
        !key_id_is_set(&h->membership.members[former].keys.key))
        return "the key of the member to replace is not registered yet";
    if (roster_is_up(h, former))
        return "the member to replace is still up: another daemon is running with its identity";
    return can_tell_who_is_up(h)
               ? NULL
               : "only the leader can check whether the member to replace is still up";
}

/* The reason why this node cannot let the host in; NULL: it can. */
static const char *judge(const struct host *h, const struct peer_join *join,
                         char address[ADDRESS_MAX + 1], char text[SIZING_TEXT_SIZE])
{
    if (h->config.is_arbiter)
        return "this host is an arbiter";
    if (h->is_asking_back)
        return "this host has also lost its log";
    if (!h->driver || h->membership.version == 0)
        return "this host is not an active member yet";
    if (h->stop_phase != STOP_NOT)
        return "this host is stopping";
    if (!config_name_is_valid(join->name))
        return "invalid member name";
    if (!config_address(join->address, address))
        return "invalid member address";
    bool is_new = membership_seat(&h->membership, join->node_id) == MEMBERS_MAX;
    const struct key_list *listed = &h->config.keys.members;
    if (is_new && !join->former && listed->version > 0 &&
        (!key_id_is_set(&join->key) || key_list_has(listed, &join->key)))
        return "the new host has no key of its own; move its state directory away";
    if (is_new && sizing_is_too_small(h, join, text))
        return text;
    return judge_return(h, join);
}

static bool is_same_request(const struct peer_join *a, const struct peer_join *b)
{
    return a->node_id == b->node_id && a->former == b->former &&
           memcmp(a->secret, b->secret, SECRET_SIZE) == 0 && strcmp(a->address, b->address) == 0;
}

/* Lets a repeated request wait for the command of the earlier one: without a majority that may take
 * for ever, while the host asks again and again. */
static bool joins_earlier(struct admissions *all, struct join_request *r,
                          const struct peer_join *join)
{
    struct admission *a = all->list;
    while (a && !(a->is_under_way && is_same_request(&a->join, join)))
        a = a->next;
    if (!a)
        return false;
    if (a->request)
        refuse_pending(a, "superseded by a newer join request");
    a->request = r;
    a->deadline_ns = clock_now_ns() + ANSWER_NS;
    return true;
}

/* Replies to `paxfs doctor TOKEN`. */
static void compare_sizes(const struct host *h, struct join_request *r, const struct peer_join *join)
{
    struct peer_joined answer = {0};
    char text[SIZING_TEXT_SIZE];
    (void)sizing_is_too_small(h, join, text);
    snprintf(answer.refused, sizeof answer.refused, "%s", text);
    transport_answer_join(h->transport, r, &answer);
}

void admission_on_join(struct admissions *all, struct join_request *r, const struct peer_join *join)
{
    struct host *h = all->host;
    struct peer_join checked = *join;
    char text[SIZING_TEXT_SIZE];
    const char *why = check_token(h, r, join);
    if (!why && strcmp(join->address, JOIN_QUERY_ADDRESS) == 0 && h->driver && !h->is_asking_back) {
        compare_sizes(h, r, join);
        return;
    }
    if (!why)
        why = judge(h, join, checked.address, text);
    if (!why && joins_earlier(all, r, &checked))
        return;
    struct admission *a = why ? NULL : calloc(1, sizeof *a);
    if (!a) {
        refuse(all, r, join->name, why ? why : "out of memory");
        return;
    }
    *a = (struct admission){.next = all->list,
                            .all = all,
                            .request = r,
                            .deadline_ns = clock_now_ns() + ANSWER_NS,
                            .is_under_way = true,
                            .join = checked};
    all->list = a;
    if (join->former)
        submit(a);
    else
        host_submit(h, &FS_BARRIER, on_barrier, a);
}

void admission_tick(void *admissions)
{
    struct admissions *all = admissions;
    uint64_t now = all->list ? clock_now_ns() : 0;
    struct admission **at = &all->list;
    while (*at) {
        struct admission *a = *at;
        if (a->request && now >= a->deadline_ns)
            refuse_pending(a, "no majority responded; start more hosts");
        if (a->request || a->is_under_way) {
            at = &a->next;
            continue;
        }
        *at = a->next;
        free(a);
    }
}

void admission_stop(struct admissions *all)
{
    for (struct admission *a = all->list; a; a = a->next)
        if (a->request)
            refuse_pending(a, "this host is stopping");
    admission_tick(all);
}
