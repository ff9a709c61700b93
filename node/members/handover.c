#include "node/members/handover.h"

#include <stdio.h>

#include "base/clock.h"
#include "node/host/room.h"
#include "node/host/roster.h"
#include "base/text/advice.h"

#define SUCCESSOR_WAIT_NS (5 * NS_PER_S)

static bool leads(const struct host *h)
{
    return h->driver && !room_is_paused(h) && driver_view(h->driver)->role == ROLE_LEADER;
}

static void begin(struct handover *o, uint64_t leader)
{
    o->leader = leader;
    o->deadline_ns = clock_now_ns() + SUCCESSOR_WAIT_NS;
    handover_tick(o);
}

/* Asks the leader, another host, to hand over. False: it cannot be asked. */
static bool pass_on(const struct host *h, uint64_t leader)
{
    struct transport_peer_view peer;
    uint32_t seat = membership_seat(&h->membership, leader);
    if (seat == MEMBERS_MAX || !roster_connected(h, seat, &peer))
        return false;
    struct peer_message m = {.kind = PEER_HANDOVER, .handover = {.leader = leader}};
    transport_send(h->transport, UINT32_C(1) << seat, &m);
    return true;
}

void handover_on_request(void *handover, struct admin_request *r, const msgpack_object *params)
{
    (void)params;
    struct handover *o = handover;
    const struct host *h = o->host;
    uint64_t leader = leads(h) ? h->config.node_id : h->driver ? driver_view(h->driver)->leader : 0;
    const char *name = roster_name(h, leader);
    char why[128];
    if (o->request) {
        admin_reply_error(r, FORMATTED("leader transfer: a transfer is already in progress; see %s",
                                       COMMAND("status")));
    } else if (!name) {
        admin_reply_error(r, FORMATTED("leader transfer: this host knows of no leader; see %s",
                                       COMMAND("status")));
    } else if (leader != h->config.node_id && !pass_on(h, leader)) {
        snprintf(why, sizeof why,
                 "leader transfer: cannot reach the leader, %s; run the command on that host",
                 name);
        admin_reply_error(r, why);
    } else {
        o->request = r;
        begin(o, leader);
    }
}

void handover_on_message(void *handover, uint32_t seat, const struct peer_message *m)
{
    struct handover *o = handover;
    (void)seat;
    if (o->leader == 0 && leads(o->host) && m->handover.leader == o->host->config.node_id)
        begin(o, m->handover.leader);
}

/* @error: NULL: another one leads. */
static void end(struct handover *o, const char *error)
{
    struct admin_request *r = o->request;
    o->request = NULL;
    o->leader = 0;
    if (r && error)
        admin_reply_error(r, error);
    else if (r)
        admin_reply(r, NULL);
}

void handover_tick(void *handover)
{
    struct handover *o = handover;
    struct host *h = o->host;
    if (!o->leader)
        return;
    if (o->leader == h->config.node_id && leads(h)) {
        struct event event = {.kind = EVENT_HANDOVER};
        driver_step(h->driver, &event);
    }
    uint64_t leader = h->driver ? driver_view(h->driver)->leader : 0;
    /* A command waits for the successor, which may have failed since its last message. */
    if ((leader != 0 && leader != o->leader) || (!o->request && !leads(h)))
        end(o, NULL);
    else if (h->stop_phase != STOP_NOT || clock_now_ns() >= o->deadline_ns)
        end(o, FORMATTED("leader transfer: no other voter can take over; check with %s that "
                         "another voter is up and has caught up",
                         COMMAND("member ls")));
}
