#include "node/members/admission.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/clock.h"
#include "base/log.h"
#include "node/host/roster.h"
#include "node/members/members.h"
#include "node/members/sizing.h"
#include "rpc/join_client.h"

#define ANSWER_NS (8 * NS_PER_S)

struct admission {
    struct admission *next;
    struct admissions *all;
    struct join_request *request; /* NULL: answered */
    uint64_t deadline_ns;
    bool is_under_way; /* the command that lets it in is not decided yet */
    uint64_t node_id, former;
    char name[MEMBER_NAME_MAX + 1];
};

static void put_member(struct peer_joined *answer, const struct membership *m, uint32_t seat)
{
    const struct member *member = &m->members[seat];
    answer->members[seat].node_id = member->node;
    answer->members[seat].votes = member->role == MEMBER_VOTER;
    memcpy(answer->members[seat].name, member->name, sizeof member->name);
    memcpy(answer->members[seat].address, member->address, sizeof member->address);
}

/* Answers why, and who leads: the joiner may not know the leader, which can tell more. It says
 * itself what a person can do, since it may ask several members. */
static void refuse(struct admissions *all, struct join_request *r, const char *name,
                   const char *why)
{
    const struct host *h = all->host;
    struct peer_joined answer = {0};
    uint64_t leader = h->driver ? driver_view(h->driver)->leader : 0;
    uint32_t seat = membership_seat(&h->membership, leader);
    if (seat < MEMBERS_MAX && membership_is_at_home(&h->membership, seat))
        put_member(&answer, &h->membership, seat);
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
    struct peer_joined answer = {.keys = h->config.keys};
    uint32_t seat = membership_seat(&h->membership, a->node_id);
    answer.is_arbiter = seat < MEMBERS_MAX && h->membership.members[seat].is_arbiter;
    answer.is_light = seat < MEMBERS_MAX && h->membership.members[seat].is_light;
    EACH_SEAT (h, i) {
        if (i != seat && h->membership.members[i].is_light)
            continue; /* a config has no kinds, so this member could be taken for a copy */
        if (membership_is_at_home(&h->membership, i)) /* no config has two at one address */
            put_member(&answer, &h->membership, i);
    }
    log_event(LOG_INFO, "event=joined name=%s", a->name);
    transport_answer_join(h->transport, a->request, &answer);
    a->request = NULL;
}

static void on_decided(void *context, int error, const struct fs_outcome *outcome)
{
    struct admission *a = context;
    a->is_under_way = false;
    if (!a->request)
        return;
    members_follow(a->all->host); /* so that the answer lists the joiner too */
    bool joined =
        !error && (outcome->verdict == MEMBERSHIP_DONE || outcome->verdict == MEMBERSHIP_ALREADY);
    if (joined) {
        welcome(a);
        return;
    }
    refuse(a->all, a->request, a->name,
           error ? strerror(-error) : membership_reason(outcome->verdict));
    a->request = NULL;
}

/* Only a leader hears from all members that are up, and not at once after its start. Others hear
 * nothing of a member that they have no connection to. */
static bool can_tell_who_is_up(const struct host *h)
{
    return host_is_serving(h) && clock_now_ns() - h->started_ns >= 2 * UP_NS;
}

/* The reason why a host may not come back in the place of a member, uninvited; NULL: it may.
 *
 * Such a host has proved to know the cluster's key (rpc/joining.c), so it belongs to this cluster,
 * unless that speaks plain text. It must also know the member's name and node id, which only that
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
    if (is_new && sizing_is_too_small(h, join, text))
        return text;
    return judge_return(h, join);
}

/* Lets a repeated request wait for the command of the earlier one: without a majority that may take
 * for ever, while the host asks again and again. */
static bool joins_earlier(struct admissions *all, struct join_request *r,
                          const struct peer_join *join)
{
    struct admission *a = all->list;
    while (a && !(a->is_under_way && a->node_id == join->node_id && a->former == join->former))
        a = a->next;
    if (!a)
        return false;
    if (a->request)
        refuse(a->all, a->request, a->name, "superseded by a newer join request");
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
    if (strcmp(join->address, JOIN_QUERY_ADDRESS) == 0 && h->driver && !h->is_asking_back) {
        compare_sizes(h, r, join);
        return;
    }
    char address[ADDRESS_MAX + 1], text[SIZING_TEXT_SIZE];
    const char *why = judge(h, join, address, text);
    if (!why && joins_earlier(all, r, join))
        return;
    struct admission *a = why ? NULL : calloc(1, sizeof *a);
    if (!a) {
        refuse(all, r, join->name, why ? why : "out of memory");
        return;
    }
    a->all = all;
    a->request = r;
    a->deadline_ns = clock_now_ns() + ANSWER_NS;
    a->is_under_way = true;
    a->node_id = join->node_id;
    a->former = join->former;
    memcpy(a->name, join->name, sizeof a->name);
    a->next = all->list;
    all->list = a;
    struct fs_command c = {.op = join->former ? FS_RETURN : FS_JOIN,
                           .node = join->node_id,
                           .former = join->former,
                           .level = join->level,
                           .data = join->secret,
                           .data_size = SECRET_SIZE,
                           .name = a->name,
                           .name_size = (uint32_t)strlen(a->name),
                           .address = address,
                           .address_size = (uint32_t)strlen(address)};
    host_submit(h, &c, on_decided, a);
}

void admission_tick(void *admissions)
{
    struct admissions *all = admissions;
    uint64_t now = all->list ? clock_now_ns() : 0;
    struct admission **at = &all->list;
    while (*at) {
        struct admission *a = *at;
        if (a->request && now >= a->deadline_ns) {
            refuse(a->all, a->request, a->name, "no majority responded; start more hosts");
            a->request = NULL;
        }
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
    for (struct admission *a = all->list; a; a = a->next) {
        if (a->request)
            refuse(a->all, a->request, a->name, "this host is stopping");
        a->request = NULL;
    }
    admission_tick(all);
}
