#include "node/members/hello.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "base/log.h"
#include "base/note.h"
#include "node/host/roster.h"
#include "node/members/forming.h"
#include "node/members/guest.h"
#include "node/members/members.h"

void hello_fill(void *host, struct peer_hello *hello)
{
    struct host *h = host;
    hello->node_id = h->config.node_id;
    hello->life = h->life;
    hello->process = h->process;
    hello->version = h->driver ? h->membership.version : 0;
    if (h->config.is_arbiter && hello->version > 1)
        hello->version = 1; /* a host with an older list must not ask it for a state transfer */
    if (h->config.has_joined)
        return; /* a host that joined later does not know the founding members */
    hello->member_count = h->config.member_count;
    for (uint32_t i = 0; h->driver && i < h->config.member_count; i++)
        hello->pinned[i] = h->config.members[i].node_id;
}

/* Returns true if the peer has a newer membership than this host, or has just joined. */
static bool may_be_news(const struct host *h, const struct peer_hello *hello)
{
    return hello->version > h->membership.version || hello->member_count == 0;
}

/* Detects two daemons that run on copies of one state directory, and so do not know each other's
 * votes. Incarnations are counted on disk, so a copy shows as two processes with the same
 * incarnation, or as an incarnation that decreases. */
static bool is_copy(struct peer *m, const struct peer_hello *hello)
{
    bool is_known = m->node_id == hello->node_id;
    if (is_known &&
        (hello->life < m->life || (hello->life == m->life && hello->process != m->process)))
        return true;
    m->node_id = hello->node_id;
    m->life = hello->life;
    m->process = hello->process;
    return false;
}

static void note_program(struct peer *m, const struct peer_hello *hello)
{
    m->level = hello->level;
    if (hello->program[0])
        memcpy(m->host.version, hello->program, sizeof hello->program);
}

const char *hello_check(void *host, uint32_t seat, const struct peer_hello *hello)
{
    static char reason[160];
    struct host *h = host;
    bool is_member = h->driver && roster_node_at(h, seat) == hello->node_id;
    if (is_member && is_copy(&h->peers[seat], hello))
        return transport_copied;
    if (is_member || !h->driver)
        note_program(&h->peers[seat], hello);
    if (!h->driver)
        return forming_check_hello(h, seat, hello);
    const struct member *m = &h->membership.members[seat];
    if (is_member) {
        h->peers[seat].is_stranger = false;
        return NULL;
    }
    if (membership_has_retired(&h->membership, hello->node_id))
        return transport_retired;
    if (may_be_news(h, hello)) {
        const char *come_again = guest_meet(h, hello);
        return come_again ? come_again
                          : "a different node ID is registered under this member name; this host's "
                            "member list may be outdated";
    }
    h->peers[seat].is_stranger = true;
    snprintf(reason, sizeof reason,
             "%s has a different node ID because its state directory was recreated; restore the "
             "old directory, or replace the member",
             m->name);
    return reason;
}

const char *hello_check_unknown(void *host, const struct peer_hello *hello)
{
    struct host *h = host;
    if (h->is_asking_back)
        return "this host lost its log and is waiting to rejoin under a new node ID";
    if (membership_has_retired(&h->membership, hello->node_id))
        return transport_retired;
    const char *come_again = guest_meet(h, hello);
    if (come_again)
        return come_again;
    return may_be_news(h, hello)
               ? "not a member of this cluster, according to a member list that may be outdated"
               : NULL;
}

/* Stops this host permanently with a marker file. Without the file, a restart would raise the
 * incarnation and be accepted. */
static void stop_copy(struct host *h, uint32_t seat)
{
    if (h->stop_phase != STOP_NOT)
        return;
    int rc = note_write(h->state_dir, "copied", "version=1\n");
    log_event(LOG_ERROR,
              "event=copied told_by=%s noted=%d what_to_do=\"another host is running as %s, so one "
              "of the two state directories is a copy; delete %s, then add this host again with "
              "paxfs member add\"",
              h->membership.members[seat].name, rc == 0, h->config.name, h->state_dir);
    h->exit_code = 1;
    host_stop(h, "copied");
}

void hello_on_refused(void *host, uint32_t seat, const char *reason)
{
    if (reason == transport_retired)
        members_leave(host);
    else if (reason == transport_copied)
        stop_copy(host, seat);
    else if (reason == transport_outdated)
        host_fail(host, "connect to the other members", -EPROTONOSUPPORT);
}
