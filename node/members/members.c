#include "node/members/members.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/log.h"
#include "node/host/roster.h"
#include "node/host/room.h"
#include "node/members/keys/host_keys.h"
#include "node/members/own_address.h"
#include "state/known.h"

void members_for_transport(const struct host *h, const struct membership *membership,
                           struct transport_member members[MEMBERS_MAX])
{
    memset(members, 0, MEMBERS_MAX * sizeof members[0]);
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        const struct member *m = &membership->members[i];
        members[i].node_id = m->node;
        members[i].is_light = m->is_light;
        memcpy(members[i].name, m->name, sizeof members[i].name);
        /* Nobody dials a member whose successor answers at its address: that would end the
         * successor's connection. */
        if (m->node == 0 || membership_is_at_home(membership, i))
            memcpy(members[i].address, m->address, sizeof members[i].address);
        if (m->node == h->membership.members[i].node && h->peers[i].moves_to[0])
            memcpy(members[i].address, h->peers[i].moves_to, sizeof members[i].address);
    }
}

/* Takes the members that config names; their seats mean nothing to other hosts. A host that joined
 * votes only once the store says so. */
static void take_from_config(struct host *h)
{
    h->membership = (struct membership){.version = 0};
    for (uint32_t i = 0; i < h->config.member_count; i++) {
        const struct config_member *from = &h->config.members[i];
        struct member *m = &h->membership.members[i];
        bool votes = i != h->config.self || !h->config.has_joined;
        if (h->config.has_joined && from->node_id == 0)
            continue;
        m->node = from->node_id;
        m->role = votes ? MEMBER_VOTER : MEMBER_LEARNER;
        m->was_voter = votes;
        m->is_arbiter = i == h->config.self && h->config.is_arbiter;
        m->is_light = i == h->config.self && h->config.is_light; /* it lists no other light member */
        memcpy(m->name, from->name, sizeof m->name);
        memcpy(m->address, from->address, sizeof m->address);
    }
}

/* For a later start without the store. */
static void keep(const struct host *h, const struct membership *m)
{
    int rc = known_note(h->state_dir, m, h->config.is_arbiter);
    if (rc < 0)
        log_event(LOG_WARN, "event=members_not_written error=\"%s\"", strerror(-rc));
}

int members_open(struct host *h, char *error, size_t error_size)
{
    store_membership(h->store, &h->membership);
    if (membership_is_empty(&h->membership))
        take_from_config(h);
    else
        keep(h, &h->membership);
    h->self = membership_seat(&h->membership, h->config.node_id);
    if (h->self < MEMBERS_MAX && h->membership.members[h->self].is_light != h->config.is_light) {
        snprintf(error, error_size,
                 "the cluster has this host as a %s member, but its file 'config' differs; restore "
                 "that file, because a member cannot change its kind",
                 h->config.is_light ? "full" : "light");
        return -EINVAL;
    }
    if (h->self < MEMBERS_MAX)
        return 0;
    snprintf(error, error_size,
             "this host was removed from the cluster. To add the host again, move its "
             "state directory aside and run on a member: paxfs member add %s%s",
             h->config.name, config_advise_role(&h->config));
    return -EPERM;
}

int members_begin(struct host *h)
{
    char error[512];
    struct transport_member members[MEMBERS_MAX];
    int rc = members_open(h, error, sizeof error);
    if (rc < 0)
        return rc;
    members_for_transport(h, &h->membership, members);
    transport_set_members(h->transport, members);
    transport_set_level(h->transport, h->membership.level);
    host_keys_follow(h);
    return h->start_core(h);
}

/* Forgets what was known of a former member, where its seat has another one now. A guest may have
 * had that seat before: it stays connected, and names its level in no other hello. */
static void forget_changed(struct host *h, const struct membership *next)
{
    for (uint32_t i = 0; i < MEMBERS_MAX; i++) {
        uint64_t node = next->members[i].node;
        bool was_guest = node != 0 && h->peers[i].node_id == node;
        if (node != h->membership.members[i].node)
            h->peers[i] = (struct peer){.level = was_guest ? h->peers[i].level : 0};
    }
}

/* Listens at the own address, if that has changed. A failure is tried again and again: the host may
 * get the address only in a moment. */
static void follow_own_address(struct host *h)
{
    const char *moves_to = h->peers[h->self].moves_to;
    const char *address = moves_to[0] ? moves_to : h->membership.members[h->self].address;
    if (h->membership.version == 0 || !address[0] || strcmp(address, h->config.listen) == 0) {
        h->listen_error = 0;
        return;
    }
    int rc = own_address_listen(h, address);
    if (rc < 0) {
        if (rc != h->listen_error && !h->address_error)
            log_event(LOG_ERROR,
                      "event=listen_failed address=%s error=\"%s\" what_to_do=\"assign the address "
                      "to this host, or free the port; if it is translated, see --advertise in "
                      "paxfs member --help. Until then the daemon listens on %s\"",
                      address, strerror(-rc), config_local(&h->config));
        h->listen_error = rc;
        return;
    }
    h->listen_error = 0;
    log_event(LOG_INFO, "event=listening address=%s before=%s", address, h->config.listen);
    memcpy(h->config.listen, address, sizeof h->config.listen);
    rc = config_set_listen(h->state_dir, address);
    if (rc < 0) /* the store knows it too */
        log_event(LOG_WARN, "event=config_not_written error=\"%s\"", strerror(-rc));
}

void members_try_address(struct host *h, uint32_t seat, const char *address)
{
    struct transport_member members[MEMBERS_MAX];
    snprintf(h->peers[seat].moves_to, sizeof h->peers[seat].moves_to, "%s", address);
    if (seat == h->self)
        follow_own_address(h);
    members_for_transport(h, &h->membership, members);
    transport_set_members(h->transport, members);
}

void members_use_committed_address(struct host *h, uint64_t node)
{
    members_follow(h);
    uint32_t seat = membership_seat(&h->membership, node);
    if (seat < MEMBERS_MAX && h->peers[seat].moves_to[0])
        members_try_address(h, seat, "");
}

void members_leave(struct host *h)
{
    if (h->has_left)
        return;
    struct membership others = h->membership;
    membership_retire(&others, h->config.node_id);
    keep(h, &others); /* `paxfs status` reads there why no daemon runs */
    h->has_left = true;
    h->exit_code = 1;
    log_event(LOG_ERROR,
              "event=removed name=%s what_to_do=\"this host is no longer a member and is stopping. "
              "To add the host again, move its state directory %s aside and run on a member: "
              "paxfs member add %s%s\"",
              h->config.name, h->state_dir, h->config.name, config_advise_role(&h->config));
    host_stop(h, "removed");
}

/* Makes @next the loop's copy. If this host has no seat in it, the old copy stays. */
static void adopt(struct host *h, const struct membership *next)
{
    uint32_t seat = membership_seat(next, h->config.node_id);
    struct transport_member members[MEMBERS_MAX];
    if (seat == MEMBERS_MAX)
        members_leave(h); /* a leader hands over, to the members as they were */
    /* Before the copy changes: callbacks of connections that end look up their members in it. */
    members_for_transport(h, next, members);
    transport_set_members(h->transport, members);
    if (seat == MEMBERS_MAX)
        return;
    transport_set_level(h->transport, next->level);
    if (next->clock_from != h->membership.clock_from)
        log_event(LOG_WARN,
                  "event=time_follows_clocks from=%llu why=\"the clocks were ahead and have been "
                  "set back, so new file timestamps go back too\"",
                  (unsigned long long)next->clock_from);
    if (next->level != h->membership.level)
        log_event(LOG_INFO, "event=level level=%u before=%u", next->level, h->membership.level);
    if (next->from != h->membership.from)
        log_event(LOG_INFO, "event=voters_changed from=%llu version=%llu",
                  (unsigned long long)next->from, (unsigned long long)next->version);
    if (strcmp(next->members[seat].address, h->membership.members[h->self].address) != 0)
        own_address_on_registered(h, next->members[seat].address);
    roster_forget_guest(h);
    forget_changed(h, next);
    h->membership = *next;
    h->self = seat;
    host_keys_follow(h);
    keep(h, next);
    follow_own_address(h);
}

void members_follow(struct host *h)
{
    struct membership next;
    if (h->has_left || h->is_installing || room_is_paused(h) ||
        store_membership_version(h->store) == h->membership.version)
        return;
    store_membership(h->store, &next);
    members_change_to(h, &next);
}

void members_change_to(struct host *h, const struct membership *next)
{
    adopt(h, next);
    struct configuration configuration = membership_configuration(next);
    struct event event = {.kind = EVENT_CONFIGURE, .configure = &configuration};
    if (h->driver && h->stop_phase != STOP_CLOSING) /* else the store's thread may be gone */
        driver_step(h->driver, &event);
}

struct configuration members_installed(struct host *h)
{
    struct membership next;
    store_membership(h->store, &next);
    if (!h->has_left)
        adopt(h, &next);
    return membership_configuration(&next);
}

void members_tick(void *host)
{
    struct host *h = host;
    if (h->driver && !h->has_left && h->stop_phase == STOP_NOT)
        follow_own_address(h);
}
